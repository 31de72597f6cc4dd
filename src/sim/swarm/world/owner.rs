//! The owners of external pools. They launch and remove machines without Navarch, and act on the
//! machines that it hands over.

use navarch_fleet::{FleetState, POOL_LABEL, Step};
use navarch_scheduler::{NodeConditions, Ownership};

use super::{Act, Machine, World};
use crate::swarm::{
    scenario::Remedy,
    setup::{Mode, Owner, pool_name},
    time::MINUTE,
};

/// What a machine's owner and Navarch have exchanged about it.
#[derive(Clone, Default)]
pub(crate) struct Custody {
    /// The owner, if the machine is in an external pool.
    pub(crate) owner: Option<Owner>,
    /// When the owner terminates the machine.
    pub(crate) removal_at: Option<u64>,
    /// Whether a responding scheduler has listed the machine while it had a node.
    pub(crate) was_listed: bool,
    /// When the owner repairs the machine.
    pub(crate) repair_at: Option<u64>,
    /// When the last hand-over was requested.
    pub(crate) requested_at: u64,
    /// The key of the last hand-over.
    pub(crate) key: Option<String>,
    /// Whether the last hand-over makes the owner act a second time for one fault.
    pub(crate) is_repeated: bool,
    pub(crate) is_labeled: bool,
    pub(crate) is_protected: bool,
    pub(crate) conditions: NodeConditions,
    /// When Navarch last wrote to the workload system about the machine, and what it wrote.
    pub(crate) last_write: Option<(u64, &'static str)>,
}

impl Machine {
    pub(crate) fn is_external(&self) -> bool {
        self.custody.owner.is_some()
    }

    /// Returns whether the owner has yet to act on a hand-over.
    pub(crate) fn is_with_owner(&self) -> bool {
        let Custody { owner, key, repair_at, .. } = &self.custody;
        repair_at.is_some() || (*owner == Some(Owner::Karpenter) && key.is_some())
    }

    /// Removes the label of a hand-over. Its owner drops the request if the machine has booted since.
    pub(super) fn remove_label(&mut self) {
        if std::mem::take(&mut self.custody.is_labeled) && self.custody.requested_at < self.up_at {
            self.custody.repair_at = None;
        }
    }

    /// Returns whether the workload system has anything of Navarch's on the machine.
    pub(crate) fn is_marked(&self) -> bool {
        self.cordon.is_some()
            || self.custody.is_labeled
            || self.custody.is_protected
            || self.custody.conditions != NodeConditions::default()
    }

    pub(super) fn ownership(&self) -> Ownership {
        let custody = &self.custody;
        Ownership {
            uid: format!("uid-{}", self.id),
            is_being_removed: custody.removal_at.is_some(),
            is_deleted: custody.removal_at.is_some() && custody.owner == Some(Owner::Karpenter),
            is_protected_by_us: Some(custody.is_protected),
            hand_over_key: custody.key.clone().filter(|_| custody.is_labeled),
            conditions: Some(custody.conditions.clone()),
            ..Ownership::default()
        }
    }
}

impl World {
    /// Performs the owners' removals and repairs that are due, and refills their pools.
    pub(super) fn run_owners(&mut self) {
        let now = self.now;
        for machine in self.machines.iter_mut().filter(|one| one.is_external()) {
            if machine.custody.removal_at.is_some_and(|at| at <= now) {
                machine.terminate(now);
            }
            if machine.custody.repair_at.take_if(|at| *at <= now).is_some() {
                machine.defect = None;
                machine.generations = machine.generations.map(|generation| generation + 1);
                machine.reboot(now + 3 * MINUTE, Remedy::Replace);
            }
            machine.is_removed_from_scheduler |= machine.terminated_at.is_some();
            machine.custody.was_listed |= machine.has_node
                && !machine.is_removed_from_scheduler
                && self.scheduler_down_until <= now;
            // Below feature level 5, Navarch takes any reboot for a repair where it may not repair.
            let is_watched = !self.tracks_parts && self.setup.mode(machine.pool) != Mode::Repair;
            for fault in machine.faults.iter_mut().filter(|one| is_watched && one.xid().is_some()) {
                fault.is_overridden |= fault.reported_at.is_some_and(|at| at < machine.up_at);
            }
        }
        for pool in 0..self.pools.len() {
            let Some(external) = self.setup.pools[pool].external else { continue };
            if external.mode == Mode::Observe {
                self.pools[pool].observed_at = now;
            }
            for _ in self.members(pool).count()..self.pools[pool].owner_target {
                let label = (!external.selects).then(|| (POOL_LABEL.to_owned(), pool_name(pool)));
                let number = self.launch(pool, label.into_iter().collect());
                let machine = &mut self.machines[number];
                (machine.custody.owner, machine.cordon) = (Some(external.replace), None);
            }
        }
    }

