//! The Slurm scheduler integration, which uses the REST API (`slurmrestd`).
//!
//! | module | purpose |
//! |---|---|
//! | `api` | requests, API versions and errors |
//! | `options`, `credential` | the address of slurmrestd, and authentication to it |
//! | `finished` | the results of jobs that have ended |
//! | `host_list` | expansion of host lists like `gpu[01-16]` |
//! | `job` | running and pending jobs |
//! | `kept_nodes` | keeps nodes for a job that has lost one, and shortens its wait after the requeue |
//! | `requeue`, `dependents` | requeues a job that has crashed, and keeps the jobs that wait for it waiting |
//! | `limits` | partition limits, reservations and licenses |
//! | `limit_reader` | when limits are read, and what happens if they cannot be |
//! | `qos` | QOS limits |
//! | `resources` | the notations for generic resources, features and licenses |
//! | `node` | a node's machine IDs and drain state |
//! | `resumptions` | the time that a resumed node has to respond |
//!
//! Navarch cordons a node by draining it with a reason that starts with [`OWN_REASON`]. Slurm keeps
//! the reason after a node resumes, so the node's state is authoritative, and
//! [`Scheduler::release`] overwrites the reason.

use navarch_util::one_line;

mod api;
mod credential;
mod dependents;
mod finished;
#[cfg(test)]
mod fuzz_test;
#[doc(hidden)]
pub mod host_list;
mod job;
#[cfg(test)]
mod job_test;
#[cfg(test)]
mod join_test;
mod kept_nodes;
mod limit_reader;
mod limits;
mod node;
mod options;
mod qos;
#[cfg(test)]
mod qos_test;
mod requeue;
mod resources;
mod resumptions;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use async_trait::async_trait;
use navarch_host::{Clock, Mutex};
use reqwest::Method;
use serde_json::json;

use self::{
    api::{Api, BUSY, NO_SUCH_NODE, NO_SUCH_TRANSITION, NOT_DRAINED},
    dependents::Dependents,
    finished::Finished,
    job::{Job, Placement},
    kept_nodes::Keeper,
    limit_reader::LimitReader,
    limits::Limits,
    node::{Node, RELEASED},
    resources::GPU,
    resumptions::Resumptions,
};
pub use self::{credential::SlurmCredential, options::SlurmOptions};
use crate::{
    Eviction, FinishedWork, GpuSet, KeptNodes, OWN_REASON, Requeue, Scheduler, SchedulerError,
    SchedulerNode, Snapshot, Spared, Work,
};

/// Navarch adds nothing to a job's comment beyond this length, because a job can span many nodes.
const MAX_COMMENT_BYTES: usize = 1_000;

/// A scheduler client for a Slurm cluster.
pub struct Slurm {
    api: Api,
    /// The IDs of the jobs that were waiting for machines in the last snapshot. See [`Job::waits`].
    waited: Mutex<HashSet<u64>>,
    finished: Mutex<Finished>,
    resumptions: Mutex<Resumptions>,
    keeper: Mutex<Keeper>,
    dependents: Mutex<Dependents>,
    clock: Clock,
    limits: LimitReader,
    health_check_prefixes: Vec<String>,
}

impl Slurm {
    /// Creates a client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the options are invalid.
    pub fn new(options: SlurmOptions) -> Result<Self, SchedulerError> {
        let clock = options.clock.clone();
        Ok(Self {
            health_check_prefixes: options.health_check_prefixes.clone(),
            api: Api::new(options)?,
            waited: Mutex::default(),
            finished: Mutex::default(),
            resumptions: Mutex::default(),
            keeper: Mutex::default(),
            dependents: Mutex::default(),
            clock,
            limits: LimitReader::default(),
        })
    }

    async fn list_nodes(&self) -> Result<Vec<Node>, SchedulerError> {
        let mut nodes: Vec<Node> = self.api.list("nodes").await?;
        nodes.iter_mut().for_each(Node::forget_keeping);
        Ok(nodes)
    }

    async fn job(&self, number: &str) -> Result<Option<Job>, SchedulerError> {
        let found: Vec<Job> = self.api.find(&["job", number]).await?;
        Ok(found.into_iter().find(|one| one.job_id.to_string() == number))
    }

    /// Sets a node down, which ends its jobs.
    async fn set_down(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.finished.lock().record_set_down(node, self.clock.wall_ms());
        self.change(node, "DOWN", reason).await
    }

    async fn node(&self, name: &str) -> Result<Option<Node>, SchedulerError> {
        let nodes = self.api.find(&["node", name]).await?;
        let mut node = nodes.into_iter().find(|node: &Node| node.name == name);
        node.iter_mut().for_each(Node::forget_keeping);
        Ok(node)
    }

    /// Sets a node's state and reason. A node that is missing or already resumed is not an error.
    async fn change(&self, node: &str, state: &str, reason: &str) -> Result<(), SchedulerError> {
        let body = json!({ "state": [state], "reason": reason });
        let done = [NO_SUCH_NODE, NOT_DRAINED, NO_SUCH_TRANSITION];
        self.api.change(Method::POST, node, Some(&body), &done).await.map(drop)
    }

