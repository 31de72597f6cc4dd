//! A fake scheduler whose nodes and jobs are set by the test.

use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use navarch_notify::NotificationTargets;
use navarch_proto::fleet::HandOver;
use navarch_scheduler::{
    EndedWork, Ending, Eviction, FinishedWork, KeptNodes, OutOfService, OwnerRequest, Requeue,
    Scheduler, SchedulerError, SchedulerNode, Snapshot, Spared, WaitingWork, Work,
};

use crate::notify::notifiers::Notifiers;

#[derive(Default)]
pub(crate) struct ScriptedScheduler {
    script: Mutex<Script>,
}

#[derive(Default)]
struct Script {
    snapshot: Snapshot,
    calls: Vec<String>,
    finished: Vec<FinishedWork>,
    is_silent: bool,
    is_read_only: bool,
    ends_single_jobs: bool,
    hides_work: bool,
}

impl ScriptedScheduler {
    /// Returns notifiers that use this scheduler regardless of the configuration.
    pub(crate) fn notifiers(self: &Arc<Self>) -> Notifiers {
        let scripted = Arc::clone(self);
        Notifiers::built_by(Box::new(|_| Ok(NotificationTargets::noop())))
            .with_schedulers(Box::new(move |_| Ok(Arc::clone(&scripted) as _)))
    }

    /// Adds a scheduler node `name` with the given machine ID.
    pub(crate) fn join(&self, name: &str, machine_id: &str) {
        self.script().snapshot.nodes.push(SchedulerNode {
            name: name.to_owned(),
            machine_ids: vec![machine_id.to_owned()],
            partitions: vec!["a".to_owned()],
            is_there: true,
            is_responding: true,
            is_dynamic: true,
            ..SchedulerNode::default()
        });
    }

    pub(crate) fn change(&self, name: &str, change: impl FnOnce(&mut SchedulerNode)) {
        let mut script = self.script();
        let node = script.snapshot.nodes.iter_mut().find(|node| node.name == name);
        change(node.expect("a node of that name"));
    }

    pub(crate) fn leave(&self, name: &str) {
        self.script().snapshot.nodes.retain(|known| known.name != name);
    }

    /// Sets the jobs that run on node `name`.
    pub(crate) fn run(&self, name: &str, jobs: &[&str]) {
        let work = |id: &&str| Work { id: (*id).to_owned(), ..Work::default() };
        self.change(name, |node| node.work = jobs.iter().map(work).collect());
    }

    /// Sets the queue to `count` pending jobs that each need one machine.
    pub(crate) fn wait(&self, count: u32) {
        let (id, partitions) = ("job 9".to_owned(), vec!["a".to_owned()]);
        let (reason, is_exclusive) = ("Resources".to_owned(), true);
        let work = WaitingWork {
            id,
            partitions,
            count,
            nodes: 1,
            is_exclusive,
            reason,
            ..WaitingWork::default()
        };
        self.script().snapshot.waiting = Vec::from_iter((count > 0).then_some(work));
    }

    /// Sets the queue to one pending job for each of these node counts.
    pub(crate) fn wait_for_nodes(&self, sizes: &[u32]) {
        self.wait(1);
        let waiting = &mut self.script().snapshot.waiting;
        let job = |(nodes, number): (&u32, u32)| WaitingWork {
            id: format!("job {number}"),
            nodes: *nodes,
            ..waiting[0].clone()
        };
        *waiting = sizes.iter().zip(1..).map(job).collect();
    }

    /// Changes what the next snapshots show.
    pub(crate) fn edit(&self, change: impl FnOnce(&mut Snapshot)) {
        change(&mut self.script().snapshot);
    }

    /// Lets the only job of a node end in the state that Slurm calls `state`.
    pub(crate) fn end_job(&self, node: &str, state: &str, ended_ms: u64) {
        let mut work = Work::default();
        self.change(node, |node| work = node.work.remove(0));
        let (nodes, has_failed) = (vec![node.to_owned()], state == "FAILED");
        let ended = EndedWork { work, nodes, ended_ms, state: state.to_owned(), has_failed };
        self.script().snapshot.ended.push(ended);
    }

    pub(crate) fn finish(&self, work: FinishedWork) {
        self.script().finished.push(work);
    }

    /// Makes snapshots fail, while the nodes can still be read and changed.
    pub(crate) fn hide_work(&self) {
        self.script().hides_work = true;
    }

    pub(crate) fn silence(&self, is_silent: bool) {
        self.script().is_silent = is_silent;
    }

