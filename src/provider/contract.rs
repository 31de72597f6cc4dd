use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;

use super::{
    InstanceType, Machine, MachineEnd, MachineLocation, Order, ProviderError, Reservation,
};

/// The record of the host that a launch request may have claimed. It outlasts a leader.
#[doc(hidden)]
#[async_trait]
pub trait Claims: Sync {
    /// Returns the host whose claim has had no answer, if any.
    fn unanswered(&self) -> Option<String>;

    /// Records the host that is about to be claimed, or that the last claim has had no effect.
    async fn record(&self, host: Option<&str>) -> Result<(), ProviderError>;
}

/// A record that lasts only as long as its owner.
#[async_trait]
impl Claims for navarch_host::Mutex<Option<String>> {
    fn unanswered(&self) -> Option<String> {
        self.lock().clone()
    }

    async fn record(&self, host: Option<&str>) -> Result<(), ProviderError> {
        *self.lock() = host.map(str::to_owned);
        Ok(())
    }
}

/// A cloud or other backend that launches and terminates machines.
///
/// `session` is the ID of the leader session that makes the call. Providers with an audit log
/// record it. No method retries. See [`ProviderError::conclusion`] for how the caller should handle
/// an error.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Launches the machine for a launch request, whose bytes are sent unchanged. The call is
    /// idempotent: repeating a request returns the same machine, even after its termination, and
    /// never launches a second one.
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError>;

    /// Like [`Provider::order`], for a provider that cannot find out later which host a request has claimed.
    #[doc(hidden)]
    async fn order_with(
        &self,
        order: &Order,
        session: u64,
        _: &dyn Claims,
    ) -> Result<Machine, ProviderError> {
        self.order(order, session).await
    }

    /// Returns whether [`Provider::order`] is idempotent, which requires a cloud that supports
    /// idempotency keys. If not, each launch request is sent only once. An unanswered request then
    /// fails after the launch timeout, once two complete listings more than a minute apart do not
    /// contain its tag.
    fn remembers_orders(&self) -> bool {
        true
    }

    /// Returns how long a launched machine may be missing from [`Provider::list`]. This matters for
    /// a provider that can reject a retry even though the first request succeeded. After a launch
    /// with an unknown result, no rejection is final until this time has passed.
    fn listing_lag(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the provider's documented API rate limit. The `max_calls_per_second` setting
    /// overrides it.
    fn call_rate(&self) -> Option<CallRate> {
        None
    }

    /// Returns the rate limit for launch requests, if it is lower than the general limit.
    fn order_rate(&self) -> Option<CallRate> {
        None
    }

    /// Returns the zones of `region` that offered `instance_type` in the last call to
    /// [`Provider::instance_types`]. Only providers whose launch requests need a zone implement
    /// this.
    fn zones(&self, instance_type: &str, region: &str) -> Vec<String> {
        let _ = (instance_type, region);
        Vec::new()
    }

    /// Returns the machine with the provider's ID `provider_ref`, or `None` if the provider has no
    /// such machine.
    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError>;

    /// Returns all machines with the label `(name, value)`, sorted by ID, including terminated ones
    /// that the provider still lists. An incomplete listing must be returned as an error.
    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError>;

    /// Terminates the machine. It is safe to repeat the call while it returns
    /// [`Termination::Accepted`].
    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError>;

    /// Returns `false` if [`Provider::restart`] is unsupported, so that lost nodes do not wait for
    /// a restart.
    fn may_restart(&self) -> bool {
        true
    }

    /// Restarts a machine whose agent has stopped sending heartbeats. It is called once per outage
    /// and not retried.
    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let _ = (provider_ref, session);
        Ok(Restart::NotOffered)
    }

    /// Requests a repair of a drained machine's host. The machine keeps its ID and boots again
    /// afterward. The call may be repeated with the same [`HostFault::id`].
    async fn repair_host(
        &self,
        provider_ref: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        let _ = (provider_ref, fault, session);
        Ok(Restart::NotOffered)
    }

    /// Returns the client for the cloud's autoscaling groups, if it has any.
    #[doc(hidden)]
    fn scaling_groups(&self) -> Option<&dyn ScalingGroups> {
        None
    }

    /// Checks with a dry run whether the credentials allow launching machines. Returns `None` if
    /// the provider has no dry run.
    async fn may_order(&self) -> Option<Result<(), ProviderError>> {
        None
    }

    /// Tests a launch request without launching a machine. Returns `None` if the provider has no
    /// such test.
    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        let _ = order;
        None
    }

    /// Describes the account and the identity that calls are made as, if the provider has them.
    async fn identity(&self) -> Option<Result<String, ProviderError>> {
        None
    }

    /// Returns the reservations with this ID, of which there is at most one in each zone. The list
    /// is empty if the provider cannot read such reservations.
    async fn reservations(&self, id: &str) -> Result<Vec<Reservation>, ProviderError> {
        let _ = id;
        Ok(Vec::new())
    }

    /// Returns the scheduled termination times of the machines with the label `(name, value)`. A
    /// machine is left out if its termination time is unknown.
    async fn machine_ends(&self, label: (&str, &str)) -> Result<Vec<MachineEnd>, ProviderError> {
        let _ = label;
        Ok(Vec::new())
    }

    /// Returns whether the provider reports network topology. If not, [`Provider::locations`] is
    /// never called.
    fn has_topology(&self) -> bool {
        false
    }

    /// Returns the network topology locations of `machines`, all of which have the label `(name,
    /// value)`. The result may omit machines whose location is unknown, and may include other
    /// machines.
    async fn locations(
        &self,
        label: (&str, &str),
        machines: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        let _ = (label, machines);
        Ok(Vec::new())
    }

    /// Returns whether the machine was powered off when it was last listed or read. Such a machine has the
    /// state `Running`, because it still has to be terminated.
    #[doc(hidden)]
    fn is_stopped(&self, provider_ref: &str) -> bool {
        let _ = provider_ref;
        false
    }

    /// Returns why the provider abandoned a launch or terminated a machine, if it reports a reason.
    async fn end_reason(&self, provider_ref: &str) -> Option<ProviderError> {
        let _ = provider_ref;
        None
    }

    /// Adds or updates labels on a running machine and keeps its other labels. Adopting a machine
    /// requires this method.
    ///
    /// # Errors
    /// Also fails if the provider does not support changing labels.
    async fn set_labels(
        &self,
        provider_ref: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ProviderError> {
        let _ = (provider_ref, labels);
        let message = "this provider type cannot tag a running machine (among the built-in types, \
            only `aws` can)";
        Err(ProviderError::Invalid(message.to_owned()))
    }

    /// Returns the instance types that the provider currently offers, with prices.
    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError>;
}

