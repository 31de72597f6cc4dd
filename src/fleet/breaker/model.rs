use std::{borrow::Cow, collections::BTreeSet, fmt, sync::Arc};

use crate::{
    ids::{NodeId, Revision},
    limits::RETAIN_BREAKERS_MS,
    time::LogTime,
    topology::location::Domain,
};

/// The set of nodes that a breaker covers.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumString, strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
pub enum BreakerScope {
    /// All nodes.
    Fleet,
    /// The nodes of one pool. Nodes without a pool share a separate breaker.
    Pool,
    /// The nodes of a zone.
    Zone,
    /// The nodes under one switch, or of one NVLink domain.
    Domain,
}

impl BreakerScope {
    /// Returns the scope that has this name on the wire.
    #[doc(hidden)]
    pub fn named(name: &str) -> Option<Self> {
        name.parse().ok()
    }

    /// Returns the scope's name on the wire.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Identifies a breaker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BreakerKey {
    /// The breaker's scope.
    pub scope: BreakerScope,
    /// The pool name, or a formatted [`Zone`] or [`Domain`]. Empty for the fleet, or for nodes without a pool.
    pub name: Arc<str>,
}

impl BreakerKey {
    /// Returns the key of the fleet-wide breaker.
    pub fn fleet() -> Self {
        Self { scope: BreakerScope::Fleet, name: Arc::default() }
    }

    /// Returns the key of a pool's breaker. An empty name means the nodes without a pool.
    pub fn pool(name: &str) -> Self {
        Self { scope: BreakerScope::Pool, name: Arc::from(name) }
    }

    /// Returns the key of a zone's breaker.
    pub fn zone(zone: &Zone) -> Self {
        Self { scope: BreakerScope::Zone, name: zone.to_string().into() }
    }

    /// Returns the key of a domain's breaker.
    pub fn domain(domain: Domain<'_>) -> Self {
        Self { scope: BreakerScope::Domain, name: domain.to_string().into() }
    }
}

/// The plain form is part of stored texts and alert keys. Messages use the alternate form, `{:#}`.
impl fmt::Display for BreakerKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.scope {
            BreakerScope::Fleet => formatter.write_str("the fleet"),
            BreakerScope::Pool if self.name.is_empty() => {
                formatter.write_str("the nodes without a pool")
            }
            BreakerScope::Pool => write!(formatter, "pool {}", self.name),
            BreakerScope::Zone if formatter.alternate() && &*self.name == "//" => {
                formatter.write_str("the nodes without a zone")
            }
            BreakerScope::Zone => write!(formatter, "zone {}", self.name),
            BreakerScope::Domain => write!(formatter, "domain {}", self.name),
        }
    }
}

/// A failure domain with shared power and network. It includes the provider, because clouds may use
/// the same zone names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Zone {
    /// The zone's provider.
    pub provider: Arc<str>,
    /// The zone's region.
    pub region: Arc<str>,
    /// The unqualified zone name.
    pub zone: Arc<str>,
}

impl fmt::Display for Zone {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [provider, region, zone] = [&self.provider, &self.region, &self.zone].map(escaped);
        write!(formatter, "{provider}/{region}/{zone}")
    }
}

/// Percent-escapes `/` and `%`, so that agent-supplied names cannot make two zones format
/// identically.
fn escaped(name: &Arc<str>) -> Cow<'_, str> {
    match name.contains(['/', '%']) {
        true => name.replace('%', "%25").replace('/', "%2F").into(),
        false => (&**name).into(),
    }
}

/// Counts of failing nodes in a breaker's scope. Each node counts once, in the first field that
/// applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BreakerCounts {
    /// Nodes declared lost.
    pub lost: u32,
    /// Nodes that miss heartbeats or are missing from their provider's listing.
    pub silent: u32,
    /// Nodes with an active unhealthy verdict.
    pub unhealthy: u32,
    /// All nodes that are expected to send heartbeats.
    pub size: u32,
}

/// The circumstances in which a breaker opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BreakerTrip {
    /// The time at which the breaker opened.
    pub at: LogTime,
    /// A human-readable reason.
    pub reason: Arc<str>,
    /// The node counts when the breaker opened. A `Domain` breaker keeps updating them.
    pub counts: BreakerCounts,
    /// The time since which the share of failing nodes has stayed low, if it has.
    pub calm_since: Option<LogTime>,
    /// For the breaker of a switch or an NVLink domain, the nodes that send no heartbeats.
    pub unreachable: BTreeSet<NodeId>,
}

/// An operator's override, which forces a breaker open or closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BreakerOverride {
    /// Whether the breaker is forced open (blocking) rather than closed.
    pub open: bool,
    /// The time at which the override was set.
    pub at: LogTime,
    /// The override's expiry time.
    pub until: LogTime,
    /// The operator's reason.
    pub reason: Arc<str>,
    /// The actor that set the override.
    pub actor: Arc<str>,
}

/// A circuit breaker. It keeps nodes from being declared lost or replaced while so many fail that
/// the cause is probably shared. A breaker that was never opened or overridden has no record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Breaker {
    /// Incremented by each change to the breaker record.
    pub revision: Revision,
    /// Set while the breaker is tripped. An override takes precedence.
    pub opening: Option<BreakerTrip>,
    /// The time at which the breaker last stopped blocking. Earlier missed heartbeats do not count
    /// against a node.
    pub resumed_at: Option<LogTime>,
    /// The last override, which may have expired.
    pub forced: Option<BreakerOverride>,
}

impl Breaker {
    /// Returns the override, unless it has expired.
    pub fn force(&self, now: LogTime) -> Option<&BreakerOverride> {
        self.forced.as_ref().filter(|forced| forced.until > now)
    }

    /// Returns whether an active override forces the breaker closed.
    pub fn is_forced_closed(&self, now: LogTime) -> bool {
        self.force(now).is_some_and(|forced| !forced.open)
    }

    /// Returns whether the breaker keeps its nodes from being declared lost or replaced.
    pub fn is_open(&self, now: LogTime) -> bool {
        self.force(now).map_or(self.opening.is_some(), |forced| forced.open)
    }

    /// Returns the time at which the breaker opened, if it is open.
    pub fn open_since(&self, now: LogTime) -> Option<LogTime> {
        match (self.force(now), &self.opening) {
            (Some(forced), _) if !forced.open => None,
            (Some(forced), opening) => Some(opening.as_ref().map_or(forced.at, |one| one.at)),
            (None, opening) => opening.as_ref().map(|opening| opening.at),
        }
    }

    /// Returns the reason that the breaker is open or overridden.
    pub fn reason(&self, now: LogTime) -> &str {
        match (self.force(now), &self.opening) {
            (Some(forced), _) => &forced.reason,
            (None, Some(opening)) => &opening.reason,
            (None, None) => "",
        }
    }

    /// Returns the time from which missed heartbeats count again, including after a forced-open
    /// override expires.
    pub fn resumed(&self, now: LogTime) -> Option<LogTime> {
        let ran_out = self.forced.as_ref().filter(|forced| forced.open && forced.until <= now);
        self.resumed_at.max(ran_out.map(|forced| forced.until))
    }

    /// Returns when the record can be dropped, or `None` while the breaker is open or has an
    /// override.
    pub(crate) fn forgotten_at(&self) -> Option<LogTime> {
        let is_at_rest = self.opening.is_none() && self.forced.is_none();
        is_at_rest.then(|| self.resumed_at.unwrap_or_default().plus_ms(RETAIN_BREAKERS_MS))
    }
}
