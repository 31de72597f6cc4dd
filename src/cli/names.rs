//! Warnings about filters that match no known name, which would otherwise look like an empty result.
//!
//! A failed lookup gives no warning: the name is then not known to be wrong, and the command itself
//! reports an unreachable group.

use std::{collections::BTreeSet, time::Duration};

use clap::ArgMatches;
use navarch_client::{
    CallOptions, Client, Rpc,
    rpc::{GetReliability, ListEvents, ListIncidents, ListInstances, ListNodes, ListPools},
};
use navarch_fleet::EventKind;
use navarch_proto::api::{
    GetReliabilityRequest, ListEventsRequest, ListIncidentsRequest, ListInstancesRequest,
    ListNodesRequest, NodeInfo,
};
use navarch_util::{excerpt, one_line};

use super::{invocation::Invocation, node::resolve, output::message};

/// Timeout for one lookup. It is short, so that it does not delay a command for long while the
/// replicas are down.
const TIMEOUT: Duration = Duration::from_secs(2);
const PAGE_SIZE: u32 = 1_000;
/// The commands whose flags only filter what they print. Elsewhere, an unknown name is an error, and
/// only `--pool` is checked.
const FILTERING: [&str; 6] =
    ["list", "node list", "instance list", "incident list", "operation list", "rollout start"];

/// Returns a clause that proposes the nearest known name, or nothing if none is similar.
pub(crate) fn suggestion<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known = Vec::from_iter(known);
    let same = known.iter().copied().find(|one| one.eq_ignore_ascii_case(name));
    let nearest = same.or_else(|| navarch_config::nearest(name, &known));
    nearest.map(|name| one_line(&format!("; did you mean `{name}`?"))).unwrap_or_default()
}

/// Warns that `name` is not among the `known` names. `missing` starts the sentence.
pub(crate) fn warn_unless_known(missing: &str, name: &str, known: &BTreeSet<String>) {
    if !known.contains(name) {
        let hint = suggestion(name, known.iter().map(String::as_str));
        message(&format!("warning: {missing} `{}`{hint}", excerpt(name)));
    }
}

/// What a flag's value names.
#[derive(Clone, Copy)]
enum Filter {
    Pool,
    Provider,
    Region,
    Zone,
    Node,
    Gpu,
    Fault,
}

/// Each flag, what it names, and the start of its warning.
const FILTERS: [(&str, Filter, &str); 8] = [
    ("pool", Filter::Pool, "`navarch pool list` shows no pool"),
    ("pools", Filter::Pool, "`navarch pool list` shows no pool"),
    ("provider", Filter::Provider, "no pool, node, instance or incident has the provider"),
    ("region", Filter::Region, "no node or instance is in the region"),
    ("zone", Filter::Zone, "no node is in the zone"),
    ("node", Filter::Node, "no node has the ID, host name or address"),
    ("gpu", Filter::Gpu, "no node or incident has a GPU with the UUID or serial number"),
    ("fault", Filter::Fault, "no incident has the fault"),
];

/// Warns about each filter of `command` whose value the group does not know.
pub(crate) async fn check_filters(command: &str, flags: &ArgMatches, invocation: &Invocation) {
    for (id, filter, missing) in FILTERS {
        let applies = matches!(filter, Filter::Pool) || FILTERING.contains(&command);
        let values = flags.try_get_many::<String>(id).ok().flatten().filter(|_| applies);
        for name in values.into_iter().flatten().filter(|name| !name.is_empty()) {
            let Some(lookup) = Lookup::new(invocation) else { return };
            if let Some(known) = Box::pin(lookup.unless_known(filter, name)).await {
                warn_unless_known(missing, name, &known);
            }
        }
    }
}

/// Warns about each part of an event filter that nothing matches. An unknown kind is not an error,
/// because the replicas may run a newer release than the CLI.
pub(crate) async fn check_events(filter: &ListEventsRequest, invocation: &Invocation) {
    if !filter.kind.is_empty() {
        let kinds = EventKind::ALL.iter().map(|kind| kind.as_str().to_owned()).collect();
        warn_unless_known("unknown event kind", &filter.kind, &kinds);
    }
    let Some(lookup) = Lookup::new(invocation) else { return };
    let ListEventsRequest { actor, subject, .. } = filter.clone();
    let one = ListEventsRequest { limit: 1, ..Default::default() };
    for (missing, name, request) in [
        (
            "no retained event has the actor",
            &filter.actor,
            ListEventsRequest { actor, ..one.clone() },
        ),
        ("no retained event is about", &filter.subject, ListEventsRequest { subject, ..one }),
    ] {
        if !name.is_empty()
            && let Some(known) = lookup.unless_logged(request).await
        {
            warn_unless_known(missing, name, &known);
        }
    }
}

