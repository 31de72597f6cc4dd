//! Writes the results of a run as `report.json` and `report.html`.
//!
//! | file | contents |
//! |---|---|
//! | `page` | the self-contained HTML report, without scripts |
//! | `chart` | time series charts as SVG |

mod chart;
mod page;

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{
    error::SimError,
    run::{FullRun, Run},
};

/// Writes `report.json` and `report.html` to a directory, creating it if needed. Returns the path
/// of the HTML file.
///
/// # Errors
///
/// Returns [`SimError::Write`] if the directory or a file cannot be written.
pub fn write(run: &Run, folder: &Path) -> Result<PathBuf, SimError> {
    write_full(&run.clone().into(), folder)
}

/// Like `write`, but includes the cost accounting and job metrics.
pub fn write_full(run: &FullRun, folder: &Path) -> Result<PathBuf, SimError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| SimError::Write { path, source }
    };
    fs::create_dir_all(folder).map_err(failed(folder))?;
    let json = folder.join("report.json");
    let text =
        serde_json::to_vec_pretty(run).map_err(std::io::Error::from).map_err(failed(&json))?;
    fs::write(&json, text).map_err(failed(&json))?;
    let html = folder.join("report.html");
    fs::write(&html, page::render(run)).map_err(failed(&html))?;
    Ok(html)
}
