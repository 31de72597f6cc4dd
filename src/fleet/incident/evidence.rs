//! Queries about the evidence that agents collect after a fault.

use navarch_proto::{api::EvidenceRequest, fleet::PoolSpec};

use super::model::ms;
use crate::{
    node::model::Node, operation::hand_over::ReplaceMethod, state::FleetState, time::LogTime,
};

/// The label of an agent that collects evidence.
pub const EVIDENCE_LABEL: &str = "navarch.evidence";
/// The value of [`EVIDENCE_LABEL`] if the agent copies its archives off the machine.
pub const EVIDENCE_UPLOAD: &str = "upload";
/// The diagnostic that adds a vendor's report to an archive.
const EVIDENCE_COLLECTOR: &str = "collect";
/// How many nodes of a pool are checked for an upload command. Their agents are usually alike.
const CHECKED_NODES: usize = 1_000;

impl FleetState {
    /// Returns the request for a node's agent, until it has reported all evidence of the incident.
    #[doc(hidden)]
    pub fn wanted_evidence(&self, node: &Node, now: LogTime) -> Option<EvidenceRequest> {
        let stored = self.incidents.open_of(node.id.as_str()).filter(|one| one.awaits_evidence)?;
        let incident = stored.decode().incident;
        let evidence = incident.evidence?;
        Some(EvidenceRequest {
            incident_number: stored.id.0,
            requested_ms: ms(evidence.requested_at),
            time_left_ms: ms(evidence.deadline).saturating_sub(now.as_ms()),
            gpu_index: incident.faults.iter().find_map(|fault| Some(fault.gpu.as_ref()?.index)),
        })
    }

    /// Returns a warning if a pool replaces machines whose agents collect a vendor's report, but do
    /// not upload it.
    #[doc(hidden)]
    pub fn evidence_warning(&self, pool: &PoolSpec) -> Option<String> {
        let is_manual =
            pool.external.as_ref().map(ReplaceMethod::of) == Some(ReplaceMethod::Manual);
        if !pool.auto_replace || is_manual || crate::Mode::of(pool) != crate::Mode::Repair {
            return None;
        }
        let nodes = self.nodes_in_pool(&pool.name).filter(|node| !node.is_gone());
        let node = nodes.take(CHECKED_NODES).find(|node| {
            let labels = &node.metadata().labels;
            let programs = labels.get(crate::PROGRAMS_LABEL).map_or("", String::as_str);
            programs.split(',').any(|name| name == EVIDENCE_COLLECTOR)
                && labels.get(EVIDENCE_LABEL).is_some_and(|one| one != EVIDENCE_UPLOAD)
        })?;
        Some(format!(
            "pool {} replaces faulty machines, and the reports of the diagnostic `collect` are lost \
             with them; start its agents, such as that of node {}, with --evidence-upload",
            pool.name, node.id
        ))
    }
}
