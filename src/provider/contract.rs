use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;

use super::{InstanceType, Machine, Order, ProviderError};

/// A cloud that rents machines out.
///
/// `session` is the id of the leader session on whose behalf the call is made; providers that keep a ledger
/// record it. No method retries: see [`ProviderError::conclusion`] for what the caller may do next.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Buys the machine of `order`, or finds it: the same order again answers the same machine, also after
    /// it was terminated, and never buys a second one. The order's bytes are sent as they are.
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError>;

    /// Whether [`Provider::order`] can keep its promise: a cloud that knows no idempotency keys would sell a second
    /// machine. An order of such a cloud is asked once; left without an answer it fails after the configured launch
    /// time-out, once two complete listings more than a minute apart do not show its tag.
    fn remembers_orders(&self) -> bool {
        true
    }

    /// How long a launched machine may be missing from [`Provider::list`], for a provider that can refuse a repeated request although
    /// the first one succeeded. After a launch with an unknown result, no refusal is final before this time has passed.
    fn listing_lag(&self) -> Duration {
        Duration::ZERO
    }

    /// How fast it takes calls, where its documents say so; `max_calls_per_second` of the configuration comes first.
    fn call_rate(&self) -> Option<CallRate> {
        None
    }

    /// How fast it takes orders, where that is less.
    fn order_rate(&self) -> Option<CallRate> {
        None
    }

    /// The zones of `region` that sold `instance_type` when [`Provider::instance_types`] was last asked, for a provider whose orders have
    /// to name one.
    fn zones(&self, instance_type: &str, region: &str) -> Vec<String> {
        let _ = (instance_type, region);
        Vec::new()
    }

    /// The machine with the provider's own id `provider_ref`; `None` if the provider says it has none.
    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError>;

    /// Every machine that carries the label `(name, value)`, terminated ones that the provider still shows
    /// included, ordered by id. Complete or an error: never the first pages alone.
    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError>;

    /// Gives the machine back. Safe to repeat until the answer is not [`Termination::Accepted`].
    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError>;

    /// False if [`Provider::restart`] is known to restart nothing, so that no lost node waits for it.
    fn may_restart(&self) -> bool {
        true
    }

    /// Restarts a machine whose agent is silent. Asked once for each silence: it is not repeated.
    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let _ = (provider_ref, session);
        Ok(Restart::NotOffered)
    }

    /// Asks for the repair of a drained machine's host. The machine keeps its id and boots again afterwards. A report may come
    /// again with the same [`HostFault::id`].
    async fn repair_host(
        &self,
        provider_ref: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        let _ = (provider_ref, fault, session);
        Ok(Restart::NotOffered)
    }

    /// Whether the credentials would buy a machine, where a provider can be asked without buying; none: it cannot.
    async fn may_order(&self) -> Option<Result<(), ProviderError>> {
        None
    }

    /// Adds labels to a running machine, or changes their values. Its other labels stay. Adoption needs this.
    ///
    /// # Errors
    ///
    /// Also where the provider cannot do that.
    async fn set_labels(
        &self,
        provider_ref: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ProviderError> {
        let _ = (provider_ref, labels);
        let message = "this provider type cannot tag a running machine (type aws can)";
        Err(ProviderError::Invalid(message.to_owned()))
    }

    /// What can be rented at present, with prices.
    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError>;
}

/// How fast a provider takes calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallRate {
    /// How many at once, after a rest.
    pub at_once: u32,
    /// From one to the next, after those.
    pub interval: Duration,
}

/// What a provider answered to a termination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Termination {
    /// Under way; ask again or read the machine to see it end.
    Accepted,
    /// The machine is gone.
    Gone,
    /// The provider knows no machine of that id and says that it never did.
    NeverExisted,
}

/// What a provider answered when it was to restart a machine or to repair its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It goes down and comes up again.
    Begun,
    /// The provider restarts no machines.
    NotOffered,
    /// The provider has no machine of that id.
    NeverExisted,
}

/// What a provider is told of a faulty host.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct HostFault {
    /// The idempotency key of the report.
    pub id: String,
    /// What is wrong, for people.
    pub description: String,
    /// The GPU at fault, if one is known.
    pub gpu_uuid: Option<String>,
    /// The XID that it reported.
    pub xid: Option<u32>,
}
