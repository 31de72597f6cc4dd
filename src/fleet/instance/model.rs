use std::sync::Arc;

use bytes::Bytes;
use navarch_proto::fleet::{Act, FailureKind, Listing, MachineSettings};

use super::{
    launch_failures::LaunchPlace,
    state::{InstanceState, InstanceStep, InvalidStep, Machine, next_state},
};
use crate::{
    ids::{InstanceId, NodeId, PoolName, ProviderName, ProviderRef, Revision},
    time::LogTime,
};

/// The record of a cloud machine, from its launch request until some time after its termination.
#[derive(Clone, Debug, PartialEq)]
pub struct Instance {
    /// Navarch's id, which is also the launch request's idempotency key, name and tag.
    pub id: InstanceId,
    /// The pool that the instance belongs to.
    pub pool: PoolName,
    /// The provider that launches the machine.
    pub provider: ProviderName,
    /// The requested region, replaced by the actual region after launch.
    pub region: Arc<str>,
    /// The requested zone, replaced by the actual zone after launch.
    pub zone: Arc<str>,
    /// The requested location, if it differs from the one that the provider reported.
    pub ordered: Option<Arc<OrderedLocation>>,
    /// The instance type, in the provider's naming.
    pub instance_type: Arc<str>,
    /// The requested purchasing option, such as spot. Empty means on demand, or that the instance
    /// was adopted or launched below feature level 2.
    pub market: Arc<str>,
    /// The capacity reservation in the launch request, if any. Not recorded below feature level 2.
    pub reservation: Arc<str>,
    /// The lifecycle state.
    pub state: InstanceState,
    /// The provider's machine id, once known.
    pub provider_ref: Option<ProviderRef>,
    /// The node that runs on the instance, or last ran on it.
    pub node_id: Option<NodeId>,
    /// The exact body of the launch request, reused for every retry.
    pub request_body: Bytes,
    /// The instance that this one replaces.
    pub replaces: Option<InstanceId>,
    /// This instance's pending replacement. The two count as one toward the pool's size.
    pub replaced_by: Option<InstanceId>,
    /// Incremented by each change to the instance record.
    pub revision: Revision,
    /// The time at which the launch request was recorded.
    pub created_at: LogTime,
    /// The time at which the provider first reported the machine as running, if that preceded node
    /// registration. Not recorded below level 2.
    pub booted_at: Option<LogTime>,
    /// The time at which the instance's node first registered.
    pub ready_at: Option<LogTime>,
    /// The time at which the instance entered its current state.
    pub state_since: LogTime,
    /// The time at which the provider confirmed the termination.
    pub terminated_at: Option<LogTime>,
    /// The reason of the last change.
    pub status_message: Arc<str>,
    /// The hourly price in US dollars, or 0 if unknown.
    pub price_per_hour: f64,
    /// The start of billing, if the provider reported it.
    pub rented_at: Option<LogTime>,
    /// The GPU count that the provider reported, or 0 if unknown.
    pub gpu_count: u32,
    /// The cause of failure, or `Unspecified` if the instance has not failed.
    pub failure: FailureKind,
    /// Whether the machine may have been running jobs before its node was linked to this instance:
    /// an operator adopted the machine, or it was found after a restore. Rules for new machines,
    /// such as the preflight check, do not apply to such a machine. Always false below feature
    /// level 2.
    pub adopted: bool,
    /// Whether Navarch has requested the termination, and not an operator. Until the provider accepts
    /// such a request, safeguards and new work stop it. Always false below feature level 4.
    pub is_revocable: bool,
    /// The settings that the machine was launched with, saved when a new configuration changes
    /// them. `None` means that the machine matches the current configuration.
    pub launched_with: Option<Arc<MachineSettings>>,
    /// The act of the current state. See [`Instance::act`]. This and the next need feature level 5.
    pub(crate) act: Option<Arc<Act>>,
    /// What the provider has listed of the machine, while its agent is silent.
    #[doc(hidden)]
    pub listing: Option<Listing>,
    /// Until when the machine's cost is stored, because it was stopped for a while.
    pub(crate) billed_until: Option<LogTime>,
}

/// The location in an instance's launch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderedLocation {
    /// The requested region. Empty lets the provider choose.
    pub region: Arc<str>,
    /// The requested zone. Empty lets the provider choose.
    pub zone: Arc<str>,
}

