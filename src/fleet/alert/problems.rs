//! The problems that only the leader can detect, such as a scheduler that does not respond. The
//! leader writes them to the log, so that every replica lists them and the next leader knows them.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, AcknowledgmentRecord, ProblemRecord, RecordProblems};
use navarch_util::truncated;

use crate::{
    access::scope::Scope,
    alert::model::Alert,
    ids::check_text,
    limits::{MAX_ALERTS, MAX_ID_BYTES},
    outcome::Refusal,
    state::FleetState,
    text::shell_command,
    time::LogTime,
};

/// Records the problems that began, changed or ended. Requires level 3.
pub(crate) fn apply(
    proposal: &RecordProblems,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    for record in &proposal.present {
        check_text("key of the problem", &record.key)?;
    }
    for key in &proposal.ended {
        state.problems.remove(key.as_str());
    }
    for record in &proposal.present {
        if state.problems.len() < MAX_ALERTS || state.problems.contains_key(record.key.as_str()) {
            state.store_problem(record.clone());
        }
    }
    Ok(Accepted::default())
}

impl FleetState {
    pub(crate) fn store_problem(&mut self, record: ProblemRecord) {
        self.problems.insert(Arc::from(record.key.as_str()), Arc::new(record));
    }

    /// Returns the problems that leaders have written to the log, sorted by key.
    #[doc(hidden)]
    pub fn problem_records(&self) -> impl Iterator<Item = &ProblemRecord> {
        self.problems.values().map(|record| &**record)
    }

    /// Returns the problem that a leader has written to the log under this key.
    pub fn problem_record(&self, key: &str) -> Option<&ProblemRecord> {
        self.problems.get(key).map(|record| &**record)
    }

    /// Returns the alert with this key, if it is firing.
    pub fn firing_alert(&self, key: &str) -> Option<&Arc<Alert>> {
        self.alerts.get(key).filter(|alert| alert.over.is_none())
    }

    /// Returns the stored acknowledgment of the problem with this key.
    pub fn acknowledgment(&self, key: &str) -> Option<&Arc<AcknowledgmentRecord>> {
        self.acknowledgments.get(key)
    }

    /// Returns since when the alert with this key has been firing, if it is.
    #[doc(hidden)]
    pub fn firing_since(&self, key: &str) -> Option<LogTime> {
        self.firing_alert(key).map(|alert| alert.since)
    }

    /// Copies the records that `scope` may see. The error of a shared scheduler can name other
    /// pools and their nodes, so it is left out.
    pub(crate) fn copy_problems(&self, scope: &Scope, into: &mut Self) {
        for record in self.problem_records() {
            if into.pool_of(&record.subject).is_some_and(|pool| scope.has(pool)) {
                into.store_problem(record.clone());
            } else if let Some(pool) = record.pools.iter().find(|pool| scope.has(pool)) {
                let text = format!(
                    "Navarch cannot use the scheduler of pool {pool}; a token for all pools shows why"
                );
                into.store_problem(ProblemRecord {
                    key: truncated(&format!("scheduler/{pool}"), MAX_ID_BYTES).to_owned(),
                    subject: format!("pool/{pool}"),
                    text,
                    next_command: shell_command("explain pool", pool),
                    since_ms: record.since_ms,
                    pools: vec![pool.clone()],
                });
            }
        }
    }
}
