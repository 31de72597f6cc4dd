//! `navarch snapshot save --data-dir`: a snapshot without a running replica.

use std::path::Path;

use navarch_cluster::{OfflineExport, OfflineExportError, export_directory};
use navarch_store::FleetMachine;

use crate::{
    blocking::blocking,
    failure::{Failure, FailureKind},
};

/// Writes the state in `directory`, up to log index `until`, to the file `output`.
pub(super) async fn write(
    directory: &Path,
    until: Option<u64>,
    output: &Path,
) -> Result<OfflineExport, Failure> {
    let real = |path: &Path| path.canonicalize().ok();
    if real(output)
        .zip(real(directory))
        .is_some_and(|(file, directory)| file.starts_with(directory))
    {
        let text = format!("the snapshot would be inside data directory {}", directory.display());
        return Err(Failure::usage(text).help("choose a file outside it"));
    }
    let (directory, output) = (directory.to_owned(), output.to_owned());
    blocking(move || {
        let (mut machine, _) = FleetMachine::new();
        export_directory(&directory, until, &mut machine, &output).map_err(|error| failure(&error))
    })
    .await
}

fn failure(error: &OfflineExportError) -> Failure {
    let text = format!("{error}; nothing was saved");
    match error {
        OfflineExportError::NoData(_) => Failure::new(FailureKind::NotFound, text),
        OfflineExportError::OutOfRange { .. } => {
            Failure::usage(text).help("pass one of them to --until-index")
        }
        OfflineExportError::Entry { index, .. } => Failure::refused(text).help(format!(
            "to save the state before that entry, add --until-index {}",
            index.saturating_sub(1)
        )),
        OfflineExportError::Running(_)
        | OfflineExportError::Damaged(_)
        | OfflineExportError::Store(_) => Failure::refused(text),
    }
}

/// Returns which entries of the snapshot may not have been committed, which it leaves out, and why
/// it may be the wrong state.
pub(super) fn notes(
    OfflineExport { last_index, last_term, committed, log_end, problem }: OfflineExport,
) -> Vec<String> {
    let entries = |after: u64, last: u64| match last - after {
        1 => format!("log entry {last}"),
        _ => format!("log entries {} to {last}", after + 1),
    };
    let uncertain = match committed < last_index {
        true => format!(
            "{} may not have been committed, so the snapshot may contain writes that were never \
             acknowledged",
            entries(committed, last_index)
        ),
        false => "all log entries in the snapshot were committed".to_owned(),
    };
    let omitted = match last_index < log_end {
        true => format!(
            "the snapshot leaves out {}, and any writes in them",
            entries(last_index, log_end)
        ),
        false => format!(
            "the last entry has term {last_term}; other replicas of the same group may have later \
             entries, so use the snapshot with the highest term, and then the highest index"
        ),
    };
    let problem = problem.map(|problem| format!("warning: the replica was unhealthy: {problem}"));
    [uncertain, omitted].into_iter().chain(problem).collect()
}
