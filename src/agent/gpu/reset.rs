//! Resets the GPUs with the `nvidia-smi` of the installed driver.

use std::{
    io,
    path::Path,
    process::{Command, Output},
};

use super::driver_files::DriverFiles;

/// Resets all GPUs of the machine whose root directory is `root`, and returns the result of
/// `nvidia-smi`. Persistence mode keeps a GPU in use, so it is disabled during the reset.
///
/// # Errors
/// Fails if `nvidia-smi` cannot be found or started.
pub fn reset(root: &Path) -> io::Result<Output> {
    let found = DriverFiles::find(root);
    let Some((files, program)) =
        found.as_ref().and_then(|one| Some((one, one.nvidia_smi.as_ref()?)))
    else {
        return Err(io::Error::other(format!(
            "no driver with nvidia-smi is installed below {}",
            root.display()
        )));
    };
    if files.is_changing() {
        return Err(io::Error::other("the GPU Operator's driver container is not ready"));
    }
    // `LD_LIBRARY_PATH` would also select the C library next to NVML, which needs its own loader.
    let run = |arguments: &[&str]| {
        let output =
            Command::new(program).args(arguments).env("LD_PRELOAD", &files.library).output();
        output.map_err(|error| io::Error::other(format!("{}: {error}", program.display())))
    };
    let modes = run(&["--query-gpu=uuid,persistence_mode", "--format=csv,noheader"])?;
    let modes = String::from_utf8_lossy(&modes.stdout);
    let set_persistence = |mode: &str| {
        for gpu in modes.lines().filter_map(|line| line.trim().strip_suffix(", Enabled")) {
            if !run(&["-i", gpu, "-pm", mode]).is_ok_and(|output| output.status.success()) {
                tracing::error!(gpu, mode, "cannot set the persistence mode");
            }
        }
    };
    set_persistence("0");
    let result = run(&["--gpu-reset"]);
    set_persistence("1");
    result
}
