use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, Instance, InstanceState, LogTime};
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::{
    boot_watch::{Boot, BootWatch},
    launch_response::{ended, record_boot},
};
use crate::{
    instance::bootstrap::set_ups::{Progress, SetUps, still_booting},
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
};

const NAME: &str = "stale-instances";
/// Minimum interval between runs of the controller, even if a deadline is nearer.
const SHORTEST_PERIOD_MS: u64 = 1_000;
const OVERLOADED: &str = "the replicas have recently turned agents away";

/// The controller that fails instances whose machine does not boot or whose agent does not
/// register. The terminator then terminates them.
pub(crate) struct StaleInstances {
    liveness: Arc<Liveness>,
    boot_watch: BootWatch,
    set_ups: SetUps,
    schedulers: Schedulers,
}

impl StaleInstances {
    pub(crate) fn new(
        liveness: Arc<Liveness>,
        providers: Arc<Providers>,
        set_ups: SetUps,
        schedulers: Schedulers,
    ) -> Self {
        Self { liveness, boot_watch: BootWatch::new(providers), set_ups, schedulers }
    }

    /// Returns the time on the replicated clock at which the instance times out. Returns `None`
    /// while the machine's setup is running, because setup has separate timeouts.
    fn deadline_ms(&self, fleet: &FleetState, instance: &Instance) -> Option<u64> {
        let settings = fleet.settings();
        let (launched_ms, timeout_ms) =
            (instance.state_since.as_ms(), settings.registration_timeout_ms);
        let (since_ms, limit_ms) =
            match (self.set_ups.progress(&instance.id), self.boot_watch.boot(instance)) {
                (Some(Progress::UnderWay), _) | (_, Boot::Ended(_)) => return None,
                (Some(Progress::Done { at_ms }), _)
                | (_, Boot::Running(at_ms) | Boot::Gone(at_ms)) => (at_ms, timeout_ms),
                (_, Boot::Booting) => (launched_ms, fleet.boot_timeout_ms(instance)),
                // The registration timeout is added because the machine may have finished booting
                // just before the boot timeout.
                (_, Boot::Unknown(_)) => {
                    (launched_ms, fleet.boot_timeout_ms(instance).saturating_add(timeout_ms))
                }
            };
        // A new leader allows a grace period, because an agent may have tried to register while
        // there was no leader.
        let opened_ms = self.liveness.session_opened_ms();
        let grace_ends_ms = opened_ms.saturating_add(settings.heartbeat_timeout_ms);
        Some(since_ms.saturating_add(limit_ms).max(grace_ends_ms))
    }

    /// Returns the failure reason for an instance whose deadline has passed.
    fn reason(&self, fleet: &FleetState, instance: &Instance) -> String {
        let provider = &instance.provider;
        let timeout_s = fleet.settings().registration_timeout_ms / 1_000;
        let boot_s = fleet.boot_timeout_ms(instance) / 1_000;
        let no_agent = format!("no agent registered within {timeout_s} s of");
        let progress = self.set_ups.progress(&instance.id);
        let reason = match (&progress, self.boot_watch.boot(instance)) {
            (Some(Progress::Done { .. }), _) => {
                format!(
                    "{no_agent} the machine's last set-up command, which should start the agent"
                )
            }
            (_, Boot::Running(_)) => {
                format!("{no_agent} {provider} reporting the machine as running")
            }
            (_, Boot::Booting) => still_booting(instance, boot_s),
            (_, Boot::Gone(_) | Boot::Ended(_)) => {
                format!(
                    "no agent registered, and {provider} has reported the machine as shutting down \
                     or gone for {timeout_s} s"
                )
            }
            (_, Boot::Unknown(error)) => {
                let error = if error.is_empty() { error } else { format!(": {error}") };
                let waited_s = boot_s + timeout_s;
                format!(
                    "no agent registered within {waited_s} s of the launch, and the machine's \
                     state at {provider} is unknown{error}"
                )
            }
        };
        match progress {
            Some(Progress::Held(why)) => format!("{reason}; {why}"),
            _ => reason,
        }
    }

    /// Returns evidence that an overdue instance's machine is in use and must be kept, if there is
    /// any.
    fn in_use(&self, fleet: &FleetState, instance: &Instance, now_ms: u64) -> Option<String> {
        let machine = instance.provider_ref.as_ref()?.as_str();
        let namesake = fleet.node(machine).filter(|node| {
            node.instance_id.is_none()
                && self.liveness.is_live(fleet.settings(), node.number, now_ms)
        });
        if let Some(node) = namesake.map(|node| &node.id) {
            return Some(format!(
                "node {node} has the machine's ID and is sending heartbeats; run `navarch \
                 explain node {node}` to see why it is not linked to the instance"
            ));
        }
        self.schedulers.work_without_agent(fleet, instance, now_ms)
    }

    fn plan(&self, fleet: &FleetState, now_ms: u64, report: &mut Report) -> Vec<Kind> {
        let mut steps = Vec::new();
        let is_overloaded = self.liveness.refused_connections().any_recent(fleet, now_ms);
        for instance in fleet.instances_in_state(InstanceState::PendingRegistration) {
            match self.boot_watch.boot(instance) {
                Boot::Running(_) if instance.booted_at.is_none() => {
                    steps.push(record_boot(instance));
                }
                Boot::Ended(why) => steps.push(Kind::FailInstance(ended(instance, &why))),
                _ => {}
            }
            if self.deadline_ms(fleet, instance).is_none_or(|at_ms| at_ms > now_ms) {
                continue;
            }
            let id = &instance.id;
            let denial = fleet.gate(LogTime::from_ms(now_ms)).check_instance(instance, false).err();
            match denial
                .map(|denial| denial.reason)
                .or_else(|| self.in_use(fleet, instance, now_ms))
                .or_else(|| is_overloaded.then(|| OVERLOADED.to_owned()))
            {
                Some(why) => report.fail(format!(
                    "instance {id} has no registered agent, but is not terminated: {why}"
                )),
                None => steps.push(Kind::FailInstance(FailInstance {
                    instance_id: id.to_string(),
                    kind: FailureKind::Stale.into(),
                    reason: self.reason(fleet, instance),
                    instance_revision: instance.revision.0,
                    ..FailInstance::default()
                })),
            }
        }
        steps
    }
}

#[async_trait]
impl Controller for StaleInstances {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, now_ms: u64) -> Duration {
        // The controller runs at the configured interval, or sooner if an instance times out.
        let interval_ms = fleet.settings().stale_check_interval_ms;
        let pending = fleet.instances_in_state(InstanceState::PendingRegistration);
        let deadlines = pending.filter_map(|instance| self.deadline_ms(fleet, instance));
        let next = deadlines.chain(self.boot_watch.next_poll_ms(fleet)).min();
        let left_ms = next.map_or(u64::MAX, |at| at.saturating_sub(now_ms));
        Duration::from_millis(left_ms.clamp(SHORTEST_PERIOD_MS.min(interval_ms), interval_ms))
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        // A launch or a finished boot starts a timeout, which may expire before the controller's
        // next scheduled run.
        &[EventKind::InstanceBought, EventKind::InstanceBooted]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        self.boot_watch.poll(leader).await;
        let steps = self.plan(&leader.view().fleet, leader.now_ms(), &mut report);
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "stale_instances_test.rs"]
mod tests;
