//! The simulated workload system, which Navarch reaches as a scheduler or through webhooks. A job
//! runs to its end unless it is evicted or its machine stops.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use navarch_notify::{DrainStatus, Notice, Notifier, NotifyError};
use navarch_proto::fleet::{HandOver, NodeShape};
use navarch_scheduler::{
    Ending, Eviction, GpuName, GpuSet, LiftableCordon, NodeEvent, Owner, OwnerRequest, Ownership,
    Requeue, Scheduler, SchedulerError, SchedulerNode, Snapshot, Spared, WaitingWork, Work,
};

use super::{Act, Job, Machine, SharedWorld, World, machine::GPUS, replicas::resources};
use crate::swarm::{
    scenario::Defect,
    setup::{Workloads, pool_name},
    time::MINUTE,
};

impl World {
    pub(crate) fn has_scheduler(&self) -> bool {
        self.setup.workloads == Workloads::Scheduler
    }

    /// Returns the defect that keeps the scheduler from using the machine, if it has one.
    pub(crate) fn join_defect(&self, machine: &Machine) -> Option<Defect> {
        let defect = machine.defect.filter(|_| self.setup.pools[machine.pool].has_queue());
        defect.filter(|defect| matches!(defect, Defect::NeverJoins | Defect::IsRejected))
    }

    fn waiting_work(&self, pool: usize) -> impl Iterator<Item = WaitingWork> {
        let jobs = move |id: String, count: u32, gpus: u64| WaitingWork {
            id,
            count,
            partitions: vec![pool_name(pool)],
            nodes: 1,
            per_node: [("gres/gpu".to_owned(), gpus)].into(),
            is_exclusive: true,
            ..WaitingWork::default()
        };
        let waiting = self.pools[pool].unplaceable.iter().enumerate();
        let waiting = waiting.filter(|(_, one)| one.until > self.now).map(move |(index, one)| {
            jobs(format!("job {pool}-{index}"), one.count, if one.is_evident { 64 } else { 1 })
        });
        let all = waiting.chain([jobs(format!("job {pool}"), self.pools[pool].queue, 1)]);
        all.chain(self.waiting_gangs(pool))
            .filter(move |work| work.count > 0 && self.setup.pools[pool].has_queue())
    }

    /// Records a write of Navarch about a machine, and applies it.
    fn write(&mut self, id: &str, what: &'static str, change: impl FnOnce(&mut Machine)) {
        let Some(number) = self.number_of(id) else { return };
        self.machines[number].custody.last_write = Some((self.now, what));
        change(&mut self.machines[number]);
    }

    fn set_cordon(&mut self, id: &str, reason: Option<&str>) {
        self.write(id, "a cordon or an uncordon", |machine| {
            machine.cordon = reason.map(str::to_owned);
            machine.custody.is_protected &= reason.is_some();
        });
    }

    /// Returns whether the scheduler has a node for the machine.
    pub(super) fn is_listed(&self, machine: &Machine) -> bool {
        machine.reachable_at > 0
            && !machine.is_removed_from_scheduler
            && self.join_defect(machine) != Some(Defect::NeverJoins)
    }

    pub(super) fn scheduler_node(&self, machine: &Machine) -> SchedulerNode {
        let is_held = machine.hold.is_some_and(|hold| hold.is_in_scheduler);
        let is_rejected = self.join_defect(machine) == Some(Defect::IsRejected);
        let rejection = is_rejected.then(|| "Low RealMemory".to_owned());
        let found = machine.site_drain.filter(|_| !is_held).map(|(since_ms, _)| LiftableCordon {
            is_from_check: true,
            names_cause: true,
            since_ms: Some(since_ms),
        });
        let rejection = rejection.or_else(|| found.map(|_| "NHC: bad disk".to_owned()));
        let is_starting = machine.first_registered_at.is_none_or(|at| self.now < at + MINUTE);
        let is_down = is_starting || !machine.is_reachable(self.now);
        let is_kubernetes = self.setup.is_kubernetes();
        let label = is_kubernetes.then(|| ("pool".to_owned(), pool_name(machine.pool)));
        let mut seen = SchedulerNode {
            not_ready: rejection.clone().or_else(|| is_down.then(|| "Not responding".to_owned())),
            is_cordoned_automatically: rejection.is_some() && !is_held,
            liftable: found.filter(|_| !is_down),
            name: machine.id.clone(),
            machine_ids: vec![machine.id.clone()],
            partitions: vec![pool_name(machine.pool)],
            labels: label.into_iter().collect(),
            ownership: if is_kubernetes { machine.ownership() } else { Ownership::default() },
            is_there: true,
            is_responding: machine.is_reachable(self.now),
            is_dynamic: true,
            cordoned_by_us: machine.cordon.clone(),
            cordoned_by_others: is_held.then(|| "maintenance".to_owned()).or(rejection),
            gpus: Some(GPUS),
            work: machine
                .all_jobs()
                .filter(|job| job.listed_at <= self.now)
                .map(|job| machine.work(job))
                .collect(),
            ..SchedulerNode::default()
        };
        if self.setup.serves_models {
            seen.shape = Some(NodeShape { resources: resources(GPUS, 2), ..NodeShape::default() });
            seen.used = resources(seen.used_gpus(), seen.work.len());
        }
        seen
    }
}

