use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;

use navarch_fleet::{Cause, EventKind, FleetState, Instance, InstanceState, LogTime, ProviderName};
use navarch_host::Instant;
use navarch_proto::fleet::{
    RecordTermination, TerminateInstance, WithdrawTermination, act::State, proposal::Kind,
};
use navarch_provider::{ProviderError, RetryAdvice, timestamp::millis};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    acts::{Acts, progress},
    inherited, objections,
    termination_call::{Attempted, TerminationCall, TerminationStatus, wait},
};
use crate::{
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::{
        in_flight_calls::{Due, InFlightCalls},
        providers::Providers,
    },
    scheduler::schedulers::Schedulers,
};

const NAME: &str = "terminator";
/// Interval between status checks of a machine that is still terminating.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Time added to the poll interval for each machine that a cloud is shutting down, up to a minute.
const POLL_SPACING: Duration = Duration::from_millis(250);
/// How long a provider must consistently report a machine as not found before it counts as
/// terminated. A single such response may be spurious, and a machine wrongly recorded as terminated
/// is billed forever. The value matches the minimum gap between two listings by the orphans
/// controller.
const MISSING_FOR: Duration = Duration::from_secs(60);
/// How long a provider must report a machine as running to show that a request without a clear
/// answer has had no effect. It exceeds the timeout of a call by the time that listings may lag.
const RUNNING_FOR: Duration = Duration::from_secs(120);
/// How long one run of the controller waits for provider responses. The next run handles responses
/// that arrive later.
const PASS_TIMEOUT: Duration = Duration::from_secs(5);

/// The controller that terminates the machines of failed and terminating instances, and retries
/// until the provider confirms that they are gone.
pub(crate) struct Terminator {
    providers: Arc<Providers>,
    schedulers: Schedulers,
    calls: InFlightCalls<Attempted>,
    /// The termination progress of each instance in this leader session.
    attempts: BTreeMap<String, TerminationAttempt>,
    acts: Acts,
    /// The instances whose pending termination a level below 4 decided, once they have been found.
    inherited: Option<BTreeSet<String>>,
}

#[derive(Clone, Copy)]
struct TerminationAttempt {
    not_before: Instant,
    /// Since when the provider has consistently reported the machine as not found.
    missing_since: Option<Instant>,
    /// Since when the machine has been running without a request, although one may have been sent.
    running_since: Option<Instant>,
}

impl Terminator {
    pub(crate) fn new(providers: Arc<Providers>, schedulers: Schedulers) -> Self {
        let (calls, attempts) = (InFlightCalls::new(), BTreeMap::new());
        Self { providers, schedulers, calls, attempts, acts: Acts::default(), inherited: None }
    }

    fn is_inherited(&self, instance: &Instance) -> bool {
        self.inherited.as_ref().is_some_and(|all| all.contains(instance.id.as_str()))
    }

    /// Makes the inherited terminations revocable, before this leader's first attempt at each.
    fn take_overs(&self, fleet: &FleetState) -> Vec<Kind> {
        let untried = self.inherited.iter().flatten().filter(|id| !self.attempts.contains_key(*id));
        untried
            .filter_map(|id| fleet.instance(id))
            .filter(|instance| {
                instance.state == InstanceState::Terminating && !instance.is_revocable
            })
            .map(|instance| inherited::take_over(instance))
            .collect()
    }

    /// Withdraws the terminations that the provider has refused, and that would not start now.
    fn withdrawals(&self, fleet: &FleetState, now: LogTime) -> Vec<Kind> {
        let instances = self.attempts.keys().filter_map(|id| fleet.instance(id));
        let instances = instances.filter(|one| {
            one.state == InstanceState::Terminating && !self.acts.of(fleet, one).may_have_effect()
        });
        // An orphan never was a running instance, so its termination only waits.
        let is_orphan = |one: &Instance| {
            let operation = fleet.node_being_terminated(one).and_then(|node| node.operation());
            operation.is_some_and(|one| one.cause == Cause::Orphan)
        };
        let instances = instances.filter(|one| !self.calls.has(one) && !is_orphan(one));
        let mut pools = BTreeSet::new();
        let withdrawals = instances.filter_map(|instance| {
            let why = match self.is_inherited(instance) {
                true => inherited::withdrawal_reason(fleet, instance),
                false => None,
            };
            let why = why.or_else(|| objections::of_operation(fleet, instance, now))?;
            // Machines in maintenance return one by one, because the pool would remove another
            // machine in place of any that it does not need.
            let waits = objections::is_final(fleet, instance)
                || (objections::is_in_maintenance(fleet, instance)
                    && !pools.insert(&instance.pool));
            if waits {
                return None;
            }
            Some(Kind::WithdrawTermination(WithdrawTermination {
                instance_id: instance.id.to_string(),
                instance_revision: instance.revision.0,
                reason: format!("the provider has not accepted the termination, and {why}"),
            }))
        });
        withdrawals.collect()
    }

