use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordSchedulerLabels};

use crate::{
    event::{Context, Event, EventKind, Subject},
    state::FleetState,
};

/// Stores the nodes' labels, locations and types. Skips a node that is unknown or has registered again.
pub(crate) fn apply(
    proposal: &RecordSchedulerLabels,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Accepted {
    for entry in &proposal.nodes {
        let known = state.nodes.get(&entry.node_id);
        let Some(before) = known.filter(|node| node.incarnation == entry.incarnation).cloned()
        else {
            continue;
        };
        let after = [&entry.region, &entry.zone, &entry.instance_type];
        let after = after.map(|text| state.texts.share(text));
        if after.each_ref().map(|text| &**text) != before.region_zone_and_type() {
            let event = Event::new(EventKind::NodeLocated, Subject::Node(&entry.node_id))
                .reason("from its labels in Kubernetes")
                .change("region", &before.region, &entry.region)
                .change("zone", &before.zone, &entry.zone)
                .change("instance_type", &before.instance_type, &entry.instance_type);
            context.emit(event);
        }
        state.nodes.update(&entry.node_id, |node| {
            [node.region, node.zone, node.instance_type] = after;
            node.scheduler_labels = Arc::from(entry.labels.as_str());
        });
    }
    Accepted::default()
}