impl Machine {
    pub(super) fn work(&self, job: Job) -> Work {
        let held = (0..GPUS).zip(job.gpus).filter(|(_, is_held)| *is_held);
        let names: Vec<_> = held.map(|(index, _)| GpuName::Id(self.gpu_uuid(index))).collect();
        let gpus = u32::try_from(names.len()).unwrap_or(0);
        let successor = || {
            Arc::new(WaitingWork {
                count: 1,
                per_node: resources(gpus, 1),
                ..WaitingWork::default()
            })
        };
        Work {
            id: format!("job {}_{}", self.number, job.number),
            cgroup: job.number.to_string(),
            attempt: "0".to_owned(),
            started_ms: job.since,
            can_restart: !job.number.is_multiple_of(5),
            gpus,
            is_movable: job.is_replica,
            owner: job
                .is_replica
                .then(|| Owner { kind: "ReplicaSet".to_owned(), ..Owner::default() }),
            successor: job.is_replica.then(successor),
            gpu_set: if job.is_mapped { GpuSet::These(names) } else { GpuSet::Unknown },
            ..Work::default()
        }
    }
}

impl SharedWorld {
    /// Evicts the jobs of a node whose IDs `leaves` accepts.
    fn evict_some(&self, node: &str, leaves: impl Fn(&str) -> bool) -> Result<(), SchedulerError> {
        self.call_scheduler(|world| {
            world.write(node, "an eviction", |_| ());
            let Some(number) = world.number_of(node) else { return };
            let (machine, now) = (world.machines[number].clone(), world.now);
            let ends = |job: &Job| job.listed_at <= now && leaves(&machine.work(*job).id);
            if machine.all_jobs().any(|job| ends(&job)) {
                world.disrupt_some(number, Act::Evict, now, ends);
            }
        })
    }

    fn call_scheduler<T>(&self, call: impl FnOnce(&mut World) -> T) -> Result<T, SchedulerError> {
        let mut world = self.lock();
        if world.scheduler_down_until > world.now {
            return Err(SchedulerError::Failed("the scheduler does not respond".to_owned()));
        }
        Ok(call(&mut world))
    }

    fn write(
        &self,
        node: &str,
        what: &'static str,
        change: impl FnOnce(&mut Machine),
    ) -> Result<(), SchedulerError> {
        self.call_scheduler(|world| world.write(node, what, change))
    }
}

