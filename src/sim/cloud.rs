use std::sync::Arc;

use async_trait::async_trait;
use navarch_fleet::RepairAction;
use navarch_host::{Clock, Spawner};
use navarch_provider::{
    HostFault, InstanceType, Machine, Order, Provider, ProviderError, Restart, Termination,
    fake::{AgentBooter, CloudFault, FakeProvider},
    timestamp::millis,
};

use super::{bills::Bills, scenario::CloudPlan, training::hardware::SharedHardware};

/// A simulated provider that keeps bills.
pub(super) struct Cloud {
    name: String,
    inner: FakeProvider,
    clock: Clock,
    bills: Arc<Bills>,
    shutdown_ms: u64,
    boot_ms: u64,
    hardware: Option<SharedHardware>,
}

/// What clouds of one scenario share.
#[derive(Clone)]
pub(super) struct Surroundings {
    pub(super) clock: Clock,
    pub(super) spawner: Arc<dyn Spawner>,
    pub(super) booter: Arc<dyn AgentBooter>,
    pub(super) bills: Arc<Bills>,
    /// None: repairs take no time, and providers make none.
    pub(super) hardware: Option<SharedHardware>,
}

impl Cloud {
    /// A cloud with no machines yet, of which one without a known type has `gpu_count` GPUs; 0: the default.
    pub(super) fn new(name: &str, plan: &CloudPlan, gpu_count: u32, around: &Surroundings) -> Self {
        let options = plan.options(gpu_count);
        let shutdown_ms = millis(plan.shutdown_delay);
        let (clock, spawner) = (around.clock.clone(), Arc::clone(&around.spawner));
        Self {
            name: name.to_owned(),
            inner: FakeProvider::new(options, clock.clone(), spawner, Arc::clone(&around.booter)),
            clock,
            bills: Arc::clone(&around.bills),
            shutdown_ms,
            boot_ms: millis(plan.boot_delay),
            hardware: around.hardware.clone(),
        }
    }

    /// Begins or ends a drought, of one type or of all. The end of one of all ends every other.
    pub(super) fn set_capacity_outage(&self, instance_type: Option<&str>, dry: bool) {
        self.inner.set_capacity_outage(instance_type, dry);
    }

    /// Has a fault of the whole cloud begin or end.
    pub(super) fn set_fault(&self, fault: Option<CloudFault>) {
        self.inner.set_fault(fault);
    }

    /// Loses a machine.
    pub(super) fn vanish(&self, id: &str) {
        self.inner.vanish(id);
        self.end(id, self.clock.wall_ms());
    }

    fn end(&self, id: &str, at_ms: u64) {
        self.bills.ended(&self.name, id, at_ms);
        if let Some(hardware) = &self.hardware {
            hardware.lock().give_back(id, at_ms);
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
            return Err(ProviderError::Capacity("the reservation has no free host".to_owned()));
        }
        let machine = self.inner.order(order, session).await?;
        if let Some(hardware) = &self.hardware {
            hardware.lock().rent(&machine.id, self.boot_ms, self.clock.wall_ms());
        }
        self.bills.sold(&self.name, &machine, self.clock.wall_ms());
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
        // The bill ends when the cloud says that the machine did.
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
