//! Generates an HTML report and a Markdown summary from the records of all runs.
//!
//! | file | purpose |
//! |---|---|
//! | `digest` | [`Digest`]: the aggregated records, with the most important results first |
//! | `findings` | invariant results across all runs, violations first |
//! | `coverage` | how often each fault was injected, skipped or indeterminate |
//! | `simulated`, `newest` | simulation results, using the newest run of each seed |
//! | `html`, `sections`, `measured`, `planted` | the HTML layout, tables, measurements and planted bugs |
//! | `axis`, `timeline`, `around`, `strips` | charts: axes, a run's timeline, throughput around faults, downtime comparison |
//! | `markdown` | the Markdown summary |
//! | `format` | formatting of numbers, times and durations |
//!
//! Both formats list missing results, so that they are not mistaken for passes. All text from
//! records is escaped.

mod around;
mod axis;
mod coverage;
mod digest;
mod findings;
mod format;
mod html;
mod markdown;
mod measured;
mod newest;
mod planted;
mod sections;
mod simulated;
mod strips;
mod timeline;

#[cfg(test)]
mod page_test;

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
pub use digest::{Digest, Outcome};
pub use html::html;
pub use markdown::markdown;

use crate::{error::ChaosError, record::RunRecord};

/// Options for `navarch-chaos report`.
#[derive(Args, Clone, Debug)]
pub struct PageOptions {
    /// Directory that contains the run records
    pub directory: PathBuf,
    /// Output file for the HTML report
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Output file for the Markdown summary
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
}

/// Reads all records and writes the requested report files. Returns a one-line result, or the
/// Markdown summary if no file was requested.
///
/// # Errors
///
/// Fails if there are no records, a record cannot be read, or a file cannot be written.
pub fn write_page(options: &PageOptions) -> Result<String, ChaosError> {
    let records = RunRecord::load_all(&options.directory)?;
    if records.is_empty() {
        let problem = format!(
            "{} contains no records; create them by passing --record to a run",
            options.directory.display()
        );
        return Err(ChaosError::Tool { program: "the report".to_owned(), problem });
    }
    let digest = Digest::of(records);
    let outcome = digest.outcome().headline();
    let outcome = format!("{} records: {outcome}", digest.runs.len());
    let (page, short) = (&options.html, &options.markdown);
    if let Some(path) = page {
        write(path, &html(&digest))?;
    }
    if let Some(path) = short {
        write(path, &markdown(&digest))?;
    }
    Ok(if page.is_none() && short.is_none() { markdown(&digest) } else { outcome })
}

fn write(path: &Path, text: &str) -> Result<(), ChaosError> {
    fs::write(path, text).map_err(ChaosError::system(format!("write {}", path.display())))
}
