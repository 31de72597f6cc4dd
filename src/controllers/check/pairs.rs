//! Chooses which nodes are paired in the next round of a two-node check, such as a bandwidth test.

use std::collections::BTreeMap;

use navarch_fleet::Domain;
use navarch_proto::api::CheckRun;

use super::{
    search::{Candidate, Search},
    standing::Standing,
};

fn run(nodes: &[&Candidate<'_>], round: u32) -> CheckRun {
    let node_ids = nodes.iter().map(|node| node.id.to_owned()).collect();
    CheckRun { round, node_ids, ..CheckRun::default() }
}

/// Pairs nodes by round-robin scheduling (the circle method), which gives each node a different
/// partner in each iteration of the check. Returns the node that is left over, if any.
fn circle<'a, 'b>(
    mut nodes: Vec<&'a Candidate<'b>>,
    pass: u32,
    runs: &mut Vec<CheckRun>,
) -> Option<&'a Candidate<'b>> {
    let count = nodes.len();
    let turning = &mut nodes[(count + 1) % 2..];
    turning.rotate_left(pass.saturating_sub(1) as usize % turning.len().max(1));
    runs.extend((0..count / 2).map(|at| run(&[nodes[at], nodes[count - 1 - at]], 1)));
    (count % 2 == 1).then(|| nodes[count / 2])
}

impl Search<'_> {
    fn standing(&self, node: &Candidate<'_>) -> &Standing<'_> {
        self.standings.get(node.id)
    }

    /// Returns the idle nodes that still have to be tested.
    fn waiting(&self) -> impl Iterator<Item = &Candidate<'_>> {
        self.open_members().filter(|node| node.is_available())
    }

    /// Pairs each untested node with a machine of the same kind in its narrowest network domain.
    pub(super) fn first_round(&self) -> Vec<CheckRun> {
        let untested = self.waiting().filter(|node| self.standing(node).is_untested());
        if self.nodes_per_run() == 1 {
            return untested.map(|node| run(&[node], 1)).collect();
        }
        let mut domains = BTreeMap::<(Option<Domain<'_>>, &str), Vec<_>>::new();
        untested.for_each(|node| domains.entry((node.domain, &node.kind)).or_default().push(node));
        let mut runs = Vec::new();
        for nodes in domains.into_values() {
            circle(nodes, self.sweep.pass, &mut runs);
        }
        runs
    }

    /// Pairs each node that needs another run with a node that has passed the check.
    pub(super) fn later_round(&self) -> Vec<CheckRun> {
        if self.nodes_per_run() == 1 {
            return self
                .waiting()
                .map(|node| run(&[node], self.standing(node).next_round()))
                .collect();
        }
        let mut partners: Vec<_> =
            self.nodes.iter().filter(|node| node.is_available() && self.is_trusted(node)).collect();
        let mut runs = Vec::new();
        for node in self.waiting() {
            let partner = self.take_partner(node, &mut partners);
            runs.extend(partner.map(|one| run(&[node, one], self.standing(node).next_round())));
        }
        if runs.is_empty() { self.without_trusted_partners() } else { runs }
    }

    /// Pairs up the nodes that have no failed check run, for use while no known-good partner
    /// exists. A leftover node is paired with an idle node that is not under test.
    fn without_trusted_partners(&self) -> Vec<CheckRun> {
        let fresh: Vec<_> =
            self.waiting().filter(|node| self.standing(node).failed.is_empty()).collect();
        let mut runs = Vec::new();
        let turn = fresh.iter().map(|node| self.standing(node).without_result.len()).max();
        let Some(turn) = turn.and_then(|turn| u32::try_from(turn).ok()) else { return runs };
        if let Some(node) = circle(fresh, self.sweep.pass + turn, &mut runs) {
            let is_outside =
                |one: &&Candidate<'_>| one.is_available() && self.member(one.id).is_none();
            let partner =
                self.take_partner(node, &mut self.nodes.iter().filter(is_outside).collect());
            runs.extend(partner.map(|one| run(&[node, one], 1)));
        }
        runs
    }

    /// Returns whether a node is a known-good partner. A node that is not under test qualifies if
    /// its last check passed.
    fn is_trusted(&self, node: &Candidate<'_>) -> bool {
        let standing = self.standing(node);
        let is_outside = || self.member(node.id).is_none() && standing.failed.is_empty();
        !self.is_open(node) && (standing.passed.is_some() || (node.has_passed && is_outside()))
    }

    /// Removes and returns the nearest partner with which the node has not yet failed the check,
    /// preferring the same kind of machine.
    fn take_partner<'a, 'b>(
        &self,
        node: &Candidate<'_>,
        partners: &mut Vec<&'a Candidate<'b>>,
    ) -> Option<&'a Candidate<'b>> {
        let standing = self.standing(node);
        let has_met = |runs: &[&CheckRun], other: &Candidate<'_>| {
            runs.iter().any(|run| run.node_ids.iter().any(|id| id == other.id))
        };
        let fresh = partners.iter().enumerate().filter(|(_, one)| !has_met(&standing.failed, one));
        let (index, _) = fresh.min_by_key(|(_, one)| {
            let distance = (self.distance)(node.id, one.id);
            let has_tried = has_met(&standing.without_result, one);
            (has_tried, one.kind != node.kind, distance, self.standing(one).failed.len())
        })?;
        Some(partners.remove(index))
    }
}
