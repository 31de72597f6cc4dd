//! Reconstructs node operations, such as repairs and replacements, from the event log.

use std::collections::BTreeMap;

use navarch_proto::api::FleetEvent;

/// The steps and result of one node operation, as recorded in the event log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OperationLog<'a> {
    pub(crate) id: &'a str,
    pub(crate) node_id: &'a str,
    pub(crate) cause: &'a str,
    /// Pairs of a step's name and its status (`started` or the step's result), in event order.
    pub(crate) steps: Vec<(&'a str, &'a str)>,
    /// The final state, or `None` while the operation is under way.
    pub(crate) end: Option<&'a str>,
}

/// The word that marks the start of a step in [`OperationLog::steps`].
pub(crate) const STARTED: &str = "started";

impl OperationLog<'_> {
    /// Formats the operation's cause, steps and final state on one line.
    pub(crate) fn line(&self) -> String {
        let steps: Vec<_> =
            self.steps.iter().map(|(step, what)| format!("{step} {what}")).collect();
        format!("{}: {}; {}", self.cause, steps.join(", "), self.end.unwrap_or("under way"))
    }
}

/// Returns the operations whose creation is in `events`, oldest first.
pub(crate) fn operations(events: &[FleetEvent]) -> Vec<OperationLog<'_>> {
    let (mut logs, mut positions) = (Vec::new(), BTreeMap::new());
    for event in events {
        let after = |field: &str| {
            let change = event.changes.iter().find(|change| change.field == field);
            change.map_or("", |change| change.after.as_str())
        };
        let id = after("operation");
        if event.kind == "operation-created" {
            let node_id = event.subject.strip_prefix("node/").unwrap_or_default();
            positions.insert(id, logs.len());
            logs.push(OperationLog { id, node_id, cause: after("cause"), ..Default::default() });
        }
        let Some(log) = positions.get(id).map(|&position| &mut logs[position]) else { continue };
        match event.kind.as_str() {
            "operation-step-started" => log.steps.push((after("step"), STARTED)),
            "operation-step-finished" => log.steps.push((after("step"), after("result"))),
            "operation-finished" => log.end = Some(after("state")),
            _ => {}
        }
    }
    logs
}