/// The result of validating a launch request, if no error was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OrderCheck {
    /// A description of what the validation confirmed.
    pub shown: String,
    /// Likely problems, and the parts of the validation that could not run.
    pub warnings: Vec<String>,
}

/// The groups in which a cloud keeps a number of machines running.
#[doc(hidden)]
#[async_trait]
pub trait ScalingGroups: Send + Sync {
    /// Terminates a machine so that its group replaces it, unless it is already terminating.
    async fn replace(&self, machine: &str, session: u64) -> Result<(), ProviderError>;

    /// Returns whether the machine is terminated.
    async fn is_terminated(&self, machine: &str) -> Result<bool, ProviderError>;
}

/// A provider's API rate limit, expressed as a token bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallRate {
    /// Burst size: the number of calls allowed without delay after an idle period.
    pub at_once: u32,
    /// Interval between calls once the burst is used up.
    pub interval: Duration,
}

/// The provider's response to a termination request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// Termination is in progress. Repeat the request or get the machine to confirm completion.
    Accepted,
    /// The machine has been terminated.
    Gone,
    /// The provider reports that no machine with this ID ever existed.
    NeverExisted,
}

/// The provider's response to a restart or host repair request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// The restart or repair has started.
    Begun,
    /// The provider does not support the operation.
    NotOffered,
    /// The provider has no machine with this ID.
    NeverExisted,
}

/// A report of a faulty host, which is sent to the provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct HostFault {
    /// The idempotency key of the report.
    pub id: String,
    /// A human-readable description of the fault.
    pub description: String,
    /// UUID of the faulty GPU, if known.
    pub gpu_uuid: Option<String>,
    /// The XID that the GPU reported, if any.
    pub xid: Option<u32>,
}
