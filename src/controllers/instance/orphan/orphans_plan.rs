//! Plans the drain and termination of orphans: machines without an active instance record.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, LogTime, Node};
use navarch_proto::{
    api::OrphanInfo,
    fleet::{CancelOperation, RecordOrphan, proposal::Kind},
};
use navarch_provider::{Machine, labels, observes};
use navarch_store::leader::LeaderSession;

use super::{
    disposal::{Disposal, Obstacle, record},
    listing_history::Findings,
    orphans::{Orphans, SweepState},
    orphans_limit::{allowance, are_too_many},
};
use crate::instance::{
    launch::{launch_response, shortage},
    ownership::{label, launched_by_another},
};

const HELD: &str = "too many machines look like orphans; `navarch instance terminate --orphans` \
    allows their termination";

/// Plans the drain and termination of the orphaned machines that one provider has listed.
struct Plan<'a> {
    fleet: &'a FleetState,
    provider: &'a str,
    disposal: Disposal<'a>,
    known: &'a mut SweepState,
    /// Generates IDs for instance records.
    new_id: &'a dyn Fn() -> String,
    /// How many more orphans without heartbeats may be terminated, or `None` if no limit applies.
    allowance: Option<usize>,
    steps: Vec<Kind>,
}

impl Orphans {
    /// Plans the termination of machines that have a closed record or no record.
    pub(super) fn dispose(
        &mut self,
        leader: &LeaderSession,
        provider: &str,
        findings: &Findings,
    ) -> Vec<Kind> {
        let view = leader.view();
        let (fleet, held) = (&*view.fleet, self.liveness.held_orphans());
        // If the provider that launched a machine also lists it, that provider's settings decide
        // what happens to it.
        let is_left_to_owner = |machine: &&Machine| {
            let owner =
                launched_by_another(fleet, provider, machine).and_then(|one| self.known.get(one));
            owner.is_some_and(|owner| owner.listing_history.has_unexplained(&machine.id))
        };
        let orphans: Vec<_> =
            findings.orphans.iter().filter(|one| !is_left_to_owner(one)).collect();
        let Some(known) = self.known.get_mut(provider) else { return Vec::new() };
        if findings.unrecorded.is_empty() && findings.closed.is_empty() {
            known.unwanted = Some(BTreeSet::new());
            held.listed(provider, Vec::new());
            return Vec::new();
        }
        let (now_ms, wall_ms) = (leader.now_ms(), leader.store().clock().wall_ms());
        let mut plan = Plan {
            fleet,
            provider,
            disposal: Disposal::new(
                fleet,
                &self.schedulers,
                &self.liveness,
                LogTime::from_ms(now_ms),
            ),
            known,
            new_id: &|| shortage::new_instance_id(wall_ms, self.providers.rng()),
            allowance: None,
            steps: Vec::new(),
        };
        held.listed(provider, plan.survey(findings, now_ms));
        if !plan.is_observed() {
            findings.late.iter().for_each(|(id, machine)| plan.late(id, machine));
        }
        for machine in orphans {
            plan.orphan(machine, held.release_of(provider, &machine.id));
        }
        plan.steps
    }

    /// Cancels the removal of nodes whose machine no provider's listing still shows as an orphan.
    pub(super) fn needless_operations(&self, fleet: &FleetState) -> Vec<Kind> {
        let is_wanted = |node: &Node| {
            let mut listings = self.known.values().map(|known| known.unwanted.as_ref());
            listings.all(|unwanted| unwanted.is_some_and(|nodes| !nodes.contains(&node.id)))
        };
        let needless = fleet
            .operations()
            .filter(|(node, _)| node.is_orphan_being_removed() && is_wanted(node));
        let reason =
            "the machine is no longer listed as an orphan, or orphan cleanup is set to report only";
        let cancel = |operation_id| {
            Kind::CancelOperation(CancelOperation {
                operation_id,
                reason: reason.to_owned(),
                by_operator: false,
            })
        };
        needless.map(|(_, operation)| cancel(operation.id.0)).collect()
    }
}

