use std::path::Path;

use super::FaultControls;
use crate::{error::ChaosError, preload::Preload, proc::ReplicaPaths};

/// The C source of the disk and clock fault injection library, embedded in this binary.
const SOURCE: &str = include_str!("../../shim/shim.c");

/// The compiled `LD_PRELOAD` library that injects disk and clock faults. The file is deleted when
/// the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Shim(Preload);

impl Shim {
    /// Compiles the shim. Returns `Ok(Err(reason))` if this machine cannot build it, in which case
    /// the run should be skipped.
    ///
    /// # Errors
    ///
    /// Fails if compilation fails or the files cannot be written.
    pub async fn build() -> Result<Result<Self, String>, ChaosError> {
        Ok(Preload::compile("shim", SOURCE).await?.map(Self))
    }

    /// Creates the shim's control files for one replica under `directory`.
    ///
    /// # Errors
    ///
    /// Fails if the files cannot be created.
    pub fn controls(
        &self,
        directory: &Path,
        paths: &ReplicaPaths,
    ) -> Result<FaultControls, ChaosError> {
        let folder = directory.join(format!("{}.shim", paths.name));
        let made = FaultControls::prepare(&folder, &paths.data_dir, self.0.library());
        made.map_err(ChaosError::system(format!(
            "create the disk fault injection files for {}",
            paths.name
        )))
    }
}
