use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use super::LinkEndpoint;

/// The effect of a network rule on traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Data is silently held until the rule is removed, like a black hole.
    Stall,
    /// Existing and new connections are reset.
    Reset,
    /// The server's side of the connection is closed, while the caller's side stays open and
    /// silent.
    HalfOpen,
    /// Data is delayed by this duration.
    Delay(Duration),
    /// Bandwidth is limited to this many bytes per second.
    Rate(u64),
    /// The link alternates between stalled and open, each for this duration.
    Flap(Duration),
    /// A connection that the sender has opened stalls at its first write of more than this many
    /// bytes. Connections that the receiver has opened keep working, as behind a stateful firewall.
    Firewall(usize),
}

/// A network fault that applies to a set of directed links.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The affected links, as (sender, receiver) pairs.
    pub routes: BTreeSet<(LinkEndpoint, LinkEndpoint)>,
    /// What happens to traffic on the affected links.
    pub effect: Effect,
}

/// Identifies an active rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RuleId(pub(super) u64);

/// Counts the data chunks and connections that a rule affected. A rule without hits had no effect.
#[derive(Clone, Debug, Default)]
pub struct RuleHits(Arc<AtomicU64>);

impl RuleHits {
    /// Returns the number of data chunks and connections that the rule has affected.
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// An active rule with its ID and hit counter.
#[derive(Clone, Debug)]
pub(super) struct ActiveRule {
    pub(super) id: RuleId,
    pub(super) rule: Rule,
    pub(super) hits: RuleHits,
}

/// The combined effect of all active rules on one directed link.
#[derive(Clone, Debug, Default)]
pub(super) struct LinkState {
    pub(super) stalled: bool,
    pub(super) reset: bool,
    pub(super) half_open: bool,
    pub(super) delay: Duration,
    pub(super) rate: Option<u64>,
    pub(super) flap: Option<Duration>,
    pub(super) firewall: Option<usize>,
    hit_counters: Vec<RuleHits>,
}

impl LinkState {
    /// Combines the `rules` that apply to the link from `from` to `to`.
    pub(super) fn of(rules: &[ActiveRule], from: LinkEndpoint, to: LinkEndpoint) -> Self {
        let mut link_state = Self::default();
        for ActiveRule { rule, hits, .. } in rules {
            if !rule.routes.contains(&(from, to)) {
                continue;
            }
            link_state.hit_counters.push(hits.clone());
            match rule.effect {
                Effect::Stall => link_state.stalled = true,
                Effect::Reset => link_state.reset = true,
                Effect::HalfOpen => link_state.half_open = true,
                Effect::Flap(period) => link_state.flap = Some(period),
                Effect::Firewall(bytes) => {
                    link_state.firewall =
                        Some(link_state.firewall.map_or(bytes, |low| low.min(bytes)));
                }
                Effect::Delay(delay) => link_state.delay += delay,
                Effect::Rate(rate) => {
                    link_state.rate = Some(link_state.rate.map_or(rate, |low| low.min(rate)))
                }
            }
        }
        link_state
    }

    /// Returns how long data that arrives at `wall_ms` must wait until a flapping link reopens.
    pub(super) fn flaps_for(&self, wall_ms: u64) -> Duration {
        let period_ms = self.flap.and_then(|flap| u64::try_from(flap.as_millis()).ok());
        match period_ms.filter(|period_ms| *period_ms > 0) {
            Some(period_ms) if (wall_ms / period_ms).is_multiple_of(2) => {
                Duration::from_millis(period_ms - wall_ms % period_ms)
            }
            Some(_) | None => Duration::ZERO,
        }
    }

    /// Increments the affected-traffic counter of every fault rule that applies to this link.
    pub(super) fn record_hit(&self) {
        self.hit_counters.iter().for_each(RuleHits::add);
    }
}

/// Returns all directed links from an endpoint in `from` to an endpoint in `to`.
pub fn between(
    from: &[LinkEndpoint],
    to: &[LinkEndpoint],
) -> BTreeSet<(LinkEndpoint, LinkEndpoint)> {
    let pairs = from.iter().flat_map(|&from| to.iter().map(move |&to| (from, to)));
    pairs.filter(|(from, to)| from != to).collect()
}

/// Returns all links between `left` and `right`, in both directions.
pub fn both_ways(
    left: &[LinkEndpoint],
    right: &[LinkEndpoint],
) -> BTreeSet<(LinkEndpoint, LinkEndpoint)> {
    between(left, right).into_iter().chain(between(right, left)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_fault_rules_combine_only_when_they_apply_to_the_same_traffic_direction() {
        let [one, two] = [LinkEndpoint::Replica(0), LinkEndpoint::Replica(1)];
        let active = |id, effect| ActiveRule {
            id: RuleId(id),
            rule: Rule { routes: between(&[one], &[two]), effect },
            hits: RuleHits::default(),
        };
        let delay = Duration::from_millis(5);
        let rules = [
            active(1, Effect::Delay(delay)),
            active(2, Effect::Delay(delay)),
            active(3, Effect::Rate(10)),
            active(4, Effect::Rate(7)),
            active(5, Effect::Stall),
        ];
        let link_state = LinkState::of(&rules, one, two);
        assert!(link_state.stalled && !link_state.reset && !link_state.half_open);
        assert_eq!((link_state.delay, link_state.rate), (delay * 2, Some(7)));
        link_state.record_hit();
        assert!(rules.iter().all(|rule| rule.hits.count() == 1));
        let flapping = LinkState { flap: Some(Duration::from_millis(100)), ..LinkState::default() };
        let held = [0, 99, 100, 199, 250].map(|wall_ms| flapping.flaps_for(wall_ms).as_millis());
        assert_eq!(held, [100, 1, 0, 0, 50]);
        let back = LinkState::of(&rules, two, one);
        assert!(!back.stalled && back.delay.is_zero() && back.rate.is_none());
        assert_eq!(both_ways(&[one], &[one, two]).len(), 2);
    }
}