/// Looks names up. A method that starts with `unless` returns `None` as soon as it finds the name,
/// and otherwise the names that exist.
struct Lookup<'a> {
    invocation: &'a Invocation,
    client: Client,
}

impl<'a> Lookup<'a> {
    fn new(invocation: &'a Invocation) -> Option<Self> {
        Some(Self { invocation, client: invocation.client().ok()? })
    }

    async fn call<R: Rpc>(&self, request: R::Request) -> Option<R::Response> {
        let options = CallOptions::within(TIMEOUT.min(self.invocation.settings.timeout));
        Some(self.client.call::<R>(request, &options).await.ok()?.message)
    }

    async fn unless_known(&self, filter: Filter, name: &str) -> Option<BTreeSet<String>> {
        let (owned, mut known) = (name.to_owned(), BTreeSet::new());
        let mut nodes = ListNodesRequest { page_size: 1, ..Default::default() };
        let mut instances = ListInstancesRequest { page_size: 1, ..Default::default() };
        let mut incidents = ListIncidentsRequest { page_size: 1, ..Default::default() };
        match filter {
            Filter::Pool => {
                known.extend(
                    self.call::<ListPools>(Default::default())
                        .await?
                        .pools
                        .into_iter()
                        .map(|pool| pool.name),
                );
                // Standalone nodes may report a pool that is not configured.
                nodes.pool = owned;
                (!known.contains(name)).then_some(())?;
                return self.call::<ListNodes>(nodes).await?.nodes.is_empty().then_some(known);
            }
            Filter::Fault => {
                incidents.fault = owned;
                self.call::<ListIncidents>(incidents).await?.incidents.is_empty().then_some(())?;
                let by_fault =
                    GetReliabilityRequest { by: "fault".to_owned(), ..Default::default() };
                let rows = self.call::<GetReliability>(by_fault).await?.rows;
                return Some(rows.into_iter().map(|row| row.name).collect());
            }
            Filter::Provider => {
                let pools = self.call::<ListPools>(Default::default()).await?.pools;
                known.extend(pools.into_iter().flat_map(|pool| pool.providers));
                (nodes.provider, instances.provider) = (owned.clone(), owned.clone());
                incidents.provider = owned;
            }
            Filter::Region => (nodes.region, instances.region) = (owned.clone(), owned),
            Filter::Node if resolve::exists(name, self.invocation).await != Some(false) => {
                return None;
            }
            Filter::Node | Filter::Gpu => incidents.subject = owned,
            Filter::Zone => {}
        }
        if matches!(filter, Filter::Provider | Filter::Region) {
            (!known.contains(name)).then_some(())?;
            self.call::<ListNodes>(nodes).await?.nodes.is_empty().then_some(())?;
            self.call::<ListInstances>(instances).await?.instances.is_empty().then_some(())?;
        }
        if matches!(filter, Filter::Provider | Filter::Node | Filter::Gpu) {
            self.call::<ListIncidents>(incidents).await?.incidents.is_empty().then_some(())?;
        }
        self.unless_a_node_has(filter, name, known).await
    }

    async fn unless_a_node_has(
        &self,
        filter: Filter,
        name: &str,
        mut known: BTreeSet<String>,
    ) -> Option<BTreeSet<String>> {
        let mut request = ListNodesRequest { page_size: PAGE_SIZE, ..Default::default() };
        while !known.contains(name) {
            let page = self.call::<ListNodes>(request.clone()).await?;
            known.extend(page.nodes.into_iter().flat_map(|node| names_of(node, filter)));
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Some(known);
            }
        }
        None
    }

    async fn unless_logged(&self, request: ListEventsRequest) -> Option<BTreeSet<String>> {
        let is_actor = !request.actor.is_empty();
        let found = self.call::<ListEvents>(request).await?;
        found.events.is_empty().then_some(())?;
        let since = found.last_index.saturating_sub(PAGE_SIZE.into());
        let recent = ListEventsRequest { since, limit: PAGE_SIZE, ..Default::default() };
        let events = self.call::<ListEvents>(recent).await?.events.into_iter();
        let names = events.map(|event| if is_actor { event.actor } else { event.subject });
        // Both filters also accept a name without its prefix.
        let bare = |name: &str| name.split_once([':', '/']).map(|(_, bare)| bare.to_owned());
        Some(names.flat_map(|name| bare(&name).into_iter().chain([name])).collect())
    }
}

fn names_of(node: NodeInfo, filter: Filter) -> Vec<String> {
    match filter {
        Filter::Provider => vec![node.provider],
        Filter::Region => vec![node.region],
        Filter::Zone => vec![node.zone],
        Filter::Node => vec![node.node_id],
        Filter::Gpu => {
            node.gpus.into_iter().flat_map(|gpu| [gpu.uuid, gpu.serial_number]).collect()
        }
        Filter::Pool | Filter::Fault => Vec::new(),
    }
}
