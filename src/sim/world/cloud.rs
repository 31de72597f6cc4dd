use std::sync::Arc;

use async_trait::async_trait;
use navarch_fleet::RepairAction;
use navarch_host::{Clock, Spawner};
use navarch_provider::{
    HostFault, InstanceType, Machine, Order, Provider, ProviderError, Restart, Termination,
    fake::{AgentLauncher, CloudFault, FakeProvider},
    timestamp::millis,
};

use super::{cost_report::CostReport, hardware::SharedHardware};
use crate::scenario::CloudPlan;

/// A simulated provider that records the cost of its machines.
pub(crate) struct Cloud {
    name: String,
    inner: FakeProvider,
    clock: Clock,
    bills: Arc<CostReport>,
    shutdown_ms: u64,
    boot_ms: u64,
    hardware: Option<SharedHardware>,
}

/// State shared by all simulated clouds of a scenario.
#[derive(Clone)]
pub(crate) struct SharedContext {
    pub(crate) clock: Clock,
    pub(crate) spawner: Arc<dyn Spawner>,
    pub(crate) booter: Arc<dyn AgentLauncher>,
    pub(crate) bills: Arc<CostReport>,
    /// The hardware model. If `None`, repairs are instant and providers do not offer any.
    pub(crate) hardware: Option<SharedHardware>,
}

impl Cloud {
    /// Creates an empty cloud. Machines of an unknown type get `gpu_count` GPUs, or the default
    /// count if it is 0.
    pub(crate) fn new(
        name: &str,
        plan: &CloudPlan,
        gpu_count: u32,
        context: &SharedContext,
    ) -> Self {
        let options = plan.options(gpu_count);
        let shutdown_ms = millis(plan.shutdown_delay);
        let (clock, spawner) = (context.clock.clone(), Arc::clone(&context.spawner));
        Self {
            name: name.to_owned(),
            inner: FakeProvider::new(options, clock.clone(), spawner, Arc::clone(&context.booter)),
            clock,
            bills: Arc::clone(&context.bills),
            shutdown_ms,
            boot_ms: millis(plan.boot_delay),
            hardware: context.hardware.clone(),
        }
    }

    /// Starts or ends a capacity outage for one instance type or for all. Ending the outage for all
    /// types also ends every per-type outage.
    pub(crate) fn set_capacity_outage(&self, instance_type: Option<&str>, dry: bool) {
        self.inner.set_capacity_outage(instance_type, dry);
    }

    /// Sets or clears a fault that affects the whole cloud.
    pub(crate) fn set_fault(&self, fault: Option<CloudFault>) {
        self.inner.set_fault(fault);
    }

    /// Removes a machine without notice.
    pub(crate) fn vanish(&self, id: &str) {
        self.inner.vanish(id);
        self.end(id, self.clock.wall_ms());
    }

    fn end(&self, id: &str, at_ms: u64) {
        self.bills.ended(&self.name, id, at_ms);
        if let Some(hardware) = &self.hardware {
            hardware.lock().release(id, at_ms);
        }
    }

    fn repair(&self, id: &str, action: RepairAction) -> Restart {
        let Some(hardware) = &self.hardware else { return Restart::NotOffered };
        hardware.lock().begin(id, action, self.clock.wall_ms());
        Restart::Begun
    }
}

#[async_trait]
impl Provider for Cloud {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        if self.hardware.as_ref().is_some_and(|hardware| !hardware.lock().has_free_host()) {
            return Err(ProviderError::Capacity(
                "the capacity reservation has no free host".to_owned(),
            ));
        }
        let machine = self.inner.order(order, session).await?;
        if let Some(hardware) = &self.hardware {
            hardware.lock().allocate(&machine.id, self.boot_ms, self.clock.wall_ms());
        }
        self.bills.record_launch(&self.name, &machine, self.clock.wall_ms());
        if !machine.state.is_live() {
            self.end(&machine.id, self.clock.wall_ms());
        }
        Ok(machine)
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        self.inner.get(provider_ref).await
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        self.inner.list(label).await
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let answer = self.inner.terminate(provider_ref, session).await?;
        // Billing continues until the cloud reports the machine as terminated.
        self.end(provider_ref, self.clock.wall_ms().saturating_add(self.shutdown_ms));
        Ok(answer)
    }

    async fn restart(&self, provider_ref: &str, _: u64) -> Result<Restart, ProviderError> {
        Ok(self.repair(provider_ref, RepairAction::Reboot))
    }

    async fn repair_host(
        &self,
        provider_ref: &str,
        _: &HostFault,
        _: u64,
    ) -> Result<Restart, ProviderError> {
        Ok(self.repair(provider_ref, RepairAction::RepairHost))
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        self.inner.instance_types().await
    }
}
