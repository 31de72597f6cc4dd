use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc, time::Duration};

use navarch_fleet::LogTime;
use navarch_host::Mutex;
use navarch_proto::{api::ControllerReport, fleet::RejectionCode};

use super::watchdog::Passes;
use crate::{Committed, ProposeError};

/// The result of one run of a controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of steps that succeeded.
    pub steps: u32,
    /// Number of steps that failed and will be retried.
    pub failed: u32,
    /// Number of steps rejected as stale because the record changed after the controller read it.
    pub overtaken: u32,
    /// A one-line, human-readable summary. Empty if there was nothing to do.
    pub summary: String,
    /// The message of the most recent failure.
    pub last_error: String,
}

impl Report {
    /// Records the outcome of a proposed step. Returns `Break` if further proposals would fail for
    /// the same reason.
    pub fn proposed(&mut self, outcome: Result<Committed, ProposeError>) -> ControlFlow<()> {
        let error = match outcome {
            Ok(_) => {
                self.steps += 1;
                return ControlFlow::Continue(());
            }
            Err(error) => error,
        };
        let next = match (&error, error.rejection_code()) {
            // The record changed after the controller read it. This conflict is not a failure,
            // because the controller rereads the record on its next run.
            (_, Some(RejectionCode::Stale)) => {
                self.overtaken += 1;
                return ControlFlow::Continue(());
            }
            (_, Some(RejectionCode::Fenced)) => ControlFlow::Break(()),
            (ProposeError::Rejected { .. } | ProposeError::TooLarge { .. }, _) => {
                ControlFlow::Continue(())
            }
            (ProposeError::NotProposed { .. } | ProposeError::Unknown { .. }, _) => {
                ControlFlow::Break(())
            }
        };
        self.fail(error.to_string());
        next
    }

    /// Records a failed step.
    pub fn fail(&mut self, error: impl Into<String>) {
        self.failed += 1;
        self.last_error = error.into();
    }
}

/// The latest report of each controller in this replica's leader session.
#[derive(Clone, Debug, Default)]
pub struct Reports(Arc<Mutex<BTreeMap<&'static str, ControllerReport>>>, Arc<Passes>);

impl Reports {
    /// Returns the reports sorted by controller name. Empty unless this replica is the leader.
    pub fn all(&self) -> Vec<ControllerReport> {
        self.0.lock().values().cloned().collect()
    }

    pub(super) fn passes(&self) -> &Passes {
        &self.1
    }

    pub(super) fn failed(&self) -> Vec<ControllerReport> {
        let all = self.0.lock();
        all.values().filter(|report| report.failed > 0).cloned().collect()
    }

    pub(super) fn record(
        &self,
        name: &'static str,
        finished_wall_ms: u64,
        took: Duration,
        report: &Report,
    ) {
        let report = ControllerReport {
            controller: name.to_owned(),
            finished_at: Some(LogTime::from_ms(finished_wall_ms).to_timestamp()),
            duration_us: u64::try_from(took.as_micros()).unwrap_or(u64::MAX),
            steps: report.steps,
            failed: report.failed,
            summary: report.summary.clone(),
            last_error: report.last_error.clone(),
        };
        self.0.lock().insert(name, report);
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}
