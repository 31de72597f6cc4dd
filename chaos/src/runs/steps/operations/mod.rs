//! Runs each kind of node operation once in a new replica group, and crashes the leader before and
//! after each step of the operation.
//!
//! | file | purpose |
//! |---|---|
//! | `cases` | the operations, their crash points and their expected results |
//! | `trial` | runs one case |
//! | `verdict` | compares the event log and the fake cloud's records with the case |

mod cases;
mod trial;
mod verdict;

use serde::Serialize;

use crate::{error::ChaosError, host::Host, proc::GroupOptions, report::Report, runs::progress};

/// The result of crashing the leader during one kind of node operation.
#[derive(Clone, Debug, Serialize)]
pub struct OperationResult {
    /// The name of the test case, as passed to `--operation`.
    pub name: String,
    /// The points in the node operation at which a leader crashed or was killed.
    pub crashes: Vec<String>,
    /// The operations that the event log shows, each with its steps.
    pub operations: Vec<String>,
    /// The duration of the case, in milliseconds.
    pub took_ms: u64,
}

impl OperationResult {
    pub(super) fn row(&self) -> Vec<String> {
        let (crashes, operations) = (self.crashes.len(), self.operations.join(" | "));
        vec![self.name.clone(), format!("{crashes} leader crashes; {operations}")]
    }
}

/// The results of `navarch-chaos steps --operation`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct OperationsReport {
    /// The result for each kind of operation.
    pub operations: Vec<OperationResult>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Returns the names of the kinds of node operation that [`operation_steps`] can test.
pub fn operation_names() -> Vec<&'static str> {
    cases::all().iter().map(|case| case.name).collect()
}

/// Crashes the leader before and after each step of the named kinds of operation. Each operation
/// must run each of its steps once, and have exactly the expected effect.
///
/// # Errors
///
/// Fails if a name is unknown or a group does not start.
pub async fn operation_steps(
    host: &Host,
    group: &GroupOptions,
    names: &[impl AsRef<str>],
) -> Result<OperationsReport, ChaosError> {
    let (cases, mut report) = (cases::all(), OperationsReport::default());
    for name in names.iter().map(AsRef::as_ref) {
        let case = cases.iter().find(|case| case.name == name).ok_or_else(|| ChaosError::Tool {
            program: "navarch-chaos steps".to_owned(),
            problem: format!("{name:?} is not one of {}", operation_names().join(", ")),
        })?;
        let (result, violations) = trial::run(host, group, case).await?;
        report.violations.extend(violations.iter().map(|what| format!("{name}: {what}")));
        progress::print_progress(report.operations.len() + 1, 0, &result.row().join(": "));
        report.operations.push(result);
    }
    Ok(report)
}

impl Report for OperationsReport {
    fn rows(&self) -> Vec<Vec<String>> {
        self.operations.iter().map(OperationResult::row).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