    /// Returns and clears the recorded calls, which do not include polls.
    pub(crate) fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.script().calls)
    }

    pub(crate) fn refuse_writes(&self, is_read_only: bool) {
        self.script().is_read_only = is_read_only;
    }

    /// Makes the scheduler end jobs one by one, as Kubernetes does. They then leave at once.
    pub(crate) fn end_single_jobs(&self) {
        self.script().ends_single_jobs = true;
    }

    fn remove_jobs(
        &self,
        node: &str,
        leaves: impl Fn(&Work) -> bool,
    ) -> Result<(), SchedulerError> {
        if self.script().is_read_only {
            return Err(silent());
        }
        let mut left = Vec::new();
        self.change(node, |node| left = node.work.extract_if(.., |job| leaves(job)).collect());
        left.iter().try_for_each(|job| self.call(format!("evict {}", job.id)))
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap()
    }

    fn call(&self, call: String) -> Result<(), SchedulerError> {
        let mut script = self.script();
        script.calls.push(call);
        if script.is_silent || script.is_read_only { Err(silent()) } else { Ok(()) }
    }
}

fn silent() -> SchedulerError {
    SchedulerError::Failed("slurmctld does not answer".to_owned())
}

#[async_trait]
impl Scheduler for ScriptedScheduler {
    fn name(&self) -> &'static str {
        "Slurm"
    }

    async fn snapshot(&self) -> Result<Snapshot, SchedulerError> {
        let script = self.script();
        if script.is_silent || script.hides_work {
            Err(silent())
        } else {
            Ok(script.snapshot.clone())
        }
    }

    async fn nodes_only(&self) -> Result<Vec<SchedulerNode>, SchedulerError> {
        let script = self.script();
        if script.is_silent { Err(silent()) } else { Ok(script.snapshot.nodes.clone()) }
    }

    async fn finished_work(&self, _: u64) -> Result<Vec<FinishedWork>, SchedulerError> {
        Ok(self.script().finished.clone())
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.call(format!("hold {node}: {reason}"))?;
        self.change(node, |node| node.cordoned_by_us = Some(reason.to_owned()));
        Ok(())
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        self.call(format!("release {node}"))?;
        self.change(node, |node| node.cordoned_by_us = None);
        Ok(())
    }

    async fn take_over_cordon(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.call(format!("take over {node}"))?;
        self.change(node, |node| {
            (node.cordoned_by_us, node.cordoned_by_others) = (Some(reason.to_owned()), None);
            (node.is_cordoned_automatically, node.liftable, node.not_ready) = (false, None, None);
        });
        Ok(())
    }

    async fn pause_gpu_clients(&self, node: &str, tag: Option<&str>) -> Result<(), SchedulerError> {
        self.change(node, |node| {
            node.gpu_clients.paused_by = tag.map(str::to_owned);
            node.gpu_clients.are_enabled = tag.is_none();
        });
        Ok(())
    }

    async fn restart_device_plugin(&self, pod: &Work) -> Result<(), SchedulerError> {
        self.call(format!("restart {}", pod.id))
    }

    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        spared: &Spared,
    ) -> Result<(), SchedulerError> {
        let leaves = |job: &Work| {
            (job.is_movable || eviction == Eviction::Everything) && !spared.jobs.contains(&job.id)
        };
        match eviction {
            _ if self.ends_single_jobs() => self.remove_jobs(node, leaves),
            Eviction::Graceful => Ok(()),
            Eviction::Everything => self.call(format!("evict {node}")),
        }
    }

    fn ends_single_jobs(&self) -> bool {
        self.script().ends_single_jobs
    }

    async fn end(&self, node: &str, job: &Work, _: Ending) -> Result<(), SchedulerError> {
        match self.ends_single_jobs() {
            true => self.remove_jobs(node, |other| other.id == job.id),
            false => self.call(format!("evict {node}")),
        }
    }

    async fn requeue(&self, job: &Work) -> Result<Requeue, SchedulerError> {
        self.call(format!("requeue {}", job.id))?;
        self.edit(|snapshot| {
            snapshot.ended.retain(|one| one.work.id != job.id);
            snapshot.waiting.push(WaitingWork { id: job.id.clone(), ..WaitingWork::default() });
        });
        Ok(Requeue::Requested)
    }

    async fn keep_for_jobs(
        &self,
        wanted: &[KeptNodes],
        _: &[String],
    ) -> Result<(), SchedulerError> {
        wanted.iter().try_for_each(|one| {
            self.call(format!("keep {} for {}", one.nodes.join(","), one.job.id))
        })
    }

    async fn set_out_of_service(&self, node: &str, is_off: bool) -> Result<(), SchedulerError> {
        let mark = if is_off { OutOfService::ByUs } else { OutOfService::Unmarked };
        self.change(node, |node| {
            node.ownership.out_of_service = node.ownership.out_of_service.and(Some(mark))
        });
        self.call(format!("out of service {node}: {is_off}"))
    }

    async fn set_protection(&self, node: &str, protects: bool) -> Result<(), SchedulerError> {
        self.change(node, |node| node.ownership.is_protected_by_us = Some(protects));
        Ok(())
    }

    async fn hand_over(&self, target: &HandOver, _: &OwnerRequest) -> Result<(), SchedulerError> {
        self.call(format!("hand over {}", target.uid))
    }

    async fn signal(&self, job: &Work) -> Result<(), SchedulerError> {
        self.call(format!("signal {}", job.id))
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        self.call(format!("remove {node}"))?;
        self.script().snapshot.nodes.retain(|known| known.name != node);
        Ok(())
    }
}