#[async_trait]
impl Scheduler for SharedWorld {
    fn name(&self) -> &'static str {
        "the scheduler"
    }

    async fn snapshot(&self) -> Result<Snapshot, SchedulerError> {
        self.call_scheduler(|world| {
            let listed = world.machines.iter().filter(|one| world.is_listed(one));
            let nodes = listed.map(|one| world.scheduler_node(one)).collect();
            let waiting = (0..world.pools.len()).flat_map(|pool| world.waiting_work(pool));
            let ended = world.ended.iter().map(|one| one.listing(world)).collect();
            Snapshot { nodes, waiting: waiting.collect(), ended, ..Snapshot::default() }
        })
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.call_scheduler(|world| world.set_cordon(node, Some(reason)))
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        self.call_scheduler(|world| world.set_cordon(node, None))
    }

    async fn take_over_cordon(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.write(node, "a cordon or an uncordon", |one| {
            one.has_lost_site_drain |= one.site_drain.is_some() && one.request.is_none();
            (one.site_drain, one.cordon) = (None, Some(reason.to_owned()));
        })
    }

    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        spared: &Spared,
    ) -> Result<(), SchedulerError> {
        let can_spare = self.ends_single_jobs();
        self.call_scheduler(|world| {
            let number = world.number_of(node).filter(|_| eviction == Eviction::Graceful);
            number.into_iter().for_each(|number| world.move_replicas(number, spared));
        })?;
        self.evict_some(node, |id| {
            eviction == Eviction::Everything && !(can_spare && spared.jobs.contains(id))
        })
    }

    async fn requeue(&self, job: &Work) -> Result<Requeue, SchedulerError> {
        self.call_scheduler(|world| world.requeue(job)).map(|()| Requeue::Requested)
    }

    fn ends_single_jobs(&self) -> bool {
        self.lock().setup.ends_single_jobs()
    }

    async fn end(&self, node: &str, job: &Work, _: Ending) -> Result<(), SchedulerError> {
        let can_spare = self.ends_single_jobs();
        self.evict_some(node, |id| id == job.id || !can_spare)
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        self.write(node, "a removal", |one| one.is_removed_from_scheduler = true)
    }

    async fn hold_protected(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.hold(node, reason).await?;
        self.set_protection(node, true).await
    }

    async fn set_protection(&self, node: &str, protects: bool) -> Result<(), SchedulerError> {
        let protects = protects && self.lock().setup.is_kubernetes();
        self.write(node, "an annotation", |one| one.custody.is_protected = protects)
    }

    async fn hand_over(&self, target: &HandOver, _: &OwnerRequest) -> Result<(), SchedulerError> {
        // For every other machine, the request takes effect and its response is lost.
        let is_lost = self.call_scheduler(|world| {
            let Some(number) = world.number_of(&target.name) else { return false };
            world.hand_over(number, &target.key);
            number.is_multiple_of(2)
        })?;
        if is_lost {
            Err(SchedulerError::Failed("the request timed out".to_owned()))
        } else {
            Ok(())
        }
    }

    async fn end_hand_over(&self, node: &str) -> Result<(), SchedulerError> {
        self.write(node, "a label", Machine::remove_label)
    }

    async fn report_health(&self, node: &str, why: Option<&str>) -> Result<(), SchedulerError> {
        self.write(node, "a condition", |one| {
            one.custody.conditions.unhealthy = why.map(str::to_owned)
        })
    }

    async fn report_replacement(&self, node: &str, why: &str) -> Result<(), SchedulerError> {
        self.write(node, "a condition", |one| {
            why.clone_into(&mut one.custody.conditions.needs_replacement);
        })
    }

    async fn record_event(
        &self,
        node: &SchedulerNode,
        _: &NodeEvent,
    ) -> Result<(), SchedulerError> {
        self.write(&node.name, "an event", |_| ())
    }

    async fn notify_owner(&self, job: &Work, _: &str, _: &str) -> Result<(), SchedulerError> {
        let number = job.id.strip_prefix("job ").and_then(|id| id.split_once('_'));
        self.write(&format!("m-{}", number.unwrap_or_default().0), "a note on a job", |_| ())
    }

    async fn set_labels(
        &self,
        node: &str,
        _: &BTreeMap<String, String>,
    ) -> Result<(), SchedulerError> {
        self.write(node, "a label", |_| ())
    }
}

#[async_trait]
impl Notifier for SharedWorld {
    async fn cordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.lock().set_cordon(&notice.node_id, Some(&notice.reason));
        Ok(())
    }

    async fn uncordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.lock().set_cordon(&notice.node_id, None);
        Ok(())
    }

    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.cordon(notice).await
    }

    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        let world = self.lock();
        if world.setup.mute_webhook {
            return Ok(DrainStatus { drained: true, message: String::new() });
        }
        if world.webhook_down_until > world.now {
            return Err(NotifyError::Failed("the webhook does not respond".to_owned()));
        }
        let job =
            world.number_of(node_id).and_then(|one| world.machines[one].listed_job(world.now));
        Ok(DrainStatus { drained: job.is_none(), message: String::new() })
    }
}
