use std::{collections::BTreeMap, sync::Arc};

use navarch_fake_cloud::{
    Controls, FakeCloud, FakeCloudOptions, Watcher,
    agents::{AgentOptions, Loads, NodeFault, NodeFaults},
    audit_log::Change,
};
use navarch_host::{Mutex, TaskHandle};
use navarch_proto::fleet::ProviderSpec;
use tokio_util::sync::CancellationToken;

use super::options::LiveOptions;
use crate::{error::SimError, scenario::Scenario, world::cost_report::CostReport};

/// The fake clouds of a live run, one per provider in the scenario, with their simulated agents.
pub(super) struct Clouds {
    /// Fault injection handles by provider name.
    controls: BTreeMap<String, Controls>,
    /// Cloud URLs by provider name.
    urls: BTreeMap<String, String>,
    pub(super) bills: Arc<CostReport>,
    pub(super) loads: Arc<Loads>,
    ailments: Arc<NodeFaults>,
    /// The error of a cloud that stopped early, if any.
    failure: Arc<Mutex<Option<String>>>,
    tasks: Vec<TaskHandle>,
    stop: CancellationToken,
}

/// Records a fake cloud's launches and terminations in the cost report.
#[derive(Debug)]
struct CostRecorder {
    provider: String,
    bills: Arc<CostReport>,
}

impl Watcher for CostRecorder {
    fn changed(&self, change: &Change, at_ms: u64) {
        match change {
            Change::Bought { machine, .. } => {
                self.bills.record_launch(&self.provider, machine, at_ms)
            }
            Change::Ended { id, .. } => self.bills.ended(&self.provider, id, at_ms),
            Change::Delayed { .. } | Change::Dropped { .. } | Change::Agent { .. } => {}
        }
    }
}

impl Clouds {
    /// Starts the fake clouds, each on a separate port.
    pub(super) async fn start(
        scenario: &Scenario,
        options: &LiveOptions,
    ) -> Result<Self, SimError> {
        let mut clouds = Self {
            controls: BTreeMap::new(),
            urls: BTreeMap::new(),
            bills: Arc::default(),
            loads: Arc::default(),
            ailments: Arc::default(),
            failure: Arc::default(),
            tasks: Vec::new(),
            stop: CancellationToken::new(),
        };
        let configurations = scenario.configurations();
        let specs = configurations.iter().flat_map(|config| &config.fleet.providers);
        for spec in specs {
            if !clouds.controls.contains_key(&spec.name)
                && let Err(error) = clouds.start_one(spec, scenario, options).await
            {
                clouds.stop().await;
                return Err(error);
            }
        }
        Ok(clouds)
    }

    async fn start_one(
        &mut self,
        spec: &ProviderSpec,
        scenario: &Scenario,
        options: &LiveOptions,
    ) -> Result<(), SimError> {
        let plan = scenario.clouds.get(&spec.name).cloned().unwrap_or_default();
        let agents = AgentOptions {
            token: options.agent_token.clone(),
            ca_file: options.client.ca_file.clone(),
            insecure: options.client.insecure,
            provider: plan.agents_name.clone().unwrap_or_else(|| spec.name.clone()),
            loads: Arc::clone(&self.loads),
            ailments: Arc::clone(&self.ailments),
            ..AgentOptions::new(options.replicas.clone())
        };
        let recorder = CostRecorder { provider: spec.name.clone(), bills: Arc::clone(&self.bills) };
        let ledger = options.directory.join(format!("cloud-{}.jsonl", spec.name));
        let cloud = FakeCloudOptions {
            cloud: plan.options(spec.gpu_count),
            agents: Some(agents),
            watcher: Some(Arc::new(recorder)),
            ..FakeCloudOptions::new(authority(&options.cloud_host, 0), ledger)
        };
        let (clock, spawner) = (options.client.clock.clone(), Arc::clone(&options.client.spawner));
        let cloud = FakeCloud::start(cloud, clock, Arc::clone(&spawner)).await?;
        let url = format!("http://{}", authority(&options.cloud_host, cloud.address().port()));
        self.urls.insert(spec.name.clone(), url);
        self.controls.insert(spec.name.clone(), cloud.controls());
        let (stop, failure) = (self.stop.clone(), Arc::clone(&self.failure));
        let task = async move {
            if let Err(error) = cloud.run(stop).await {
                *failure.lock() = Some(error.to_string());
            }
        };
        self.tasks.push(spawner.spawn("fake cloud", task));
        Ok(())
    }

    /// Returns the cloud URLs by provider name.
    pub(super) fn urls(&self) -> &BTreeMap<String, String> {
        &self.urls
    }

    /// Returns the fault injection handle for a provider's cloud.
    pub(super) fn of(&self, provider: &str) -> Option<&Controls> {
        self.controls.get(provider)
    }

    /// Returns whether the node's agent is running without faults, or `None` if the machine does
    /// not exist.
    pub(super) fn is_fault_free(&self, provider: &str, node_id: &str) -> Option<bool> {
        let on = self.of(provider)?.is_on(node_id)?;
        Some(on && self.ailments.of(node_id).is_none())
    }

    /// Sets the health fault that a node's agent reports.
    pub(super) fn set_node_fault(&self, node_id: &str, fault: NodeFault) {
        self.ailments.set(node_id, fault);
    }

    /// Returns an error if a cloud stopped early.
    pub(super) fn check(&self) -> Result<(), SimError> {
        let failure = self.failure.lock();
        failure.clone().map_or(Ok(()), |reason| Err(SimError::CloudEnded(reason)))
    }

    /// Stops the clouds and waits for their audit logs to close.
    pub(super) async fn stop(self) {
        self.stop.cancel();
        for task in self.tasks {
            task.join().await;
        }
    }
}

/// Formats `host:port`, with brackets around an IPv6 address.
fn authority(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}