    async fn terminate_due(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        if let Some(inherited) = &mut self.inherited {
            inherited.retain(|id| fleet.instance(id).is_some_and(|one| inherited::is_pending(one)));
        }
        let mut due = self.due(&fleet, clock.now());
        loop {
            let providers = Arc::clone(&self.providers);
            let provider_of = |name: &ProviderName| providers.get(&fleet, name.as_str());
            let Self { schedulers, acts, inherited, attempts, .. } = self;
            self.calls.begin(&mut due, provider_of, |provider, instance| {
                let id = instance.id.as_str();
                let first = TerminationAttempt {
                    not_before: clock.now(),
                    missing_since: None,
                    running_since: None,
                };
                attempts.entry(id.to_owned()).or_insert(first);
                let is_inherited = inherited.as_ref().is_some_and(|all| all.contains(id));
                let (leader, schedulers, acts) = (leader.clone(), schedulers.clone(), acts.clone());
                TerminationCall { leader, schedulers, acts, instance, is_inherited }.run(provider)
            });
            let Some((instance, answer)) = self.calls.next(&clock, until).await else { break };
            self.conclude(leader, &instance, answer, report).await;
        }
        self.attempts.retain(|id, _| {
            fleet.instance(id).is_some_and(|one| one.state == InstanceState::Terminating)
        });
    }

    fn due(&self, fleet: &FleetState, now: Instant) -> Due {
        let next_attempt = |instance: &Instance| {
            self.attempts.get(instance.id.as_str()).map(|attempt| attempt.not_before)
        };
        let is_time = |instance: &Instance| {
            next_attempt(instance).is_none_or(|at| at <= now) && !fleet.is_observed(instance)
        };
        // Instances with no attempt yet go first, then the longest waiting. In ID order, slow
        // terminations would starve the last instances.
        self.calls.due(fleet, InstanceState::Terminating, is_time).ordered_by(next_attempt)
    }

    /// Returns whether a machine is gone that its provider has not found for `lasted`. A heartbeat
    /// outweighs that answer, which the credentials of another account would also get.
    fn is_gone(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        lasted: Duration,
        report: &mut Report,
    ) -> bool {
        if lasted < MISSING_FOR {
            return false;
        }
        let (fleet, now_ms) = (leader.view().fleet, leader.now_ms());
        let liveness = &self.schedulers.liveness;
        let node = fleet.node_of_instance(instance.id.as_str());
        let Some(node) = node.filter(|one| liveness.is_live(fleet.settings(), one.number, now_ms))
        else {
            return true;
        };
        if liveness.last_seen_ms(&fleet, node.number) + millis(lasted) > now_ms {
            report.fail(format!(
                "provider {} does not find the machine of instance {}, but its node {} still sends \
                 heartbeats; check that the provider's credentials are for the machine's account",
                instance.provider, instance.id, node.id
            ));
        }
        false
    }

