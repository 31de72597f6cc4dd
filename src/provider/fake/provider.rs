use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_host::{Clock, Mutex, MutexGuard, Spawner};

use super::{
    booter::AgentLauncher,
    cloud::SimulatedCloud,
    cloud_fault::CloudFault,
    host::MachineHost,
    options::CloudOptions,
    responses::{Filter, Terminated},
};
use crate::{
    HostFault, InstanceType, Machine, MachineState, Order, Provider, ProviderError, Restart,
    Termination,
};

/// A provider of in-process simulated machines, for a single-replica group.
///
/// The machines disappear with the process, so a failover to another replica would lose them. A
/// machine's ID is derived from its `InstanceId`, so after a restart the controller recreates the
/// same machines by resending the launch request of each live instance.
pub struct FakeProvider {
    clock: Clock,
    cloud: Mutex<SimulatedCloud>,
    host: MachineHost,
}

impl FakeProvider {
    /// Creates a provider with no machines. `booter` starts each machine's agent.
    pub fn new(
        options: CloudOptions,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
        booter: Arc<dyn AgentLauncher>,
    ) -> Self {
        Self {
            host: MachineHost::new(clock.clone(), spawner, booter),
            cloud: Mutex::new(SimulatedCloud::new(options)),
            clock,
        }
    }

    /// Returns the number of machines that are running or booting.
    pub fn powered(&self) -> usize {
        self.host.powered()
    }

    /// Makes a machine disappear without a trace, and stops its agent.
    pub fn vanish(&self, provider_ref: &str) {
        self.cloud().vanish(provider_ref, self.clock.wall_ms());
        self.host.power_off(provider_ref);
    }

    /// Starts or ends a capacity outage. See [`SimulatedCloud::set_capacity_outage`].
    pub fn set_capacity_outage(&self, instance_type: Option<&str>, is_active: bool) {
        self.cloud().set_capacity_outage(instance_type, is_active);
    }

    /// Sets or clears the cloud-wide fault.
    pub fn set_fault(&self, fault: Option<CloudFault>) {
        self.cloud().set_fault(fault);
    }

    /// Locks the cloud's state, or fails if the cloud is set to reject all requests.
    fn open(&self) -> Result<MutexGuard<'_, SimulatedCloud>, ProviderError> {
        let cloud = self.cloud();
        if cloud.has_fault(CloudFault::Refuses) {
            return Err(ProviderError::Unauthorized("401: the key has expired".to_owned()));
        }
        Ok(cloud)
    }

    fn cloud(&self) -> MutexGuard<'_, SimulatedCloud> {
        self.cloud.lock()
    }
}

impl Drop for FakeProvider {
    fn drop(&mut self) {
        self.host.power_off_all();
    }
}

#[async_trait]
impl Provider for FakeProvider {
    async fn order(&self, order: &Order, _session: u64) -> Result<Machine, ProviderError> {
        let now_ms = self.clock.wall_ms();
        let mut cloud = self.open()?;
        let ordered = cloud.order(&order.instance_id, &order.request_body, now_ms)?;
        if ordered.created
            && cloud.has_fault(CloudFault::SellsDead)
            && let Terminated::Now(machine) = cloud.terminate(&ordered.machine.id, now_ms)
        {
            return Ok(machine);
        }
        if ordered.created && !cloud.has_fault(CloudFault::NeverBoots) {
            let up_ms = cloud.running_from_ms(&ordered.machine.id).unwrap_or(now_ms);
            let running = cloud.get(&ordered.machine.id, up_ms);
            let delay = Duration::from_millis(up_ms.saturating_sub(now_ms));
            self.host.power_on(running.unwrap_or_else(|| ordered.machine.clone()), delay);
        }
        Ok(ordered.machine)
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        Ok(self.open()?.get(provider_ref, self.clock.wall_ms()))
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let filter = Filter {
            labels: vec![(label.0.to_owned(), label.1.to_owned())],
            after: None,
            limit: usize::MAX,
        };
        let cloud = self.open()?;
        let mut machines = cloud.list(&filter, self.clock.wall_ms()).machines;
        // Omit machines in an unknown state, as the HTTP provider does.
        machines.retain(|machine| !cloud.lists_oddly(&machine.id));
        Ok(machines)
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        _session: u64,
    ) -> Result<Termination, ProviderError> {
        let ended = self.open()?.terminate(provider_ref, self.clock.wall_ms());
        self.host.power_off(provider_ref);
        Ok(match ended {
            Terminated::Now(_) => Termination::Accepted,
            Terminated::Before(machine) if machine.state == MachineState::Terminated => {
                Termination::Gone
            }
            Terminated::Before(_) => Termination::Accepted,
            Terminated::Unknown => Termination::NeverExisted,
        })
    }

    async fn restart(&self, provider_ref: &str, _: u64) -> Result<Restart, ProviderError> {
        let machine = self.open()?.get(provider_ref, self.clock.wall_ms());
        let Some(machine) = machine.filter(|machine| machine.state.is_live()) else {
            return Ok(Restart::NeverExisted);
        };
        self.host.power_on(machine, Duration::ZERO);
        Ok(Restart::Begun)
    }

    async fn repair_host(
        &self,
        provider_ref: &str,
        _: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        self.restart(provider_ref, session).await
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        Ok(self.open()?.types())
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{FakeClock, SystemSpawner};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::{OrderSpec, fake::AgentHandle};

    #[derive(Default)]
    struct Recorder(Mutex<Vec<(String, MachineState, CancellationToken)>>);

    impl AgentLauncher for Recorder {
        fn boot(&self, machine: &Machine) -> AgentHandle {
            let stop = CancellationToken::new();
            let entry = (machine.id.clone(), machine.state, stop.clone());
            self.0.lock().push(entry);
            AgentHandle::new(stop)
        }
    }

    fn order(id: &str) -> Order {
        let spec =
            OrderSpec { name: id.into(), instance_type: "h100-8x".into(), ..OrderSpec::default() };
        Order::new(id, &spec)
    }

    #[tokio::test(flavor = "current_thread")]
    async fn simulated_agents_start_and_stop_with_their_machines() {
        let time = FakeClock::new(1_000_000);
        let booted = Arc::new(Recorder::default());
        let provider = FakeProvider::new(
            CloudOptions::default(),
            Clock::fake(Arc::clone(&time)),
            SystemSpawner::current(),
            Arc::clone(&booted) as Arc<dyn AgentLauncher>,
        );
        let kept = provider.order(&order("a"), 7).await.unwrap();
        let terminated = provider.order(&order("b"), 7).await.unwrap();
        assert_eq!(provider.order(&order("a"), 8).await.unwrap(), kept);
        assert_eq!(kept.state, MachineState::Provisioning);
        time.advance(Duration::from_millis(1_999)).await;
        assert_eq!(booted.0.lock().len(), 0);
        let ended = provider.terminate(&terminated.id, 7).await.unwrap();
        assert_eq!(ended, Termination::Accepted);
        time.advance(Duration::from_millis(1)).await;
        {
            let booted = booted.0.lock();
            let (id, state, stop) = &booted[0];
            assert_eq!((booted.len(), id, *state), (1, &kept.id, MachineState::Running));
            assert!(!stop.is_cancelled());
        }
        time.advance(Duration::from_secs(1)).await;
        let ended = provider.terminate(&terminated.id, 7).await.unwrap();
        assert_eq!(ended, Termination::Gone);
        assert_eq!(provider.terminate("m-0", 7).await.unwrap(), Termination::NeverExisted);
        drop(provider);
        assert!(booted.0.lock()[0].2.is_cancelled());
    }
}
