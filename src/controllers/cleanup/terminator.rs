use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{FleetState, Instance, InstanceState, ProviderName};
use navarch_host::Instant;
use navarch_proto::fleet::{RecordTermination, TerminateInstance, proposal::Kind};
use navarch_provider::{
    Conclusion, Machine, MachineState, ProviderError, Termination, observes, timestamp::millis,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{
    Providers,
    cloud::{
        in_flight_calls::{Due, InFlightCalls},
        rate_limited_provider::RateLimitedProvider,
    },
    periods::{BUSY_PERIOD, IDLE_PERIOD},
};

const NAME: &str = "terminator";
/// Pause before the provider is asked again about a machine that it is still terminating.
const ASK_AGAIN: Duration = Duration::from_secs(5);
/// How long a provider must say without a break that it knows no such machine: one such answer may be
/// spurious, and a machine that is taken for gone too early costs money for ever. Source: the time between
/// two listings after which the fleet rules take a machine for gone.
const MISSING_FOR: Duration = Duration::from_secs(60);
/// How long one pass waits for answers; later ones are taken up by the next pass.
const PATIENCE: Duration = Duration::from_secs(5);

/// Sees every failed or terminating machine to its end at the provider: asks until the provider says gone.
pub(crate) struct Terminator {
    providers: Arc<Providers>,
    calls: InFlightCalls<Result<Sight, ProviderError>>,
    /// What is known of machines that are not gone yet; dies with the session.
    asked: BTreeMap<String, Asked>,
}

#[derive(Clone, Copy)]
struct Asked {
    not_before: Instant,
    /// Since when every answer was that there is no such machine.
    missing_since: Option<Instant>,
    /// Whether the provider may have heard that the machine is to end.
    told: bool,
}

/// What a provider shows of a machine that was given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sight {
    /// It says that the machine has ended, and when if it knows; 0: it does not.
    Gone(u64),
    /// It is still at it.
    There,
    /// It knows no such machine.
    Missing,
}

impl Terminator {
    pub(crate) fn new(providers: Arc<Providers>) -> Self {
        Self { providers, calls: InFlightCalls::new(), asked: BTreeMap::new() }
    }

    async fn ask(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PATIENCE;
        let mut due = self.due(&fleet, clock.now());
        loop {
            let providers = Arc::clone(&self.providers);
            let provider_of = |name: &ProviderName| providers.get(&fleet, name.as_str());
            let asked = &self.asked;
            self.calls.begin(&mut due, provider_of, |provider, instance| {
                let told = asked.get(instance.id.as_str()).map(|asked| asked.told);
                // An earlier leader may have told it.
                let since = instance.state_since.plus_ms(millis(ASK_AGAIN));
                let told = told.unwrap_or(since.as_ms() <= leader.now_ms());
                see_off(leader.clone(), provider, instance, told)
            });
            let Some((instance, answer)) = self.calls.next(&clock, until).await else { break };
            self.conclude(leader, &instance, answer, report).await;
        }
        self.asked.retain(|id, _| {
            fleet.instance(id).is_some_and(|one| one.state == InstanceState::Terminating)
        });
    }

    fn due(&self, fleet: &FleetState, now: Instant) -> Due {
        let asked = |instance: &Instance| {
            self.asked.get(instance.id.as_str()).map(|asked| asked.not_before)
        };
        let is_time = |instance: &Instance| {
            let provider = fleet.provider_spec(instance.provider.as_str());
            asked(instance).is_none_or(|at| at <= now) && !provider.is_some_and(observes)
        };
        // Those that were never asked about first, then those that wait longest: of many that take long to end, the last by id
        // would never be told to.
        self.calls.due(fleet, InstanceState::Terminating, is_time).ordered_by(asked)
    }

    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        instance: &Instance,
        answer: Result<Sight, ProviderError>,
        report: &mut Report,
    ) {
        let id = instance.id.as_str();
        let now = leader.store().clock().now();
        let asked = self.asked.get(id);
        let before = asked.and_then(|asked| asked.missing_since);
        let unheard = matches!(&answer, Err(error) if error.conclusion() != Conclusion::Ambiguous);
        let told = !unheard || asked.is_some_and(|asked| asked.told);
        let (missing_since, pause) = match &answer {
            Ok(Sight::Gone(_) | Sight::There) => (None, ASK_AGAIN),
            Ok(Sight::Missing) => (before.or(Some(now)), ASK_AGAIN),
            // Silence neither breaks nor proves an absence.
            Err(error) => (before, pause_after(error)),
        };
        let ended_ms = match answer {
            Ok(Sight::Gone(ended_ms)) => Some(ended_ms),
            Ok(Sight::There) => None,
            Ok(Sight::Missing) => {
                missing_since.is_some_and(|at| now.since(at) >= MISSING_FOR).then_some(0)
            }
            Err(error) => {
                report.fail(format!("terminating {id}: {error}"));
                None
            }
        };
        self.asked.insert(id.to_owned(), Asked { not_before: now + pause, missing_since, told });
        if let Some(ended_ms) = ended_ms {
            let ended_ms = if leader.view().fleet.level() > 0 { ended_ms } else { 0 };
            let record = RecordTermination { instance_id: id.to_owned(), ended_ms };
            let _ = leader.carry_out([Kind::RecordTermination(record)], report).await;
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

    fn wakes_on(&self) -> &'static [&'static str] {
        &["instance-failed", "instance-terminating"]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let steps = take_up_failed(&leader.view().fleet);
        if leader.carry_out(steps, &mut report).await.is_continue() {
            self.ask(leader, &mut report).await;
        }
        report
    }
}

