//! Decides which failure domains (switches and NVLink domains) have an outage. A rack is often both
//! a leaf switch and an NVLink domain, and part of wider domains, but its outage opens only one
//! breaker.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use navarch_fleet::{BreakerCounts, BreakerKey, Domain, FleetState, LogTime, Node};

use super::{
    failure_ratios::{FailureRatios, Group},
    heartbeats::NodeHeartbeat,
};

/// Minimum number of nodes that a failure domain needs to have a breaker.
pub(super) const LEAST_NODES: usize = 4;
/// A domain is dark if at least this percentage of its nodes is unreachable.
const DARK_PERCENT: usize = 90;

/// A failure domain's node counts and its failing nodes.
pub(super) struct DomainGroup<'a> {
    pub(super) group: Group,
    pub(super) failing: Vec<NodeHeartbeat<'a>>,
    /// The number of silent or lost nodes, including those in maintenance.
    unreachable: usize,
}

impl DomainGroup<'_> {
    fn size(&self) -> usize {
        self.group.counts().size as usize
    }

    fn is_dark(&self) -> bool {
        self.unreachable * 100 >= self.size() * DARK_PERCENT
    }
}

pub(super) type Domains<'a> = BTreeMap<Domain<'a>, DomainGroup<'a>>;

/// Counts a node in each of its failure domains. If an operator has forced a breaker that covers
/// the node closed, the node's failure does not open any other breaker.
pub(super) fn count<'a>(
    domains: &mut Domains<'a>,
    fleet: &FleetState,
    one: NodeHeartbeat<'a>,
    wider_is_closed: bool,
    now: LogTime,
) {
    let mut is_decided = wider_is_closed;
    for domain in one.node.domains() {
        let new = || Group::of(fleet, BreakerKey::domain(domain), now.as_ms());
        let new = || DomainGroup { group: new(), failing: Vec::new(), unreachable: 0 };
        is_decided |= domains.entry(domain).or_insert_with(new).group.forced_closed;
    }
    for domain in one.node.domains() {
        let Some(DomainGroup { group, failing, unreachable }) = domains.get_mut(&domain) else {
            continue;
        };
        *unreachable += usize::from(one.silent || one.node.is_lost());
        if is_decided && !group.is_tripped {
            group.count_as_working();
        } else if group.count(fleet, &one, now) {
            failing.push(one);
        }
    }
}

impl<'a> FailureRatios<'a> {
    /// Returns the failure domains with a tripped breaker, and the widest domains whose failures no
    /// other breaker covers. A dark domain is returned even under a wider breaker, so that it is
    /// named and spares cover it. Each comes with the IDs of its unreachable nodes.
    pub(crate) fn incidents(&self, fleet: &FleetState, now: LogTime) -> Vec<(&Group, Vec<String>)> {
        let is_affected =
            |one: &&DomainGroup<'_>| one.group.is_tripped || self.judge(&one.group).mass;
        let mut affected: Vec<_> = self.domains.values().filter(is_affected).collect();
        // If two failure domains have the same nodes, the breaker opens for the one with the
        // longer, more specific topology path.
        affected.sort_by_key(|DomainGroup { group, .. }| {
            (!group.is_tripped, Reverse((group.counts().size, group.key.name.matches('/').count())))
        });
        let (mut covered, mut incidents) = (BTreeSet::new(), Vec::new());
        let is_stopped = |node: &Node| {
            self.wider_check(node).or(fleet.stopped_by(node, now).map(|one| one.0)).is_some()
        };
        let is_local = self.is_darkness_local(fleet, &affected);
        for domain in affected {
            let DomainGroup { group, failing, .. } = domain;
            let is_new = |one: &NodeHeartbeat<'_>| {
                !covered.contains(&one.node.number)
                    && ((is_local && domain.is_dark()) || !is_stopped(one.node))
            };
            if group.is_tripped || (failing.iter().any(is_new) && !self.has_narrower(domain)) {
                covered.extend(failing.iter().map(|one| one.node.number));
                let silent = failing.iter().filter(|one| one.silent && !one.node.is_lost());
                incidents.push((group, silent.map(|one| one.node.id.to_string()).collect()));
            }
        }
        incidents
    }

    /// Returns whether there are nodes outside the dark domains, and they do not fail in masses too.
    /// Otherwise the cause is more likely the network or the control plane.
    fn is_darkness_local(&self, fleet: &FleetState, affected: &[&DomainGroup<'_>]) -> bool {
        let dark = affected.iter().filter(|one| one.is_dark()).flat_map(|one| &one.failing);
        let dark = dark.map(|one| one.node.number).collect::<BTreeSet<_>>().len();
        let BreakerCounts { lost, silent, unhealthy, size } = self.whole.counts();
        let failing = ((lost + silent + unhealthy) as usize).saturating_sub(dark);
        let others = (size as usize).saturating_sub(dark);
        self.any_heartbeat
            && failing * 100 <= others * fleet.settings().breaker_open_percent as usize
    }

    /// Returns whether a smaller, dark domain has all failing nodes of `wide`, as a large rack does
    /// under a small spine switch.
    fn has_narrower(&self, wide: &DomainGroup<'a>) -> bool {
        let mut candidates = wide.failing.first().into_iter().flat_map(|one| one.node.domains());
        candidates.any(|domain| {
            let is_narrower = self.domains.get(&domain).is_some_and(|one| {
                one.size() < wide.size() && one.is_dark() && self.judge(&one.group).mass
            });
            is_narrower
                && wide.failing.iter().all(|one| one.node.domains().any(|own| own == domain))
        })
    }
}

/// Describes a domain's state, such as `18 of 18 nodes are unreachable`.
pub(crate) fn describe_domain(
    BreakerCounts { lost, silent, unhealthy, size }: BreakerCounts,
) -> String {
    match (lost + silent, unhealthy) {
        (0, 0) => format!("none of the {size} nodes is failing now"),
        (0, _) => format!("{unhealthy} of {size} nodes are unhealthy"),
        (unreachable, 0) => format!("{unreachable} of {size} nodes are unreachable"),
        (unreachable, _) => {
            format!("{unreachable} of {size} nodes are unreachable, and {unhealthy} unhealthy")
        }
    }
}
