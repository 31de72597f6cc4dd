use navarch_proto::{
    api::NodeLocation,
    fleet::{Accepted, RecordLocations},
};

use super::location::LocationSource;
use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::MAX_REFRESHED,
    node::model::Node,
    outcome::Refusal,
    replay::feature::Feature,
    state::FleetState,
};

/// Records the network locations of nodes, as one source reports them. Skips unknown nodes.
pub(crate) fn apply(
    proposal: &RecordLocations,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let source = LocationSource::named(&proposal.source);
    let source = source.filter(|source| *source != LocationSource::Agent).ok_or_else(|| {
        let source = &proposal.source;
        Refusal::invalid(format!("{source:?} is not a source; use provider, kubernetes or import"))
    })?;
    if proposal.nodes.len() > MAX_REFRESHED {
        return Err(Refusal::invalid(format!(
            "the request has {} nodes; send at most {MAX_REFRESHED} at a time",
            proposal.nodes.len()
        )));
    }
    let mut count = 0;
    for entry in &proposal.nodes {
        let Some(node) = state.nodes.get(&entry.node_id).cloned() else { continue };
        if let Some(location) = node.relocated(source, &entry.path, &entry.nvlink_domain) {
            count += u64::from(location.path != node.path());
            relocate(state, context, &node, location);
        }
    }
    Ok(Accepted { count, ..Accepted::default() })
}

/// Updates a node's location from the labels that its agent reported.
pub(crate) fn follow_agent(state: &mut FleetState, context: &mut Context<'_>, id: &str) {
    if let Some(node) = state.nodes.get(id).filter(|_| state.supports(Feature::Topology)).cloned()
        && let Some(location) = node.location_by_agent()
    {
        relocate(state, context, &node, location);
    }
}

fn relocate(state: &mut FleetState, context: &mut Context<'_>, node: &Node, after: NodeLocation) {
    let before = node.location.as_deref().cloned().unwrap_or_default();
    let [path, domain] =
        [&after.path, &after.nvlink_domain].map(|one| if one.is_empty() { "unknown" } else { one });
    let event = Event::new(EventKind::NodeLocated, Subject::Node(node.id.as_str()))
        .reason(&format!("path {path}, NVLink domain {domain}"))
        .change("path", before.path, &after.path)
        .change("path_source", before.path_source, &after.path_source)
        .change("nvlink_domain", before.nvlink_domain, &after.nvlink_domain)
        .change("nvlink_source", before.nvlink_source, &after.nvlink_source);
    context.emit(event);
    state.nodes.update(node.id.as_str(), |record| record.set_location(after));
}
