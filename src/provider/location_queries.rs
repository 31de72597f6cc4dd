//! Decides when to query a provider for the network topology of its machines.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_fleet::{FleetState, LocationSource, LogTime, Node, NodeId, limits::MAX_REFRESHED};
use navarch_host::Instant;
use navarch_proto::fleet::{RecordLocations, proposal::Kind, record_locations::Entry};

use crate::{MachineLocation, ProviderError};

/// The minimum interval between location queries, so that a single query covers machines that boot
/// together.
pub const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
/// The delay before retrying a topology query that failed. A query that found no location is also
/// retried once after this delay.
const RETRY_PAUSE: Duration = Duration::from_secs(120);
/// The retry delay after the provider has rejected a query as unauthorized.
const DENIED_PAUSE: Duration = Duration::from_secs(3_600);

/// Identifies one boot of a node. It changes whenever the machine may have moved: at each
/// registration and after each repair.
type Boot = (u64, LogTime, Option<LogTime>);

fn boot(node: &Node) -> Boot {
    (node.incarnation, node.registered_at, node.repaired_at())
}

/// The nodes whose location is to be queried, by the provider's ID of their machine.
pub type Due = BTreeMap<String, Arc<Node>>;

/// Tracks the location queries that the current leader has sent to one provider.
#[derive(Default)]
pub struct LocationQueries {
    /// For each node, the boot for which its network location was last queried, and the time of the
    /// retry if one is scheduled.
    answered: BTreeMap<NodeId, (Boot, Option<Instant>)>,
    not_before: Option<Instant>,
    /// The retry delay after the last failed query, or `None` if a query has succeeded since.
    failed_with: Option<Duration>,
}

impl LocationQueries {
    /// Returns the time until the next network topology query may be sent.
    pub fn pause(&self, now: Instant) -> Duration {
        self.not_before.map_or(Duration::ZERO, |at| at.since(now))
    }

    /// Returns the nodes of `provider` whose network location is due to be queried.
    pub fn due(&mut self, fleet: &FleetState, provider: &str, now: Instant) -> Due {
        if !self.pause(now).is_zero() {
            return Due::new();
        }
        self.answered.retain(|id, _| fleet.node(id.as_str()).is_some());
        let machine = |node: &Arc<Node>| {
            let instance =
                fleet.instance_of(node).filter(|one| one.provider.as_str() == provider)?;
            let topology = fleet.pool_spec(instance.pool.as_str())?.topology.as_ref();
            let is_known = self.answered.get(&node.id).is_some_and(|(known, again)| {
                *known == boot(node) && again.is_none_or(|at| now < at)
            });
            if is_known || !instance.is_live() || topology.is_some_and(|one| one.ignores_provider) {
                return None;
            }
            Some((instance.provider_ref.as_ref()?.to_string(), Arc::clone(node)))
        };
        fleet.nodes().filter_map(machine).collect()
    }

    /// Records a successful query after its locations are stored. Clouds may report a new machine's
    /// location late, so a machine without a location is queried once more.
    pub fn record_answer(&mut self, due: &Due, found: &[MachineLocation], now: Instant) {
        (self.not_before, self.failed_with) = (Some(now + SHORTEST_PAUSE), None);
        for node in due.values() {
            let is_first =
                self.answered.get(&node.id).is_none_or(|(known, _)| *known != boot(node));
            self.answered
                .insert(node.id.clone(), (boot(node), is_first.then(|| now + RETRY_PAUSE)));
        }
        let located = found.iter().filter(|one| !one.is_unknown());
        for node in located.filter_map(|one| due.get(&one.machine)) {
            self.answered.insert(node.id.clone(), (boot(node), None));
        }
    }

    /// Records a failed query, and logs it unless the previous one failed in the same way.
    pub fn record_failure(&mut self, provider: &str, error: &ProviderError, now: Instant) {
        let is_denied = matches!(error, ProviderError::Unauthorized(_));
        let pause = if is_denied { DENIED_PAUSE } else { RETRY_PAUSE };
        self.not_before = Some(now + pause);
        if self.failed_with.replace(pause) != Some(pause) {
            let remedy = if is_denied { "grant the permission" } else { "check the provider" };
            tracing::warn!(
                %provider,
                %error,
                "cannot read the network topology of machines; retrying every {} min; {remedy}, \
                 or set `topology.from_provider: false` on the provider's pools",
                pause.as_secs() / 60
            );
        }
    }
}

/// Returns the proposals that record the nodes' changed switch paths and NVLink domains.
pub fn location_records<'a>(
    source: LocationSource,
    reported: impl IntoIterator<Item = (&'a Node, String, String)>,
) -> Vec<Kind> {
    let entry = |(node, path, nvlink_domain): (&Node, String, String)| {
        node.relocated(source, &path, &nvlink_domain)?;
        Some(Entry { node_id: node.id.to_string(), path, nvlink_domain })
    };
    let entries: Vec<_> = reported.into_iter().filter_map(entry).collect();
    let record = |nodes: &[Entry]| {
        Kind::RecordLocations(RecordLocations { source: source.to_string(), nodes: nodes.to_vec() })
    };
    entries.chunks(MAX_REFRESHED).map(record).collect()
}