/// A failed instance that still has a machine goes on to terminating.
fn take_up_failed(fleet: &FleetState) -> Vec<Kind> {
    let failed = fleet.instances_in_state(InstanceState::Failed);
    let with_machine = failed.filter(|instance| instance.may_have_machine());
    let terminate = |instance: &Arc<Instance>| {
        Kind::TerminateInstance(TerminateInstance {
            instance_id: instance.id.as_str().to_owned(),
            reason: format!("failed: {}", instance.status_message),
            instance_revision: instance.revision.0,
        })
    };
    with_machine.map(terminate).collect()
}

fn pause_after(error: &ProviderError) -> Duration {
    match error.conclusion() {
        Conclusion::Wait(pause) => pause.max(ASK_AGAIN),
        Conclusion::Final | Conclusion::Ambiguous => ASK_AGAIN,
    }
}

/// Asks for the end of a machine, and what the provider shows of it: afterwards, or before it is told again.
async fn see_off(
    leader: LeaderSession,
    provider: Result<Arc<RateLimitedProvider>, String>,
    instance: Arc<Instance>,
    told: bool,
) -> Result<Sight, ProviderError> {
    let provider = provider.map_err(ProviderError::Unreachable)?;
    // Only an answered order can be terminating, and its answer named the machine.
    let Some(provider_ref) = &instance.provider_ref else { return Ok(Sight::Gone(0)) };
    let provider_ref = provider_ref.as_str();
    let look = async || {
        let machine = provider.heed(provider.acquire().await.get(provider_ref).await)?;
        Ok(sight(&leader.view().fleet, &instance, machine))
    };
    let before = if told { Some(look().await?) } else { None };
    if let Some(gone @ Sight::Gone(_)) = before {
        return Ok(gone);
    }
    let permitted = provider.acquire().await;
    leader.check_lease().map_err(|doubt| ProviderError::Unreachable(doubt.to_string()))?;
    leader.crash_point("terminate", "before");
    let answer = permitted.terminate(provider_ref, leader.session()).await;
    leader.crash_point("terminate", "after");
    match provider.heed(answer)? {
        // It may know since when, which is when its bill ends.
        Termination::Gone => match look().await {
            Ok(gone @ Sight::Gone(_)) => Ok(gone),
            _ => Ok(Sight::Gone(0)),
        },
        Termination::Accepted | Termination::NeverExisted => match before {
            Some(sight) => Ok(sight),
            None => look().await,
        },
    }
}

/// What is seen of an instance's machine. A provider may hand out the id of a machine that is gone again, and the one that has it
/// now must not be ended.
fn sight(fleet: &FleetState, instance: &Instance, machine: Option<Machine>) -> Sight {
    let Some(machine) = machine else { return Sight::Missing };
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
    match machine.state {
        MachineState::Terminated => Sight::Gone(machine.terminated_at_ms.unwrap_or_default()),
        _ if owner.is_some_and(|owner| wanted(owner.state)) => Sight::Gone(0),
        MachineState::Provisioning | MachineState::Running | MachineState::Terminating => {
            Sight::There
        }
    }
}

#[cfg(test)]
#[path = "terminator_test.rs"]
mod tests;
