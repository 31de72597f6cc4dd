//! One attempt to terminate a machine. The log has the request before the provider does.

use std::sync::Arc;

use navarch_analysis::Clearance;
use navarch_config::ProviderType;
use navarch_fleet::{FleetState, Instance, InstanceState, LogTime, Permit, Step};
use navarch_proto::fleet::{RecordAct, act::State};
use navarch_provider::{Machine, MachineState, ProviderError, RetryAdvice, Termination};
use navarch_store::leader::LeaderSession;

use super::{
    acts::{Acts, progress},
    inherited, objections,
};
use crate::{
    provider::rate_limited_provider::RateLimitedProvider, scheduler::schedulers::Schedulers,
};

/// The provider's status of a machine that is being terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TerminationStatus {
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

/// The result of an attempt.
pub(super) struct Attempted {
    pub(super) answer: Result<TerminationStatus, ProviderError>,
    /// The state of the termination that follows from the answer.
    pub(super) state: State,
}

pub(super) struct TerminationCall {
    pub(super) leader: LeaderSession,
    pub(super) schedulers: Schedulers,
    pub(super) acts: Acts,
    pub(super) instance: Arc<Instance>,
    /// Whether a feature level below 4 decided the termination.
    pub(super) is_inherited: bool,
}

impl TerminationCall {
    /// Requests the termination if nothing speaks against it, and returns the machine's status.
    pub(super) async fn run(self, provider: Result<Arc<RateLimitedProvider>, String>) -> Attempted {
        let before = self.acts.of(&self.leader.view().fleet, &self.instance).state();
        let mut is_requested = false;
        let answer = match provider {
            Ok(provider) => self.terminate(&provider, before, &mut is_requested).await,
            Err(reason) => Err(ProviderError::Unreachable(reason)),
        };
        let state = match (before, &answer) {
            (State::Accepted, _) => before,
            (_, Err(error)) if is_requested && error.conclusion() == RetryAdvice::Ambiguous => {
                State::Sent
            }
            // The refusal of this request says nothing about an earlier one.
            (State::Wanted, Err(_)) if is_requested => State::Refused,
            (_, Err(_) | Ok(TerminationStatus::NotRequested)) => before,
            (_, Ok(TerminationStatus::Missing)) => State::Sent,
            (_, Ok(_)) => State::Accepted,
        };
        Attempted { answer, state }
    }

    async fn terminate(
        &self,
        provider: &RateLimitedProvider,
        state: State,
        is_requested: &mut bool,
    ) -> Result<TerminationStatus, ProviderError> {
        let Self { leader, instance, .. } = self;
        // Only a confirmed launch can be terminating, and that always has a provider reference.
        let Some(machine) = &instance.provider_ref else { return Ok(TerminationStatus::Gone(0)) };
        let check = async || -> Result<TerminationStatus, ProviderError> {
            let found = provider.acquire().await.get(machine.as_str()).await;
            let found = provider.record_retry_after(found)?;
            Ok(termination_status(&leader.view().fleet, instance, found))
        };
        let unrequested = |status| match status {
            TerminationStatus::Present if state != State::Accepted => {
                TerminationStatus::NotRequested
            }
            status => status,
        };
        let node = leader.view().fleet.node_of_instance(instance.id.as_str()).cloned();
        if node.is_some_and(|node| node.delays_termination()) && self.permit(true).is_none() {
            // The machine may also end in another way while its work is awaited.
            return check().await.map(unrequested);
        }
        let may_have_effect = matches!(state, State::Sent | State::Accepted);
        let before = if may_have_effect { Some(check().await?) } else { None };
        if let Some(status @ (TerminationStatus::Gone(_) | TerminationStatus::ShuttingDown)) =
            before
        {
            return Ok(status);
        }
        let client = provider.acquire().await;
        let is_under_way = state == State::Accepted || before == Some(TerminationStatus::Begun);
        let Some(permit) = self.announce(is_under_way).await.map_err(ProviderError::Unreachable)?
        else {
            return Ok(unrequested(before.unwrap_or(TerminationStatus::Present)));
        };
        *is_requested = true;
        leader.crash_point("terminate", "before");
        let answer = client.terminate(permit, machine.as_str(), leader.session()).await;
        leader.crash_point("terminate", "after");
        Ok(match (provider.record_retry_after(answer)?, before) {
            // The provider may know the termination time, which is when billing stops.
            (Termination::Gone, _) => match check().await {
                Ok(gone @ TerminationStatus::Gone(_)) => gone,
                _ => TerminationStatus::Gone(0),
            },
            (_, Some(status)) => status,
            // An error of the lookup must not look like a refusal of the termination.
            (_, None) => check().await.unwrap_or(TerminationStatus::Present),
        })
    }

    /// Records that the request is sent, if it may be. The log takes time, so it is checked twice.
    async fn announce(&self, is_under_way: bool) -> Result<Option<(Permit, Clearance)>, String> {
        let Some((_, clearance)) = self.permit(is_under_way) else { return Ok(None) };
        let jobs = if is_under_way { Vec::new() } else { clearance.jobs().to_vec() };
        let sent = RecordAct { jobs, is_request: !is_under_way, ..progress(State::Sent, "") };
        self.acts.record(&self.leader, &self.instance, sent).await?;
        self.leader.check_lease().map_err(|error| error.to_string())?;
        Ok(self.permit(is_under_way))
    }

    /// Returns the permission for a request. Objections stop only one that is not under way.
    fn permit(&self, is_under_way: bool) -> Option<(Permit, Clearance)> {
        let Self { leader, schedulers, instance, is_inherited, .. } = self;
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        let objection = objections::of_operation(&fleet, instance, now)
            .or_else(|| wait(&fleet, schedulers, instance, *is_inherited, now));
        if objection.is_some() && !is_under_way {
            return None;
        }
        let permit = schedulers.permit(leader, instance, Step::Terminate);
        permit
            .inspect_err(|reason| {
                tracing::debug!(instance = %instance.id, reason, "the termination was not requested");
            })
            .ok()
    }
}

/// Returns why a termination waits, apart from the objections of its operation.
pub(super) fn wait(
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

/// Interprets the provider's response for an instance's machine. A provider may reuse a terminated
/// machine's ID, and the new machine with that ID must not be terminated.
pub(super) fn termination_status(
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
