//! Detects whether the group has stopped acting on machines and schedulers, so that a command does
//! not report an effect that will not happen.

use navarch_analysis::ProblemKind;
use navarch_client::rpc::GetFleetStatus;
use navarch_proto::api;
use navarch_util::one_line;

use crate::{invocation::Invocation, output::message};

/// Why a replica group has stopped acting on the fleet: it is paused after a snapshot restore, or a
/// restored group has taken over.
pub(crate) struct Suspension {
    pub(crate) cause: &'static str,
    /// What the operator can do about the suspension.
    pub(crate) end: &'static str,
    /// What a webhook still gets.
    webhook: &'static str,
}

impl Suspension {
    /// Reads why the replica group has stopped acting on the fleet. Returns `None` if it has not
    /// stopped, or if its status cannot be read.
    pub(crate) async fn read(invocation: &Invocation) -> Option<Self> {
        Self::of(&status(invocation).await?)
    }

    fn of(status: &api::GetFleetStatusResponse) -> Option<Self> {
        if !status.superseded.is_empty() {
            let cause = "a group that was restored from a snapshot has taken over the fleet";
            return Some(Self {
                cause,
                end: "send the command to the restored replica group with --server",
                webhook: "A webhook may still be called",
            });
        }
        status.adopt_mode.as_ref().map(|_| Self {
            cause: "the fleet is in adopt mode after a snapshot restore",
            end: "`navarch snapshot end-adoption` ends that mode",
            webhook: "A webhook gets cordons and drains now, and uncordons when the mode ends",
        })
    }
}

async fn status(invocation: &Invocation) -> Option<api::GetFleetStatusResponse> {
    let request = api::GetFleetStatusRequest::default();
    invocation.call::<GetFleetStatus>("read the status", request).await.ok()
}

/// Warns on stderr if a cordon, drain or uncordon is recorded but cannot reach a scheduler.
pub(crate) async fn warn(invocation: &Invocation) {
    let Some(status) = status(invocation).await else { return };
    name_unusable_schedulers(&status);
    if let Some(Suspension { cause, end, webhook }) = Suspension::of(&status) {
        message(&format!(
            "warning: this change is not applied in Slurm or Kubernetes now, because {cause}; \
             {end}. {webhook}"
        ));
    }
}

/// Warns on stderr of each scheduler that Navarch cannot use.
pub(crate) async fn warn_of_schedulers(invocation: &Invocation) {
    status(invocation).await.iter().for_each(name_unusable_schedulers);
}

fn name_unusable_schedulers(status: &api::GetFleetStatusResponse) {
    for one in status.problems.iter().filter(|one| one.kind == ProblemKind::Scheduler.name()) {
        message(&one_line(&format!("warning: {}: {}", one.subject, one.text)));
    }
}
