//! Resets GPUs with the `nvidia-smi` of the installed driver.

use std::{
    io,
    os::unix::fs::chroot,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use super::driver_files::DriverFiles;

/// Resets the GPU with this UUID, or else all GPUs, of the machine whose root directory is `root`.
/// Returns the result of `nvidia-smi`. Persistence mode keeps a GPU in use, so it is disabled during
/// the reset. This can change the root directory of the process.
///
/// # Errors
/// Fails if `nvidia-smi` cannot be found or started.
pub fn reset(root: &Path, gpu: Option<&str>) -> io::Result<Output> {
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
    let [program, library] = enter(files, [program, &files.library])?;
    // `LD_LIBRARY_PATH` would also select the C library next to NVML, which needs its own loader.
    let run = |arguments: &[&str]| {
        let mut command = Command::new(&program);
        let output =
            command.args(arguments).env("LD_PRELOAD", &library).stdin(Stdio::piped()).output();
        output.map_err(|error| io::Error::other(format!("{}: {error}", program.display())))
    };
    let modes = run(&["--query-gpu=uuid,persistence_mode", "--format=csv,noheader"])?;
    let modes = String::from_utf8_lossy(&modes.stdout);
    let set_persistence = |mode: &str| {
        let persistent = modes.lines().filter_map(|line| line.trim().strip_suffix(", Enabled"));
        for gpu in persistent.filter(|uuid| gpu.is_none_or(|gpu| gpu == *uuid)) {
            if !run(&["-i", gpu, "-pm", mode]).is_ok_and(|output| output.status.success()) {
                tracing::error!(gpu, mode, "cannot set the persistence mode");
            }
        }
    };
    set_persistence("0");
    let result = gpu.map_or_else(|| run(&["--gpu-reset"]), |gpu| run(&["--gpu-reset", "-i", gpu]));
    set_persistence("1");
    result
}

/// Enters the driver's root directory if its daemons run there, because NVML looks for them at fixed
/// paths. Returns the paths that `paths` then have. Source: NVIDIA/gpu-operator#118.
fn enter(files: &DriverFiles, paths: [&PathBuf; 2]) -> io::Result<[PathBuf; 2]> {
    if files.root == Path::new("/") || !files.has_daemon() {
        return Ok(paths.map(PathBuf::clone));
    }
    chroot(&files.root).and_then(|()| std::env::set_current_dir("/")).map_err(|error| {
        io::Error::other(format!(
            "cannot enter {} to reach the driver's daemons: {error}",
            files.root.display()
        ))
    })?;
    Ok(paths.map(|path| Path::new("/").join(path.trim_prefix(&files.root))))
}
