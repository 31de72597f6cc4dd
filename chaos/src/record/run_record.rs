use std::{
    fs,
    path::{Path, PathBuf},
};

use navarch_host::FileLimit;
use serde::{Deserialize, Serialize};

use super::{
    AvailabilityRecord, BugRecord, FaultRecord, InvariantRecord, LoadPoint, RejoinRecord,
    SeedsRecord,
};
use crate::error::ChaosError;

/// All results of one run. Times within the record are relative to the start of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The subcommand, such as `sim`, `scenario`, `availability`, `power-loss` or `mutants`.
    pub run: String,
    /// The name of the scenario or measured fault.
    pub name: String,
    /// The command line that reproduces the run.
    pub command: String,
    /// The start time, in milliseconds since the Unix epoch.
    pub started_unix_ms: u64,
    /// The real duration of the run, in milliseconds.
    pub took_ms: u64,
    /// The output of `navarch version` for the binary under test.
    pub build: String,
    /// The first twelve hex digits of the binary's SHA-256 hash, which distinguish builds of the
    /// same version. Empty in older records.
    #[serde(default)]
    pub program: String,
    /// All faults, in time order.
    pub faults: Vec<FaultRecord>,
    /// The results of the final invariant checks.
    pub invariants: Vec<InvariantRecord>,
    /// Client throughput and latency in time order, or empty if not measured.
    pub load: Vec<LoadPoint>,
    /// Write downtime after faults, or empty if not measured.
    pub availability: Vec<AvailabilityRecord>,
    /// Recovery times of wiped replicas, or empty if not measured.
    #[serde(default)]
    pub rejoin: Vec<RejoinRecord>,
    /// Whether each deliberately injected bug was detected, if any were tested.
    #[serde(default)]
    pub bugs: Vec<BugRecord>,
    /// The simulation results, or `None` for a run with real processes.
    pub seeds: Option<SeedsRecord>,
}

impl RunRecord {
    /// Writes the record to a uniquely named file in `directory`, creating the directory if needed.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written.
    pub fn save(&self, directory: &Path) -> Result<PathBuf, ChaosError> {
        let name = format!("{}-{}-{}.json", self.run, file_name(&self.name), self.started_unix_ms);
        let path = directory.join(name);
        let failed =
            |source| ChaosError::System { what: format!("write {}", path.display()), source };
        let text = serde_json::to_string(self).map_err(|error| failed(error.into()))?;
        fs::create_dir_all(directory).and_then(|()| fs::write(&path, text)).map_err(failed)?;
        Ok(path)
    }

    /// Reads all records in `directory`, oldest first.
    ///
    /// # Errors
    ///
    /// Fails if the directory or a record cannot be read.
    pub fn load_all(directory: &Path) -> Result<Vec<Self>, ChaosError> {
        let failed = |path: &Path, source| ChaosError::System {
            what: format!("read {}", path.display()),
            source,
        };
        let mut records = Vec::new();
        let entries = fs::read_dir(directory).map_err(|source| failed(directory, source))?;
        for entry in entries {
            let path = entry.map_err(|source| failed(directory, source))?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let text =
                    FileLimit::DEFAULT.read(&path).map_err(|source| failed(&path, source))?;
                let record: Self =
                    serde_json::from_slice(&text).map_err(|error| failed(&path, error.into()))?;
                records.push(record);
            }
        }
        records.sort_by_key(|record| record.started_unix_ms);
        Ok(records)
    }
}

/// Replaces the characters in `name` that are unsafe in a file name.
fn file_name(name: &str) -> String {
    let kept = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    name.chars().map(kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_test_run_records_are_loaded_oldest_first() {
        let directory = tempfile::tempdir().unwrap();
        let record = |name: &str, started_unix_ms| RunRecord {
            run: "scenario".to_owned(),
            name: name.to_owned(),
            started_unix_ms,
            ..RunRecord::default()
        };
        let (later, earlier) = (record("a/b c", 2), record("z", 1));
        later.save(directory.path()).unwrap();
        earlier.save(directory.path()).unwrap();
        assert_eq!(RunRecord::load_all(directory.path()).unwrap(), [earlier, later]);
    }
}
