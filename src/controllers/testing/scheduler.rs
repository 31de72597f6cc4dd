//! A scheduler whose nodes a test sets, and that does what it is asked.

use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use navarch_notify::Channels;
use navarch_scheduler::{
    Eviction, Scheduler, SchedulerError, SchedulerNode, Snapshot, WaitingWork, Work,
};

use crate::Notifiers;

#[derive(Default)]
pub(crate) struct ScriptedScheduler {
    script: Mutex<Script>,
}

#[derive(Default)]
struct Script {
    said: Snapshot,
    calls: Vec<String>,
    is_silent: bool,
}

impl ScriptedScheduler {
    /// Leads to this scheduler, whatever the configuration names.
    pub(crate) fn notifiers(self: &Arc<Self>) -> Notifiers {
        let own = Arc::clone(self);
        Notifiers::built_by(Box::new(|_| Ok(Channels::noop())))
            .with_schedulers(Box::new(move |_| Ok(Arc::clone(&own) as _)))
    }

    /// A machine joins, which has that id.
    pub(crate) fn join(&self, name: &str, machine_id: &str) {
        self.script().said.nodes.push(SchedulerNode {
            name: name.to_owned(),
            machine_ids: vec![machine_id.to_owned()],
            partitions: vec!["a".to_owned()],
            is_there: true,
            is_responding: true,
            is_dynamic: true,
            ..SchedulerNode::default()
        });
    }

    /// Changes what it says of a node.
    pub(crate) fn change(&self, name: &str, change: impl FnOnce(&mut SchedulerNode)) {
        let mut script = self.script();
        let node = script.said.nodes.iter_mut().find(|node| node.name == name);
        change(node.expect("a node of that name"));
    }

    /// Jobs run on a node from now on, and no others.
    pub(crate) fn run(&self, name: &str, jobs: &[&str]) {
        let work = |id: &&str| Work { id: (*id).to_owned(), ..Work::default() };
        self.change(name, |node| node.work = jobs.iter().map(work).collect());
    }

    /// So many jobs wait for a machine each.
    pub(crate) fn wait(&self, count: u32) {
        let partition = "a".to_owned();
        let work = WaitingWork { partition, count, nodes: 1, ..WaitingWork::default() };
        self.script().said.waiting = vec![work];
    }

    pub(crate) fn silence(&self, is_silent: bool) {
        self.script().is_silent = is_silent;
    }

    /// The calls since the last time, without the looks.
    pub(crate) fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.script().calls)
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap()
    }

    fn call(&self, call: String) -> Result<(), SchedulerError> {
        let mut script = self.script();
        script.calls.push(call);
        if script.is_silent { Err(silent()) } else { Ok(()) }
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

    async fn look(&self) -> Result<Snapshot, SchedulerError> {
        let script = self.script();
        if script.is_silent { Err(silent()) } else { Ok(script.said.clone()) }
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

    async fn evict(&self, node: &str, eviction: Eviction) -> Result<(), SchedulerError> {
        match eviction {
            Eviction::Graceful => Ok(()),
            Eviction::Everything => self.call(format!("evict {node}")),
        }
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        self.call(format!("remove {node}"))?;
        self.script().said.nodes.retain(|known| known.name != node);
        Ok(())
    }
}