    /// Drains a node, and cancels the timer of an earlier drain, which Slurm would keep. Source:
    /// `update_node` in `node_mgr.c` of slurmctld.
    async fn drain(&self, node: &Node, reason: &str) -> Result<(), SchedulerError> {
        let mut body = json!({ "state": ["DRAIN"], "reason": reason });
        if node.resumes_at().is_some() {
            body["resume_after"] = json!({ "set": false, "infinite": true, "number": 0 });
        }
        let done = [NO_SUCH_NODE, NOT_DRAINED, NO_SUCH_TRANSITION];
        self.api.change(Method::POST, &node.name, Some(&body), &done).await.map(drop)
    }

    /// Adds each job to its nodes or to the pending work, and records which jobs wait for machines.
    fn add_jobs(
        &self,
        jobs: &[Job],
        limits: &Limits,
        snapshot: &mut Snapshot,
    ) -> Result<(), SchedulerError> {
        let names = snapshot.nodes.iter().enumerate();
        let names: HashMap<_, _> = names.map(|(at, node)| (node.name.clone(), at)).collect();
        let running = job::running_tasks(jobs);
        let mut waited = self.waited.lock();
        let mut waiting = HashSet::new();
        for job in jobs {
            match job.placement() {
                Placement::Ended => {}
                Placement::On(list) => {
                    let names_of_job = host_list::expand(list).map_err(|why| {
                        SchedulerError::Failed(format!(
                            "cannot parse the node list of {} ({list:?}): {why}",
                            job.name()
                        ))
                    })?;
                    let gpus = job.total_gpus();
                    // A node that joined after the nodes were listed is skipped here, and appears
                    // in the next snapshot.
                    for (position, name) in names_of_job.iter().enumerate() {
                        if let Some(at) = names.get(name.as_str()) {
                            snapshot.nodes[*at].work.push(job.work(position, gpus));
                        }
                    }
                }
                Placement::Waits => {
                    let mut work = job.waits(&running, waited.contains(&job.job_id));
                    limits.apply(job, &mut work);
                    if work.not_for_machines.is_none() {
                        waiting.insert(job.job_id);
                    }
                    snapshot.waiting.push(work);
                }
            }
        }
        *waited = waiting;
        job::join_components(&mut snapshot.waiting);
        Ok(())
    }
}

/// Returns the drain reason that marks a node as Navarch's. People read it in a terminal.
fn own_reason(reason: &str) -> String {
    format!("{OWN_REASON}{}", one_line(reason))
}

