//! Lists the agents that are too old for this release as one problem.

use std::{collections::BTreeMap, time::Duration};

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::{FleetState, Node, NodeNumber, OLDEST_AGENT, shell_command};
use navarch_host::Mutex;
use navarch_util::counted;

use super::sources::ProblemSource;

/// The time that an upgrade of the agents gets before the alert.
const ALERT_AFTER: Duration = Duration::from_hours(1);

/// Remembers the last registration of each node that was not outdated, because a node's version
/// has to be decoded.
#[derive(Default)]
pub(crate) struct OutdatedAgents(Mutex<BTreeMap<NodeNumber, u64>>);

impl ProblemSource for OutdatedAgents {
    fn problems(&self, fleet: &FleetState, _: u64) -> Vec<Problem> {
        let mut supported = self.0.lock();
        if supported.len() > 2 * fleet.node_count() {
            supported.retain(|number, _| fleet.node_by_number(*number).is_some());
        }
        let mut outdated: Vec<&Node> = Vec::new();
        for node in fleet.nodes().filter(|node| !node.is_gone()) {
            if supported.get(&node.number) == Some(&node.incarnation) {
                continue;
            }
            if node.has_outdated_agent() {
                outdated.push(node);
            } else {
                supported.insert(node.number, node.incarnation);
            }
        }
        let Some(first) = outdated.first() else { return Vec::new() };
        let (major, minor) = OLDEST_AGENT;
        let text = format!(
            "agents older than {major}.{minor} get no repairs or checks; upgrade them on {}, such as \
             {}, or replace the machines",
            counted(outdated.len(), "node"),
            first.id
        );
        let next = shell_command("get", first.id.as_str());
        vec![Problem::new(ProblemKind::OutdatedAgent, "", text, next).alert_after(ALERT_AFTER)]
    }
}
