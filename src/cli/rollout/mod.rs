//! `navarch rollout`
//!
//! | module | contents |
//! |---|---|
//! | `start` | starting a rollout, and its plan |
//! | `status` | one rollout and its nodes, once or until it stops |
//! | `query` | reading rollouts from the group |
//! | `rows` | table columns |

mod query;
pub(crate) mod rows;
pub(crate) mod start;
mod status;

use clap::{Args, Subcommand};
use navarch_client::rpc::{CancelRollout, PauseRollout, ResumeRollout};
use navarch_proto::api;
use navarch_util::one_line;

use self::{
    query::{list, present},
    start::{StartArguments, parse_unavailable},
    status::StatusArguments,
};
use super::{
    failure::Failure,
    invocation::Invocation,
    output::{Record as _, message_value},
};

/// `navarch rollout ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum RolloutCommand {
    /// Replace, reboot, reset or run a program on many nodes, a few at a time
    Start(Box<StartArguments>),
    /// Show a rollout's progress, and what it waits for
    #[command(alias = "get")]
    Status(StatusArguments),
    /// List rollouts, newest first
    List {
        /// Only list rollouts with nodes in this pool
        #[arg(long)]
        pool: Option<String>,
        /// Include rollouts that have ended
        #[arg(long)]
        all: bool,
    },
    /// Pause a rollout, so that its action starts on no more nodes; draining nodes stay out of
    /// service
    Pause(Target),
    /// Continue a paused or failed rollout, starting with its failed nodes
    Resume {
        #[command(flatten)]
        target: Target,
        /// Change the maximum number of unavailable nodes; also works on a running rollout
        #[arg(long, value_name = "N|N%", value_parser = parse_unavailable)]
        max_unavailable: Option<String>,
        /// Skip the failed nodes instead of trying them again
        #[arg(long)]
        skip_failed: bool,
    },
    /// End a rollout; nodes on which the action has not started return to service
    Cancel(Target),
}

/// The rollout that a command changes.
#[derive(Clone, Debug, Args)]
pub(crate) struct Target {
    /// Rollout ID, such as ro-3
    rollout_id: String,
    /// Reason to record in the event log
    #[arg(long, default_value = "")]
    reason: String,
}

impl RolloutCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let changed = match self {
            Self::Start(arguments) => return arguments.run(invocation).await,
            Self::Status(arguments) => return arguments.run(invocation).await,
            Self::List { pool, all } => {
                let rollouts = list(pool.unwrap_or_default(), all, invocation).await?;
                let none = "no current rollouts; --all lists those that have ended";
                return invocation.printer.list(&rollouts, if all { "no rollouts" } else { none });
            }
            Self::Pause(Target { rollout_id, reason }) => {
                let what = format!("pause rollout {rollout_id}");
                let request = api::PauseRolloutRequest { rollout_id, reason };
                invocation.call::<PauseRollout>(&what, request).await?.rollout
            }
            Self::Resume {
                target: Target { rollout_id, reason },
                max_unavailable,
                skip_failed,
            } => {
                let what = format!("resume rollout {rollout_id}");
                let max_unavailable = max_unavailable.unwrap_or_default();
                let request =
                    api::ResumeRolloutRequest { rollout_id, reason, max_unavailable, skip_failed };
                let answer = invocation.call::<ResumeRollout>(&what, request).await?;
                for warning in &answer.warnings {
                    invocation.printer.warn(warning);
                }
                answer.rollout
            }
            Self::Cancel(Target { rollout_id, reason }) => {
                let what = format!("cancel rollout {rollout_id}");
                let request = api::CancelRolloutRequest { rollout_id, reason };
                invocation.call::<CancelRollout>(&what, request).await?.rollout
            }
        };
        let rollout = present(changed)?;
        let value = message_value(api::RolloutInfo::MESSAGE, &rollout)?;
        invocation.printer.result(&changed_text(&rollout), &rollout.id, &value)
    }
}

/// Describes what a rollout's new state means for its nodes.
fn changed_text(rollout: &api::RolloutInfo) -> String {
    let api::RolloutInfo { id, state, in_progress, failed, max_unavailable, .. } = rollout;
    let mut text = match state.as_str() {
        "running" => format!("rollout {id} is running, with --max-unavailable {max_unavailable}"),
        "succeeded" | "failed" => format!("rollout {id} has {state}"),
        _ => format!("rollout {id} is {state}"),
    };
    match (state.as_str(), in_progress) {
        ("paused", 1..) => {
            text += &format!(
                "; {in_progress} in progress: actions that an agent or a provider has begun will finish, and \
                 draining nodes stay out of service"
            );
        }
        ("canceled", 1..) => {
            text += &format!(
                "; {in_progress} in progress: only actions that an agent or a provider has begun will \
                 finish"
            );
        }
        ("running", _) => text += &format!("; {}", one_line(&rollout.message)),
        _ => {}
    }
    if *failed > 0 {
        text += &format!("; {failed} failed, see `navarch rollout status {id}`");
    }
    text
}
