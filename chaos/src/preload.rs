use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use tempfile::TempDir;
use tokio::process::Command;

use crate::error::ChaosError;

/// C compilers to try, in order.
const COMPILERS: [&str; 3] = ["cc", "gcc", "clang"];

/// A C library that is compiled at run time for use with `LD_PRELOAD`. The file is deleted when the
/// last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Preload {
    library: PathBuf,
    _folder: Arc<TempDir>,
}

impl Preload {
    /// Compiles `source` into a library called `name`. Returns `Ok(Err(reason))` if this machine
    /// cannot build it, in which case the run should be skipped.
    ///
    /// # Errors
    ///
    /// Fails if compilation fails or the files cannot be written.
    pub(crate) async fn compile(
        name: &str,
        source: &str,
    ) -> Result<Result<Self, String>, ChaosError> {
        if !cfg!(target_os = "linux") {
            return Ok(Err(format!("the {name} requires Linux")));
        }
        let folder = tempfile::Builder::new().prefix(&format!("navarch-{name}-")).tempdir();
        let folder =
            folder.map_err(ChaosError::system(format!("create a directory for the {name}")))?;
        let file = folder.path().join(format!("{name}.c"));
        let library = folder.path().join(format!("{name}.so"));
        fs::write(&file, source)
            .map_err(ChaosError::system(format!("write the source of the {name}")))?;
        for compiler in COMPILERS {
            let built = Command::new(compiler)
                .args(["-std=gnu11", "-O2", "-shared", "-fPIC", "-fvisibility=hidden", "-pthread"])
                .arg("-o")
                .args([&library, &file])
                .arg("-ldl")
                .output()
                .await;
            // A C compiler that is not installed is skipped in favor of the next candidate.
            let Ok(output) = built else { continue };
            if output.status.success() {
                return Ok(Ok(Self { library, _folder: Arc::new(folder) }));
            }
            let problem = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            return Err(ChaosError::Tool { program: compiler.to_owned(), problem });
        }
        let tried = COMPILERS.join(", ");
        Ok(Err(format!("no C compiler found to build the {name}; tried {tried}")))
    }

    /// Returns the library path to put in `LD_PRELOAD`.
    pub(crate) fn library(&self) -> &Path {
        &self.library
    }
}
