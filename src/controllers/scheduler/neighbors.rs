//! What other controllers are doing with a node.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Node, Operation};
use navarch_proto::fleet::MachineActivity;
use navarch_scheduler::{Meaning, SchedulerNode};
use navarch_store::liveness::Liveness;

use super::view::SchedulerView;

/// How long after the start of `slurmd` on a machine that has woken up its agent may still be silent.
const WAKE_MS: u64 = 300_000;

pub(super) fn is_asleep(seen: &SchedulerNode) -> bool {
    seen.mark.is_some_and(|mark| mark.meaning == Meaning::Asleep)
}

impl SchedulerView {
    /// Treats driver upgrades as maintenance. The GPU Operator also pauses the driver's clients
    /// after every boot, which must not cancel Navarch's own reboot or launch.
    pub(super) fn note_upgrades(&mut self, fleet: &FleetState) {
        for (id, index) in &self.indexes {
            let seen = &mut self.snapshot.nodes[*index];
            let Some(node) = seen.ownership.driver_upgrade.and_then(|_| fleet.node(id)) else {
                continue;
            };
            let is_booting = node.operation().is_some_and(Operation::has_acted)
                || (node.instance_id.is_some() && !node.has_joined_scheduler());
            if is_booting && seen.cordoned_by_others.is_none() {
                seen.ownership.driver_upgrade = None;
            } else {
                let reason = "the GPU Operator is upgrading the driver or reconfiguring the GPUs";
                seen.cordoned_by_others.iter_mut().for_each(|text| reason.clone_into(text));
                seen.maintenance = Some(reason.to_owned());
            }
        }
    }

    /// Notes the nodes that are asleep, or whose agent has yet to start after they have woken up.
    pub(super) fn note_sleep(&mut self, fleet: &FleetState, liveness: &Liveness) {
        let is_waking = |node: &Node, seen: &SchedulerNode| {
            let silent_from_ms = || {
                liveness
                    .last_seen_ms(fleet, node.number)
                    .saturating_add(fleet.settings().heartbeat_timeout_ms / 2)
            };
            node.activity() == MachineActivity::Asleep
                && seen.joined_ms.is_some_and(|ms| self.at_ms < ms.saturating_add(WAKE_MS))
                && silent_from_ms() < self.at_ms
        };
        let asleep =
            self.matched(fleet).filter(|(node, seen)| is_asleep(seen) || is_waking(node, seen));
        self.asleep = asleep.map(|(node, _)| node.id.to_string()).collect();
    }

    /// Notes each node with a taint that no job tolerates, and that most other nodes of its pool lack.
    pub(super) fn note_odd_taints(&mut self, fleet: &FleetState) {
        let listed = || {
            self.indexes
                .keys()
                .filter_map(|id| Some((id, fleet.node(id)?.pool.as_ref()?, self.node(id)?)))
        };
        let (mut sizes, mut counts) = (BTreeMap::<_, usize>::new(), BTreeMap::<_, usize>::new());
        for (_, pool, seen) in listed() {
            *sizes.entry(pool).or_default() += 1;
            seen.untolerated_taints
                .iter()
                .for_each(|key| *counts.entry((pool, key)).or_default() += 1);
        }
        let odd = listed().filter_map(|(id, pool, seen)| {
            let key = seen
                .untolerated_taints
                .iter()
                .find(|key| 2 * counts[&(pool, *key)] <= sizes[pool])?;
            Some((id.clone(), key.clone()))
        });
        self.odd_taints = odd.collect();
    }

    /// Returns what this poll shows about a node's machine.
    pub(super) fn activity(&self, fleet: &FleetState, id: &str) -> MachineActivity {
        let node = fleet.node(id);
        let is_external = |node: &Node| fleet.external_pool_of(node).is_some();
        match node.zip(self.node(id)) {
            None if self.unlisted.contains(id) => MachineActivity::Unlisted,
            Some((node, seen)) if seen.ownership.is_being_removed && node.instance_id.is_none() => {
                MachineActivity::Removing
            }
            Some(_) if self.asleep.contains(id) => MachineActivity::Asleep,
            Some((_, seen)) if seen.ownership.driver_upgrade.is_some() => {
                MachineActivity::UpgradingDriver
            }
            Some((node, seen)) if node.is_lost() && !seen.is_responding && is_external(node) => {
                MachineActivity::Down
            }
            _ => MachineActivity::Unspecified,
        }
    }
}
