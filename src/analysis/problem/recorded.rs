//! The problems that only the leader can detect, such as a scheduler that does not respond. The
//! leader writes them to the log, so that every replica lists them and the next leader knows them.

use std::time::Duration;

use navarch_fleet::{FleetState, LogTime, NodeId};
use navarch_proto::fleet::ProblemRecord;

use super::model::{Problem, ProblemKind};

/// Converts a record. The result raises no new alert, because no leader has just seen the problem.
pub(super) fn of_record(record: &ProblemRecord) -> Option<Problem> {
    let (kind, id) = record.key.split_once('/').unwrap_or((record.key.as_str(), ""));
    let node = record.subject.strip_prefix("node/").and_then(|id| NodeId::new(id).ok());
    Some(Problem {
        subject: record.subject.clone(),
        since: LogTime::optional(record.since_ms),
        nodes: node.into_iter().collect(),
        pools: record.pools.clone(),
        lasting: Duration::MAX,
        ..Problem::new(ProblemKind::named(kind)?, id, &record.text, &record.next_command)
    })
}

/// Returns the problem with this key as it was last recorded or alerted. A leader reports that
/// until it has information of its own, so that a leader change resolves nothing.
pub fn last_known_problem(fleet: &FleetState, key: &str) -> Option<Problem> {
    if let Some(record) = fleet.problem_record(key) {
        return of_record(record);
    }
    let alert = fleet.firing_alert(key)?;
    of_record(&ProblemRecord {
        key: key.to_owned(),
        subject: alert.subject.to_string(),
        text: alert.text.to_string(),
        next_command: "navarch status -o wide".to_owned(),
        since_ms: alert.since.as_ms(),
        pools: Vec::new(),
    })
}

/// Returns whether the problem with this key has a firing alert or an acknowledgment.
pub(crate) fn is_reported(fleet: &FleetState, key: &str) -> bool {
    fleet.firing_since(key).is_some() || fleet.acknowledgment(key).is_some()
}
