use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{EventKind, FleetState};
use navarch_proto::api::FleetEvent;

use crate::verdicts::Verdict;

const EARLY: &str = "no spare node accepts jobs before its pool needs it";
const ABOVE: &str = "no pool with spare nodes grows above its maximum";
const TWICE: &str = "no spare node is activated twice";

/// Checks the invariants for spares in every run. It derives its counts from the event log, so that
/// it does not share a bug with the state machine.
#[derive(Default)]
pub(super) struct SpareInvariants {
    event_index: u64,
    reserved: u32,
    activated: u32,
    spares: BTreeSet<String>,
    /// IDs of the nodes that accept jobs.
    active: BTreeSet<String>,
    occupancy: BTreeMap<String, u32>,
    /// The first violation of each invariant.
    violations: BTreeMap<&'static str, String>,
}

impl SpareInvariants {
    /// Checks the spare node invariants against the events that were logged since the previous
    /// call.
    pub(super) fn check(&mut self, fleet: &FleetState) {
        for event in fleet.events_since(self.event_index, usize::MAX) {
            self.follow(fleet, event);
        }
        self.event_index = fleet.last_event_index();
        let pools = fleet.spec().map_or(&[][..], |spec| &spec.pools).iter();
        for spec in pools.filter(|spec| spec.spares > 0 || !spec.spares_from.is_empty()) {
            let now = fleet.pool_counts(&spec.name).occupancy();
            // A pool above `max_nodes` violates the invariant only if it grew, because a new
            // configuration may lower the maximum below the current size.
            let before = self.occupancy.insert(spec.name.clone(), now).unwrap_or(0);
            if now > spec.max_nodes.max(before) {
                self.violations
                    .entry(ABOVE)
                    .or_insert_with(|| format!("pool {} has {now} machines", spec.name));
            }
        }
    }

    fn follow(&mut self, fleet: &FleetState, event: &FleetEvent) {
        let Some(id) = event.subject.strip_prefix("node/") else { return };
        match event.changes.iter().find(|change| change.field == "status") {
            Some(status) if status.after == "active" => drop(self.active.insert(id.to_owned())),
            Some(_) => drop(self.active.remove(id)),
            None => {}
        }
        if event.kind == EventKind::SpareReserved.as_str() {
            self.reserved += 1;
            self.spares.insert(id.to_owned());
        } else if event.kind == EventKind::SpareActivated.as_str() {
            self.activated += 1;
            if !self.spares.remove(id) {
                self.violations
                    .entry(TWICE)
                    .or_insert_with(|| format!("spare node {id} was activated a second time"));
            }
            let Some(pool) =
                fleet.node(id).and_then(|node| fleet.pool(node.pool.as_ref()?.as_str()))
            else {
                return;
            };
            let active = fleet
                .nodes_in_pool(pool.name.as_str())
                .filter(|node| self.active.contains(node.id.as_str()))
                .count();
            if active > pool.target as usize {
                self.violations.entry(EARLY).or_insert_with(|| {
                    format!(
                        "with spare node {id} activated, {active} nodes accept jobs, which exceeds \
                         the pool's target size"
                    )
                });
            }
        }
    }

    /// Returns the result of each invariant, or an empty list if the run has no spares.
    pub(super) fn verdicts(&self) -> Vec<Verdict> {
        let seen = format!("{} spares reserved, {} activated", self.reserved, self.activated);
        let verdict = |claim: &str| Verdict {
            name: "invariant".to_owned(),
            claim: claim.to_owned(),
            when: "always".to_owned(),
            passed: !self.violations.contains_key(claim),
            evidence: self.violations.get(claim).unwrap_or(&seen).clone(),
        };
        [EARLY, ABOVE, TWICE]
            .into_iter()
            .filter(|_| !self.occupancy.is_empty())
            .map(verdict)
            .collect()
    }
}
