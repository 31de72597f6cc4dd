use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use navarch_config::ProviderType;
use navarch_fleet::{
    Cause, EventKind, FleetState, Instance, InstanceState, LogTime, ProviderName, Step,
};
use navarch_host::Instant;
use navarch_proto::fleet::{
    RecordTermination, TerminateInstance, WithdrawTermination, proposal::Kind,
};
use navarch_provider::{
    Machine, MachineState, ProviderError, RetryAdvice, Termination, timestamp::millis,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{inherited, objections};
use crate::{
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::{
        in_flight_calls::{Due, InFlightCalls},
        providers::Providers,
        rate_limited_provider::RateLimitedProvider,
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
    calls: InFlightCalls<Result<TerminationStatus, ProviderError>>,
    /// The termination progress of each instance in this leader session.
    attempts: BTreeMap<String, TerminationAttempt>,
    /// When this controller first ran. It knows of every request since then.
    started_at: Option<LogTime>,
    /// The instances whose pending termination an earlier feature level decided.
    inherited: BTreeSet<String>,
}

#[derive(Clone, Copy)]
struct TerminationAttempt {
    not_before: Instant,
    /// Since when the provider has consistently reported the machine as not found.
    missing_since: Option<Instant>,
    receipt: Receipt,
}

/// Whether the provider has the request to terminate a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Receipt {
    /// It has not, so the termination can be withdrawn.
    Lacking,
    /// A call had no clear answer, or an earlier leader may have made one. The value says since when
    /// the machine has been running without a further request.
    Unknown(Option<Instant>),
    Accepted,
}

impl Receipt {
    fn after(self, answer: &Result<TerminationStatus, ProviderError>, now: Instant) -> Self {
        match (self, answer) {
            (Self::Accepted, _) => self,
            (_, Err(error)) if error.conclusion() != RetryAdvice::Ambiguous => self,
            (_, Err(_) | Ok(TerminationStatus::Missing)) => Self::Unknown(None),
            (Self::Lacking, Ok(TerminationStatus::NotRequested)) => self,
            (Self::Unknown(since), Ok(TerminationStatus::NotRequested)) => {
                let is_over = since.is_some_and(|at| now.since(at) >= RUNNING_FOR);
                if is_over { Self::Lacking } else { Self::Unknown(since.or(Some(now))) }
            }
            (_, Ok(_)) => Self::Accepted,
        }
    }
}

/// The provider's status of a machine that is being terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TerminationStatus {
    /// The machine is terminated. The value is the termination time, or 0 if unknown.
    Gone(u64),
    Present,
    /// A provider that is no cloud has begun, and may need another request, such as to retry a wipe.
    Begun,
    /// A cloud is shutting the machine down, and needs no further request.
    ShuttingDown,
    /// The provider has no such machine.
    Missing,
    /// The machine exists, and no request was sent.
    NotRequested,
}

impl TerminationStatus {
    /// Returns the status of a machine whose termination is not requested this time.
    fn without_request(self, receipt: Receipt) -> Self {
        if self == Self::Present && receipt != Receipt::Accepted {
            Self::NotRequested
        } else {
            self
        }
    }
}

impl Terminator {
    pub(crate) fn new(providers: Arc<Providers>, schedulers: Schedulers) -> Self {
        let (calls, attempts) = (InFlightCalls::new(), BTreeMap::new());
        Self {
            providers,
            schedulers,
            calls,
            attempts,
            started_at: None,
            inherited: BTreeSet::new(),
        }
    }