/// An instance's provider, location and type, in the provider's naming.
pub(crate) struct InstanceLocation {
    pub(crate) provider: ProviderName,
    pub(crate) region: Arc<str>,
    pub(crate) zone: Arc<str>,
    pub(crate) instance_type: Arc<str>,
}

impl Instance {
    /// Creates a record without a machine, node or price.
    pub(crate) fn begin(
        id: InstanceId,
        pool: PoolName,
        place: InstanceLocation,
        state: InstanceState,
        now: LogTime,
    ) -> Self {
        let InstanceLocation { provider, region, zone, instance_type } = place;
        Self {
            id,
            pool,
            provider,
            region,
            zone,
            ordered: None,
            instance_type,
            market: Arc::default(),
            reservation: Arc::default(),
            state,
            provider_ref: None,
            node_id: None,
            request_body: Bytes::new(),
            replaces: None,
            replaced_by: None,
            revision: Revision(1),
            created_at: now,
            booted_at: None,
            ready_at: None,
            state_since: now,
            terminated_at: None,
            status_message: Arc::default(),
            price_per_hour: 0.0,
            rented_at: None,
            gpu_count: 0,
            failure: FailureKind::Unspecified,
            adopted: false,
            is_revocable: false,
            launched_with: None,
            act: None,
            listing: None,
            billed_until: None,
        }
    }

    /// Returns the start of billing, falling back to the record's creation time.
    pub fn rented_from(&self) -> LogTime {
        self.rented_at.unwrap_or(self.created_at)
    }

    /// Returns the location and type from the launch request.
    pub fn launch_place(&self) -> LaunchPlace {
        let (region, zone) = match &self.ordered {
            Some(ordered) => (&ordered.region, &ordered.zone),
            None => (&self.region, &self.zone),
        };
        LaunchPlace {
            provider: self.provider.clone(),
            region: Arc::clone(region),
            zone: Arc::clone(zone),
            instance_type: Arc::clone(&self.instance_type),
        }
    }

    /// Returns whether a billed machine may exist. This is true until a response or complete
    /// listing from the provider rules it out.
    pub fn may_have_machine(&self) -> bool {
        match self.state {
            InstanceState::Provisioning
            | InstanceState::PendingRegistration
            | InstanceState::Running
            | InstanceState::Terminating => true,
            InstanceState::Terminated => false,
            InstanceState::Failed => {
                self.provider_ref.is_some()
                    && !matches!(self.failure, FailureKind::Vanished | FailureKind::Ended)
            }
        }
    }

    /// Returns whether the instance is provisioning, pending registration or running.
    pub fn is_live(&self) -> bool {
        match self.state {
            InstanceState::Provisioning
            | InstanceState::PendingRegistration
            | InstanceState::Running => true,
            InstanceState::Terminating | InstanceState::Terminated | InstanceState::Failed => false,
        }
    }

    /// Returns whether the instance is running and has a pending replacement.
    pub fn is_being_replaced(&self) -> bool {
        self.state == InstanceState::Running && self.replaced_by.is_some()
    }

    /// Returns whether the instance has no machine left, so that retention may drop its record.
    pub fn is_finished(&self) -> bool {
        !self.may_have_machine()
    }

    /// Returns the state after `step`, or the reason that the step is invalid.
    pub(crate) fn next(&self, step: InstanceStep) -> Result<InstanceState, InvalidStep> {
        let machine = if self.may_have_machine() { Machine::Present } else { Machine::Absent };
        next_state(self.state, machine, step)
    }

    /// Moves to `state` and updates the timestamps.
    pub(crate) fn enter(&mut self, state: InstanceState, now: LogTime) {
        if self.state == state {
            return;
        }
        self.state = state;
        self.state_since = now;
        self.act = None;
        match state {
            InstanceState::Running if self.ready_at.is_none() => self.ready_at = Some(now),
            InstanceState::Terminated => self.terminated_at = Some(now),
            InstanceState::Terminating => self.terminated_at = None,
            InstanceState::Provisioning
            | InstanceState::PendingRegistration
            | InstanceState::Running
            | InstanceState::Failed => {}
        }
    }
}
