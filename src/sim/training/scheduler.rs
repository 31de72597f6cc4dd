//! The jobs' scheduler as Navarch sees it. The real controllers poll it, cordon its nodes and ask
//! for evictions, so a job waits for as long as it would in production.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::fleet::{FleetSpec, NotifierSpec, SlurmSpec};
use navarch_scheduler::{
    Eviction, Scheduler, SchedulerError, SchedulerNode, Snapshot, Spared, Work,
};

use crate::world::agents::Agents;

/// A job's number, and how often the job has been stopped.
pub(super) type JobRun = (usize, u32);

/// A scheduler that lists every booted machine of one pool. Each job holds whole machines.
pub(crate) struct JobScheduler {
    pool: String,
    agents: Arc<Agents>,
    state: Mutex<State>,
}

/// The scheduler's records, each by node ID.
#[derive(Default)]
struct State {
    cordons: BTreeMap<String, String>,
    jobs: BTreeMap<String, JobRun>,
    evicted: BTreeSet<String>,
}

impl JobScheduler {
    pub(crate) fn new(pool: &str, agents: Arc<Agents>) -> Arc<Self> {
        Arc::new(Self { pool: pool.to_owned(), agents, state: Mutex::default() })
    }

    /// Makes this scheduler the workload system of its pool.
    pub(crate) fn configure(&self, fleet: &mut FleetSpec) {
        for pool in fleet.pools.iter_mut().filter(|pool| pool.name == self.pool) {
            let url = "https://scheduler.invalid".to_owned();
            let slurm = Some(SlurmSpec { url, ..SlurmSpec::default() });
            pool.notifier =
                Some(NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() });
        }
    }

    pub(super) fn set_jobs(&self, jobs: BTreeMap<String, JobRun>) {
        self.lock().jobs = jobs;
    }

    pub(super) fn has_job(&self, node: &str) -> bool {
        self.lock().jobs.contains_key(node)
    }

    /// Returns the nodes whose job Navarch has evicted since the last call.
    pub(super) fn take_evicted(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.lock().evicted)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[async_trait]
impl Scheduler for JobScheduler {
    fn name(&self) -> &'static str {
        "the simulated scheduler"
    }

    async fn snapshot(&self) -> Result<Snapshot, SchedulerError> {
        let state = self.lock();
        let nodes = self.agents.map_machines(&self.pool, |machine, is_responding| {
            let work = state.jobs.get(&machine.id).map(|(job, stops)| Work {
                id: format!("job {}", job + 1),
                attempt: stops.to_string(),
                gpus: machine.gpu_count,
                ..Work::default()
            });
            SchedulerNode {
                name: machine.id.clone(),
                machine_ids: vec![machine.id.clone()],
                is_there: true,
                is_responding,
                cordoned_by_us: state.cordons.get(&machine.id).cloned(),
                gpus: Some(machine.gpu_count),
                work: Vec::from_iter(work),
                ..SchedulerNode::default()
            }
        });
        Ok(Snapshot { nodes, ..Snapshot::default() })
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.lock().cordons.insert(node.to_owned(), reason.to_owned());
        Ok(())
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        self.lock().cordons.remove(node);
        Ok(())
    }

    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        _: &Spared,
    ) -> Result<(), SchedulerError> {
        if eviction == Eviction::Everything {
            self.lock().evicted.insert(node.to_owned());
        }
        Ok(())
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        self.release(node).await
    }
}