impl Plan<'_> {
    fn is_observed(&self) -> bool {
        self.fleet.provider_spec(self.provider).is_some_and(observes)
    }

    fn is_only_reported(&self, machine: &Machine) -> bool {
        self.is_observed()
            || self.fleet.settings().orphans_report_only
            || launched_by_another(self.fleet, self.provider, machine).is_some()
    }

    /// Records the nodes of the machines to terminate, sets `allowance`, and returns the orphans
    /// whose termination is blocked. Unconfirmed orphans count too, so that small batches cannot
    /// evade the limit.
    fn survey(&mut self, findings: &Findings, now_ms: u64) -> Vec<OrphanInfo> {
        let disposal = &self.disposal;
        let orphans = findings.unrecorded.iter().filter(|one| !self.is_only_reported(one));
        let orphans: Vec<_> = orphans.map(|machine| (machine, disposal.node_of(machine))).collect();
        let late = findings.closed.iter().filter(|_| !self.is_observed());
        let nodes = late.map(|one| disposal.node_of(one)).chain(orphans.iter().map(|one| one.1));
        self.known.unwanted = Some(nodes.flatten().map(|node| node.id.clone()).collect());
        if !are_too_many(orphans.len(), findings.live) {
            return Vec::new();
        }
        let (under_way, held): (Vec<_>, Vec<_>) = orphans
            .into_iter()
            .partition(|(_, node)| node.is_some_and(|node| node.is_orphan_being_removed()));
        let silent = under_way.iter().filter(|(_, node)| node.is_some_and(Node::is_lost)).count();
        self.allowance = Some(allowance(self.fleet, self.provider, now_ms).saturating_sub(silent));
        let info = |(machine, node): (&Machine, Option<&Node>)| OrphanInfo {
            provider: self.provider.to_owned(),
            provider_ref: machine.id.clone(),
            pool: label(machine, labels::POOL).unwrap_or_default().to_owned(),
            node_id: node.map(|node| node.id.to_string()).unwrap_or_default(),
        };
        held.into_iter().map(info).collect()
    }

    /// Plans the next step for a machine whose instance record is closed.
    fn late(&mut self, instance_id: &str, machine: &Machine) {
        let Some(instance) = self.fleet.instance(instance_id) else { return };
        match self.disposal.obstacle(self.provider, machine, "") {
            Some(obstacle) => self.wait(machine, obstacle),
            // This machine's node ID differs from its machine ID. Only an orphan's instance record
            // can store both, so the machine is terminated as an orphan.
            None if self.differing_node_id(machine).is_some() => self.terminate(machine, ""),
            None => {
                self.known.listing_history.forget(&machine.id);
                self.steps.extend(launch_response::record_launch(
                    self.fleet,
                    instance,
                    machine.clone(),
                ));
            }
        }
    }

    /// Plans the next step for a machine without a record. `release` describes an operator's
    /// approval to terminate it, if any.
    fn orphan(&mut self, machine: &Machine, release: Option<String>) {
        if self.is_only_reported(machine) {
            if self.known.reported.insert(machine.id.clone()) {
                let report = RecordOrphan { report_only: true, ..self.record(machine, "") };
                self.steps.push(Kind::RecordOrphan(report));
            }
            return;
        }
        let node = self.disposal.node_of(machine);
        let is_exempt =
            release.is_some() || node.is_some_and(|node| node.is_orphan_being_removed());
        let note = release.map(|release| format!("; {release}")).unwrap_or_default();
        let mut obstacle = self.disposal.obstacle(self.provider, machine, &note);
        if let Some(left) = &mut self.allowance
            && !is_exempt
            && !matches!(obstacle, Some(Obstacle::Kept(_)))
        {
            if *left > 0 && node.is_none_or(Node::is_lost) {
                *left -= 1;
            } else {
                obstacle = Some(Obstacle::Kept(HELD.to_owned()));
            }
        }
        match obstacle {
            Some(obstacle) => self.wait(machine, obstacle),
            None => self.terminate(machine, &note),
        }
    }

    /// Records why a machine is not terminated yet, and starts its drain if one is needed.
    fn wait(&mut self, machine: &Machine, obstacle: Obstacle) {
        let why = match obstacle {
            Obstacle::Kept(why) => why,
            Obstacle::Drain(node, step) => {
                let why = format!("the machine's node {node} is draining");
                self.known.draining.push(node);
                self.steps.extend(step.map(|step| *step));
                why
            }
        };
        self.known
            .kept
            .push(format!("orphaned machine {} is not terminated yet: {why}", machine.id));
    }

    fn terminate(&mut self, machine: &Machine, note: &str) {
        let node_id = self.differing_node_id(machine).unwrap_or_default();
        self.steps.push(Kind::RecordOrphan(RecordOrphan { node_id, ..self.record(machine, note) }));
        self.known.listing_history.forget(&machine.id);
    }

    /// Returns the machine's node ID if it differs from the machine ID. The state machine then
    /// needs it to find the node.
    fn differing_node_id(&self, machine: &Machine) -> Option<String> {
        let node = self.disposal.node_of(machine)?;
        (node.id.as_str() != machine.id).then(|| node.id.to_string())
    }

    /// Builds an orphan's record. Its ID is the machine's instance label, unless that is taken.
    fn record(&self, machine: &Machine, note: &str) -> RecordOrphan {
        let free = label(machine, labels::INSTANCE).filter(|id| self.fleet.instance(id).is_none());
        record(self.provider, machine, free.map_or_else(self.new_id, ToOwned::to_owned), note)
    }
}
