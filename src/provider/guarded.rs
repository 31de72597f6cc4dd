use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_host::{Clock, guarded};

use super::{
    CallRate, HostFault, InstanceType, Machine, MachineEnd, MachineLocation, Order, OrderCheck,
    Provider, ProviderError, Reservation, Restart, Termination,
};

/// Timeout for one call to a custom provider.
const LONGEST_CALL: Duration = Duration::from_secs(60);

/// Wraps a custom provider and converts its panics and timeouts into errors. Failed writes are
/// reported as ambiguous, so that the caller checks whether they took effect.
pub(super) struct Guarded {
    pub(super) provider: Arc<dyn Provider>,
    pub(super) clock: Clock,
}

impl Guarded {
    /// Runs a provider call. On a panic or timeout, `failed` converts the description into an
    /// error.
    async fn call<T: Send>(
        &self,
        call: impl Future<Output = Result<T, ProviderError>> + Send,
        failed: fn(String) -> ProviderError,
    ) -> Result<T, ProviderError> {
        let called = guarded(&self.clock, LONGEST_CALL, call).await;
        called.unwrap_or_else(|failure| Err(failed(format!("the provider {failure}"))))
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the provider's own method")]
#[async_trait]
impl Provider for Guarded {
    fn remembers_orders(&self) -> bool {
        self.provider.remembers_orders()
    }

    fn listing_lag(&self) -> Duration {
        self.provider.listing_lag()
    }

    fn call_rate(&self) -> Option<CallRate> {
        self.provider.call_rate()
    }

    fn order_rate(&self) -> Option<CallRate> {
        self.provider.order_rate()
    }

    fn zones(&self, instance_type: &str, region: &str) -> Vec<String> {
        self.provider.zones(instance_type, region)
    }

    async fn may_order(&self) -> Option<Result<(), ProviderError>> {
        let call = async { self.provider.may_order().await.transpose() };
        self.call(call, ProviderError::Unanswered).await.transpose()
    }

    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        let call = async { self.provider.check_order(order).await.transpose() };
        self.call(call, ProviderError::Unanswered).await.transpose()
    }

    async fn identity(&self) -> Option<Result<String, ProviderError>> {
        let call = async { self.provider.identity().await.transpose() };
        self.call(call, ProviderError::Unanswered).await.transpose()
    }

    async fn reservations(&self, id: &str) -> Result<Vec<Reservation>, ProviderError> {
        let call = async { self.provider.reservations(id).await };
        self.call(call, ProviderError::Unanswered).await
    }

    async fn machine_ends(&self, label: (&str, &str)) -> Result<Vec<MachineEnd>, ProviderError> {
        let call = async { self.provider.machine_ends(label).await };
        self.call(call, ProviderError::Unanswered).await
    }

    fn scaling_groups(&self) -> Option<&dyn crate::ScalingGroups> {
        self.provider.scaling_groups()
    }

    fn is_stopped(&self, provider_ref: &str) -> bool {
        self.provider.is_stopped(provider_ref)
    }

    fn has_topology(&self) -> bool {
        self.provider.has_topology()
    }

    async fn locations(
        &self,
        label: (&str, &str),
        machines: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        let call = async { self.provider.locations(label, machines).await };
        self.call(call, ProviderError::Unanswered).await
    }

    async fn end_reason(&self, provider_ref: &str) -> Option<ProviderError> {
        let call = async { Ok(self.provider.end_reason(provider_ref).await) };
        self.call(call, ProviderError::Unanswered).await.ok()?
    }

    async fn set_labels(
        &self,
        provider_ref: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), ProviderError> {
        let call = async { self.provider.set_labels(provider_ref, labels).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let call = async { self.provider.order(order, session).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    async fn order_with(
        &self,
        order: &Order,
        session: u64,
        claims: &dyn crate::Claims,
    ) -> Result<Machine, ProviderError> {
        let call = async { self.provider.order_with(order, session, claims).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let call = async { self.provider.get(provider_ref).await };
        self.call(call, ProviderError::Unanswered).await
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let call = async { self.provider.list(label).await };
        self.call(call, ProviderError::Unanswered).await
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let call = async { self.provider.terminate(provider_ref, session).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    fn may_restart(&self) -> bool {
        self.provider.may_restart()
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let call = async { self.provider.restart(provider_ref, session).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    async fn repair_host(
        &self,
        provider_ref: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        let call = async { self.provider.repair_host(provider_ref, fault, session).await };
        self.call(call, ProviderError::Ambiguous).await
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let call = async { self.provider.instance_types().await };
        self.call(call, ProviderError::Unanswered).await
    }
}