    /// Makes the inherited terminations revocable, before this leader's first attempt at each.
    fn take_overs(&self, fleet: &FleetState) -> Vec<Kind> {
        let untried = self.inherited.iter().filter(|id| !self.attempts.contains_key(*id));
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
        let refused = self.attempts.iter().filter(|(_, one)| one.receipt == Receipt::Lacking);
        let instances = refused.filter_map(|(id, _)| fleet.instance(id));
        // An orphan never was a running instance, so its termination only waits.
        let is_orphan = |one: &Instance| {
            let operation = fleet.node_being_terminated(one).and_then(|node| node.operation());
            operation.is_some_and(|one| one.cause == Cause::Orphan)
        };
        let instances = instances.filter(|one| !self.calls.has(one) && !is_orphan(one));
        let mut pools = BTreeSet::new();
        let withdrawals = instances.filter_map(|instance| {
            let why = match self.inherited.contains(instance.id.as_str()) {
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
        self.inherited
            .retain(|id| fleet.instance(id).is_some_and(|one| inherited::is_pending(one)));
        let mut due = self.due(&fleet, clock.now());
        let opened_at = fleet.session().opened_at;
        let started_at = *self.started_at.get_or_insert(LogTime::from_ms(leader.now_ms()));
        loop {
            let providers = Arc::clone(&self.providers);
            let provider_of = |name: &ProviderName| providers.get(&fleet, name.as_str());
            let (attempts, schedulers) = (&mut self.attempts, &self.schedulers);
            let inherited = &self.inherited;
            self.calls.begin(&mut due, provider_of, |provider, instance| {
                // A previous leader may already have sent the termination request.
                let since = instance.state_since.plus_ms(millis(POLL_INTERVAL));
                let may_be_sent = since <= started_at || instance.state_since < opened_at;
                let receipt = if may_be_sent { Receipt::Unknown(None) } else { Receipt::Lacking };
                let first =
                    TerminationAttempt { not_before: clock.now(), missing_since: None, receipt };
                let receipt = attempts.entry(instance.id.to_string()).or_insert(first).receipt;
                let is_inherited = inherited.contains(instance.id.as_str());
                let (leader, schedulers) = (leader.clone(), schedulers.clone());
                terminate_and_check(leader, schedulers, provider, instance, receipt, is_inherited)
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

    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        instance: &Instance,
        answer: Result<TerminationStatus, ProviderError>,
        report: &mut Report,
    ) {
        let id = instance.id.as_str();
        let now = leader.store().clock().now();
        let previous = self.attempts.get(id);
        let before = previous.and_then(|attempt| attempt.missing_since);
        let receipt =
            previous.map_or(Receipt::Unknown(None), |one| one.receipt).after(&answer, now);
        let (missing_since, pause) = match &answer {
            Ok(
                TerminationStatus::Gone(_)
                | TerminationStatus::Present
                | TerminationStatus::Begun
                | TerminationStatus::NotRequested,
            ) => (None, POLL_INTERVAL),
            Ok(TerminationStatus::ShuttingDown) => {
                let count = leader.view().fleet.instance_count_in_state(InstanceState::Terminating);
                (None, POLL_INTERVAL.max(POLL_SPACING * u32::try_from(count.min(240)).unwrap_or(0)))
            }
            Ok(TerminationStatus::Missing) => (before.or(Some(now)), POLL_INTERVAL),
            // An API error neither counts as "machine not found" nor resets the not-found timer.
            Err(error) => (before, pause_after(error)),
        };
        let ended_ms = match answer {
            Ok(TerminationStatus::Gone(ended_ms)) => Some(ended_ms),
            Ok(TerminationStatus::NotRequested) => {
                let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
                let is_inherited = self.inherited.contains(id);
                if let Some(why) = wait(&fleet, &self.schedulers, instance, is_inherited, now) {
                    report.fail(format!("the termination of instance {id} waits: {why}"));
                }
                None
            }
            Ok(
                TerminationStatus::Present
                | TerminationStatus::Begun
                | TerminationStatus::ShuttingDown,
            ) => None,
            Ok(TerminationStatus::Missing) => {
                let lasted = missing_since.map(|at| now.since(at)).unwrap_or_default();
                self.is_gone(leader, instance, lasted, report).then_some(0)
            }
            Err(error) => {
                report.fail(format!("cannot terminate instance {id}: {error}"));
                None
            }
        };
        self.attempts.insert(
            id.to_owned(),
            TerminationAttempt { not_before: now + pause, missing_since, receipt },
        );
        if let Some(ended_ms) = ended_ms {
            let record = RecordTermination { instance_id: id.to_owned(), ended_ms };
            let _ = leader.apply_steps([Kind::RecordTermination(record)], report).await;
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
        if self.started_at.is_none() {
            self.inherited.extend(inherited::find(&fleet));
        }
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

/// Returns why a termination waits, apart from the objections of its operation.
fn wait(
    fleet: &FleetState,
    schedulers: &Schedulers,
    instance: &Instance,
    is_inherited: bool,
    now: LogTime,
) -> Option<String> {
    if is_inherited && let Some(why) = inherited::objection(fleet, schedulers, instance, now) {
        return Some(why);
    }
    objections::without_operation(fleet, schedulers, instance, now)
}

fn pause_after(error: &ProviderError) -> Duration {
    match error.conclusion() {
        RetryAdvice::Wait(pause) => pause.max(POLL_INTERVAL),
        RetryAdvice::Final | RetryAdvice::Ambiguous => POLL_INTERVAL,
    }
}

/// Requests termination of a machine and returns its status. If termination was requested before,
/// the status is checked first.
async fn terminate_and_check(
    leader: LeaderSession,
    schedulers: Schedulers,
    provider: Result<Arc<RateLimitedProvider>, String>,
    instance: Arc<Instance>,
    receipt: Receipt,
    is_inherited: bool,
) -> Result<TerminationStatus, ProviderError> {
    let provider = provider.map_err(ProviderError::Unreachable)?;
    // Only a confirmed launch can be terminating, and a confirmed launch always has a provider
    // reference.
    let Some(provider_ref) = &instance.provider_ref else { return Ok(TerminationStatus::Gone(0)) };
    let provider_ref = provider_ref.as_str();
    let check = async || -> Result<TerminationStatus, ProviderError> {
        let machine =
            provider.record_retry_after(provider.acquire().await.get(provider_ref).await)?;
        Ok(termination_status(&leader.view().fleet, &instance, machine))
    };
    let node = leader.view().fleet.node_of_instance(instance.id.as_str()).cloned();
    if node.is_some_and(|node| node.delays_termination())
        && schedulers.permit(&leader, &instance, Step::Terminate).is_err()
    {
        // The machine may also end in another way while its work is awaited.
        return Ok(check().await?.without_request(receipt));
    }
    let before = if receipt == Receipt::Lacking { None } else { Some(check().await?) };
    if let Some(status @ (TerminationStatus::Gone(_) | TerminationStatus::ShuttingDown)) = before {
        return Ok(status);
    }
    let permitted = provider.acquire().await;
    leader.check_lease().map_err(|error| ProviderError::Unreachable(error.to_string()))?;
    let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
    let objection = objections::of_operation(&fleet, &instance, now)
        .or_else(|| wait(&fleet, &schedulers, &instance, is_inherited, now));
    let unrequested = before.unwrap_or(TerminationStatus::Present).without_request(receipt);
    let is_under_way = receipt == Receipt::Accepted || before == Some(TerminationStatus::Begun);
    if objection.is_some() && !is_under_way {
        return Ok(unrequested);
    }
    let permit = match schedulers.permit(&leader, &instance, Step::Terminate) {
        Ok(permit) => permit,
        Err(reason) => {
            tracing::info!(instance = %instance.id, reason, "the termination was not requested");
            return Ok(unrequested);
        }
    };
    leader.crash_point("terminate", "before");
    let answer = permitted.terminate(permit, provider_ref, leader.session()).await;
    leader.crash_point("terminate", "after");
    match provider.record_retry_after(answer)? {
        // The provider may know the termination time, which is when billing stops.
        Termination::Gone => match check().await {
            Ok(gone @ TerminationStatus::Gone(_)) => Ok(gone),
            _ => Ok(TerminationStatus::Gone(0)),
        },
        Termination::Accepted | Termination::NeverExisted => match before {
            Some(termination_status) => Ok(termination_status),
            // An error of the lookup must not look like a refusal of the termination.
            None => Ok(check().await.unwrap_or(TerminationStatus::Present)),
        },
    }
}

/// Interprets the provider's response for an instance's machine. A provider may reuse a terminated
/// machine's ID, and the new machine with that ID must not be terminated.
fn termination_status(
    fleet: &FleetState,
    instance: &Instance,
    machine: Option<Machine>,
) -> TerminationStatus {
    let Some(machine) = machine else { return TerminationStatus::Missing };
    let is_another = machine.idempotency_key != instance.id.as_str();
    let owner = fleet.instance(&machine.idempotency_key).filter(|_| is_another);
    let wanted = |state| {
        matches!(
            state,
            InstanceState::Provisioning
                | InstanceState::PendingRegistration
                | InstanceState::Running
        )
    };
    let kind = fleet.provider_spec(instance.provider.as_str()).and_then(ProviderType::of);
    match machine.state {
        MachineState::Terminated => {
            TerminationStatus::Gone(machine.terminated_at_ms.unwrap_or_default())
        }
        _ if owner.is_some_and(|owner| wanted(owner.state)) => TerminationStatus::Gone(0),
        MachineState::Terminating if kind.is_some_and(ProviderType::is_cloud) => {
            TerminationStatus::ShuttingDown
        }
        MachineState::Terminating => TerminationStatus::Begun,
        MachineState::Provisioning | MachineState::Running => TerminationStatus::Present,
    }
}

#[cfg(test)]
#[path = "terminator_test.rs"]
mod tests;