    /// Returns the external pool that an event's target refers to.
    pub(crate) fn external_pool(&self, target: usize) -> Option<usize> {
        let count = self.pools.len();
        let mut pools = (0..count).map(|offset| (target % count + offset) % count);
        pools.find(|pool| self.setup.pools[*pool].external.is_some())
    }

    /// Changes the size of an external pool. Like real autoscalers, this prefers to remove empty
    /// nodes, such as one that Navarch has drained.
    pub(crate) fn scale_by_owner(&mut self, pool: usize, by: i32, announces: bool) {
        let (now, before) = (self.now, self.pools[pool].owner_target);
        let largest = self.setup.pools[pool].max_nodes as usize;
        let after = before.saturating_add_signed(by as isize).min(largest).max(1);
        // One node stays, because an empty listing proves no removal (docs/owners.md).
        let stays = |one: &&Machine| one.reachable_at > 0 && one.custody.removal_at.is_none();
        let listed = self.live().filter(stays).count();
        let is_removable = |one: &&mut Machine| {
            one.pool == pool
                && one.terminated_at.or(one.custody.removal_at).is_none()
                && one.first_registered_at.is_some_and(|at| at + 2 * MINUTE < now)
                && !one.custody.is_protected
        };
        let mut removed: Vec<_> = self.machines.iter_mut().filter(is_removable).collect();
        removed.sort_by_key(|one| (one.job.is_some(), one.cordon.is_none()));
        removed.truncate(before.saturating_sub(after).min(listed.saturating_sub(1)));
        self.pools[pool].owner_target = before.max(after) - removed.len();
        for machine in removed {
            machine.custody.removal_at = Some(if announces { now + MINUTE } else { now });
        }
        self.run_owners();
    }

    /// Accepts a request to replace a machine. Repeating one that is pending has no effect.
    pub(super) fn hand_over(&mut self, number: usize, key: &str) {
        let (now, machine) = (self.now, &mut self.machines[number]);
        let is_same = machine.custody.key.as_deref() == Some(key);
        if machine.terminated_at.is_some() || (is_same && machine.is_with_owner()) {
            return;
        }
        machine.custody.is_repeated = is_same || machine.is_with_owner();
        self.disrupt(number, Act::HandOver, now);
        let custody = &mut self.machines[number].custody;
        (custody.key, custody.requested_at) = (Some(key.to_owned()), now);
        custody.is_labeled = custody.owner == Some(Owner::Label);
        match custody.owner {
            Some(Owner::Karpenter) => custody.removal_at = Some(now + 2 * MINUTE),
            _ => custody.repair_at = Some(now + 15 * MINUTE),
        }
    }

    /// Lets operators repair the machines for which Navarch displays that it waits for them.
    pub(crate) fn read_manual_requests(&mut self, fleet: &FleetState) {
        let manual = self.live().filter(|one| one.custody.owner == Some(Owner::Manual));
        for number in manual.map(|one| one.number).collect::<Vec<_>>() {
            let machine = &mut self.machines[number];
            let node = fleet.node(&machine.id);
            if node.is_some_and(|node| node.is_unconfirmed()) {
                continue;
            }
            let operation = node.and_then(|node| node.operation());
            let waiting = operation.filter(|one| one.step() == Some(Step::AwaitOwner));
            let key = waiting.and_then(|one| Some(&one.hand_over.as_ref()?.key));
            if key != machine.custody.key.as_ref() {
                machine.custody.repair_at = None;
                if let Some(key) = key {
                    self.hand_over(number, key);
                }
            }
        }
    }
}