#[async_trait]
impl Scheduler for Slurm {
    fn name(&self) -> &'static str {
        "Slurm"
    }

    async fn snapshot(&self) -> Result<Snapshot, SchedulerError> {
        let mut nodes = self.list_nodes().await?;
        let now_ms = self.clock.wall_ms();
        self.resumptions.lock().correct(&mut nodes, now_ms);
        let jobs: Vec<Job> = self.api.list("jobs").await?;
        let jobs: Arc<[Job]> = jobs.into();
        self.keeper.lock().observe(&nodes, &jobs, now_ms);
        self.dependents.lock().observe(&jobs);
        let uses: Vec<_> = nodes.iter().map(|node| (node.is_busy(), node.used_gpus())).collect();
        let nodes =
            nodes.into_iter().map(|node| node.describe(&self.health_check_prefixes)).collect();
        let (limits, warning) = self.limits.read(&self.api, &self.clock, &jobs).await;
        let ended = jobs.iter().filter_map(Job::ended).collect();
        let mut snapshot = Snapshot { nodes, ended, warning, ..Snapshot::default() };
        self.finished.lock().update(&jobs);
        self.add_jobs(&jobs, &limits, &mut snapshot)?;
        // Slurm may not be configured to track GPUs. A node without a GPU count is taken to have no
        // GPUs only if another node or a pending job has a GPU count.
        let counts_gpus = snapshot.nodes.iter().any(|node| node.gpus.is_some())
            || snapshot
                .waiting
                .iter()
                .any(|work| work.per_node.contains_key(GPU) || work.total.contains_key(GPU));
        for (node, (is_busy, used_gpus)) in snapshot.nodes.iter_mut().zip(uses) {
            // Slurm leaves `gres_detail` empty if it tracks only the number of GPUs, not their files.
            if let [only @ Work { gpus: 0, .. }] = &mut node.work[..] {
                only.gpus = used_gpus;
            }
            // Any job may use the GPUs that Slurm does not manage.
            if node.gpus.is_none() {
                node.work.iter_mut().for_each(|job| job.gpu_set = GpuSet::Unknown);
            }
            node.gpus = node.gpus.or(counts_gpus.then_some(0));
            if is_busy && node.work.is_empty() {
                // The node is busy but no job is listed for it. Either the job finished between the
                // node and job requests, or Slurm's `PrivateData` setting hides other users' jobs.
                node.work
                    .push(Work { id: "a job that Slurm does not list".into(), ..Work::default() });
            }
        }
        Ok(snapshot)
    }

    async fn nodes_only(&self) -> Result<Vec<SchedulerNode>, SchedulerError> {
        let nodes = self.list_nodes().await?.into_iter();
        Ok(nodes.map(|node| node.describe(&self.health_check_prefixes)).collect())
    }

    async fn finished_work(&self, after_ms: u64) -> Result<Vec<FinishedWork>, SchedulerError> {
        Ok(self.finished.lock().after(after_ms))
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        let reason = own_reason(reason);
        match self.node(node).await? {
            Some(current)
                if current.is_held() && (!current.is_ours() || current.reason == reason) =>
            {
                Ok(())
            }
            Some(current) => self.drain(&current, &reason).await,
            None => Ok(()),
        }
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        match self.node(node).await? {
            Some(current) if current.is_held() && current.is_ours() && !current.has_request() => {
                self.change(node, "RESUME", RELEASED).await
            }
            // Only the reason is set, so that a drain that has just begun is not ended.
            Some(current) if current.has_stale_reason() => {
                let (body, done) = (json!({ "reason": RELEASED }), [NO_SUCH_NODE]);
                self.api.change(Method::POST, node, Some(&body), &done).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    async fn take_over_cordon(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        match self.node(node).await? {
            Some(current) if current.liftable(&self.health_check_prefixes).is_some() => {
                self.change(node, "DRAIN", &own_reason(reason)).await
            }
            _ => Err(SchedulerError::Failed(
                "the node's drain has changed since the last poll, and was left as it is"
                    .to_owned(),
            )),
        }
    }

    /// Sets the node down at the drain deadline, because Slurm cannot move a running job. Slurm
    /// then requeues the jobs that allow it.
    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        _: &Spared,
    ) -> Result<(), SchedulerError> {
        if eviction == Eviction::Graceful {
            return Ok(());
        }
        match self.node(node).await? {
            // The node keeps its drain reason when it is set down, even if an operator wrote that
            // reason.
            Some(current) if current.is_held() && !current.is_down() => {
                self.set_down(node, &current.reason).await
            }
            _ => Ok(()),
        }
    }

    async fn requeue(&self, job: &Work) -> Result<Requeue, SchedulerError> {
        self.requeue_failed(job).await
    }

    /// Sets the node down, which requeues its jobs without a wait for `SlurmdTimeout`.
    async fn set_out_of_service(&self, node: &str, is_off: bool) -> Result<(), SchedulerError> {
        match self.node(node).await?.filter(|current| is_off && !current.is_down()) {
            Some(current) if current.is_held() => self.set_down(node, &current.reason).await,
            Some(_) => self.set_down(node, &own_reason("its machine is off")).await,
            None => Ok(()),
        }
    }

    async fn keep_for_jobs(
        &self,
        wanted: &[KeptNodes],
        kept: &[String],
    ) -> Result<(), SchedulerError> {
        self.keep(wanted, kept).await
    }

    async fn signal(&self, job: &Work) -> Result<(), SchedulerError> {
        match job.signal {
            Some(signal) => self.api.signal(&job.handle, signal).await,
            None => Ok(()),
        }
    }

    /// Appends to the job's `AdminComment`, which survives a requeue.
    async fn notify_owner(&self, job: &Work, _: &str, text: &str) -> Result<(), SchedulerError> {
        // An update rejects the suffix of an array task, and changes only the task with this number.
        // Source: `_job_post_update` in slurmrestd.
        let number = job.handle.split('_').next().unwrap_or_default();
        if number.is_empty() {
            return Ok(());
        }
        let Some(Job { admin_comment: old, .. }) = self.job(number).await? else { return Ok(()) };
        let text = one_line(text);
        if old.contains(&text) || old.len() > MAX_COMMENT_BYTES {
            return Ok(());
        }
        let separator = if old.is_empty() { "" } else { "; " };
        self.api
            .update_job(number, &json!({ "admin_comment": format!("{old}{separator}{text}") }))
            .await
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        // Only dynamic nodes are deleted. A node from the configuration file would reappear when
        // slurmctld restarts.
        let Some(current) = self.node(node).await?.filter(Node::is_dynamic) else { return Ok(()) };
        let known = [NO_SUCH_NODE, BUSY];
        if self.api.change(Method::DELETE, node, None, &known).await? != Some(BUSY) {
            return Ok(());
        }
        let why = match current.is_reserved() {
            // Slurm also reports a reserved node as busy. Source: `_delete_node` in `node_mgr.c` of
            // slurmctld.
            true => {
                "Slurm does not delete a node that is in a reservation; wait for the reservation \
                 to end, or remove the node from it with `scontrol update reservation`"
            }
            false => "the node's jobs are still terminating; the node will be removed afterwards",
        };
        // The machine is gone, so setting the node down terminates its jobs without waiting for
        // `SlurmdTimeout`.
        let reason = match current.is_held() {
            true => current.reason,
            false => format!("{OWN_REASON}its machine is gone"),
        };
        self.set_down(node, &reason).await?;
        Err(SchedulerError::Failed(why.to_owned()))
    }
}

#[cfg(test)]
pub(crate) fn describe_node(node: serde_json::Value) -> SchedulerNode {
    serde_json::from_value::<Node>(node).unwrap().describe(&[])
}