    /// Updates what this leader knows of a termination, and returns the termination's state.
    fn note(
        &mut self,
        leader: &LeaderSession,
        id: &str,
        attempted: &Attempted,
    ) -> (TerminationAttempt, State) {
        let now = leader.store().clock().now();
        let previous = self.attempts.get(id);
        let (missing, running) =
            previous.map_or((None, None), |one| (one.missing_since, one.running_since));
        let (missing_since, pause) = match &attempted.answer {
            Ok(TerminationStatus::ShuttingDown) => {
                let count = leader.view().fleet.instance_count_in_state(InstanceState::Terminating);
                (None, POLL_INTERVAL.max(POLL_SPACING * u32::try_from(count.min(240)).unwrap_or(0)))
            }
            Ok(TerminationStatus::Missing) => (missing.or(Some(now)), POLL_INTERVAL),
            Ok(_) => (None, POLL_INTERVAL),
            // An API error neither counts as "machine not found" nor resets the not-found timer.
            Err(error) => (missing, pause_after(error)),
        };
        let running_since = match &attempted.answer {
            _ if attempted.state != State::Sent => None,
            Ok(TerminationStatus::NotRequested) => running.or(Some(now)),
            Err(error) if error.conclusion() != RetryAdvice::Ambiguous => running,
            _ => None,
        };
        let had_no_effect = attempted.answer.is_ok()
            && running_since.is_some_and(|at| now.since(at) >= RUNNING_FOR);
        let attempt = TerminationAttempt { not_before: now + pause, missing_since, running_since };
        self.attempts.insert(id.to_owned(), attempt);
        (attempt, if had_no_effect { State::Refused } else { attempted.state })
    }

    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        instance: &Instance,
        attempted: Attempted,
        report: &mut Report,
    ) {
        let id = instance.id.as_str();
        let (attempt, state) = self.note(leader, id, &attempted);
        let mut answer = String::new();
        let ended_ms = match attempted.answer {
            Ok(TerminationStatus::Gone(ended_ms)) => Some(ended_ms),
            Ok(TerminationStatus::NotRequested) => {
                let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
                if let Some(why) =
                    wait(&fleet, &self.schedulers, instance, self.is_inherited(instance), now)
                {
                    report.fail(format!("the termination of instance {id} waits: {why}"));
                }
                None
            }
            Ok(TerminationStatus::Missing) => {
                let now = leader.store().clock().now();
                let lasted = attempt.missing_since.map(|at| now.since(at)).unwrap_or_default();
                self.is_gone(leader, instance, lasted, report).then_some(0)
            }
            Ok(_) => None,
            Err(error) => {
                report.fail(format!("cannot terminate instance {id}: {error}"));
                answer = error.to_string();
                None
            }
        };
        if let Some(ended_ms) = ended_ms {
            let record = RecordTermination { instance_id: id.to_owned(), ended_ms };
            let _ = leader.apply_steps([Kind::RecordTermination(record)], report).await;
        } else if let Err(error) =
            self.acts.record(leader, instance, progress(state, &answer)).await
        {
            // The log then still says that the request was sent, which is safe.
            tracing::debug!(instance = id, error, "cannot record the answer to a termination");
        }
    }
}

#[async_trait]
impl Controller for Terminator {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let waits = fleet.instance_count_in_state(InstanceState::Terminating) > 0;
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::InstanceFailed, EventKind::InstanceTerminating]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let fleet = leader.view().fleet;
        self.inherited.get_or_insert_with(|| inherited::find(&fleet));
        self.acts.refresh(&fleet, leader.now_ms());
        let mut steps = terminate_failed(&fleet);
        steps.extend(self.take_overs(&fleet));
        steps.extend(self.withdrawals(&fleet, LogTime::from_ms(leader.now_ms())));
        if leader.apply_steps(steps, &mut report).await.is_continue() {
            self.terminate_due(leader, &mut report).await;
        }
        report
    }
}

/// Returns proposals that move failed instances that may still have a machine to the terminating
/// state.
fn terminate_failed(fleet: &FleetState) -> Vec<Kind> {
    let failed = fleet.instances_in_state(InstanceState::Failed);
    let with_machine = failed.filter(|instance| instance.may_have_machine());
    let terminate = |instance: &Arc<Instance>| {
        Kind::TerminateInstance(TerminateInstance {
            instance_id: instance.id.as_str().to_owned(),
            reason: format!("failed: {}", instance.status_message),
            instance_revision: instance.revision.0,
            ..TerminateInstance::default()
        })
    };
    with_machine.map(terminate).collect()
}

fn pause_after(error: &ProviderError) -> Duration {
    match error.conclusion() {
        RetryAdvice::Wait(pause) => pause.max(POLL_INTERVAL),
        RetryAdvice::Final | RetryAdvice::Ambiguous => POLL_INTERVAL,
    }
}

#[cfg(test)]
#[path = "terminator_test.rs"]
mod tests;
