//! Limits the CPU time of a process with a control group, as a container runtime does. See
//! `Documentation/scheduler/sched-bwc.rst` and `admin-guide/cgroup-v2.rst` of Linux.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The kernel's default period of a limit, in microseconds.
const PERIOD_US: u32 = 100_000;
const PROCESSES: &str = "cgroup.procs";

/// A limit that is lifted when it is dropped.
pub(crate) struct CpuLimit {
    directory: PathBuf,
    /// The control group that the process came from.
    origin: PathBuf,
    process_id: String,
}

impl CpuLimit {
    /// Limits a process to `percent` of one core. This usually needs root.
    pub(crate) fn set(process_id: u32, percent: u32) -> io::Result<Self> {
        let groups = fs::read_to_string(format!("/proc/{process_id}/cgroup"))?;
        let (root, quota_us) = (Path::new("/sys/fs/cgroup"), PERIOD_US / 100 * percent);
        let name = format!("navarch-chaos-{process_id}");
        let (directory, origin, file) = match (path_of(&groups, "cpu"), path_of(&groups, "")) {
            (Some(path), _) => {
                let origin = root.join("cpu").join(path);
                (origin.join(name), origin, "cpu.cfs_quota_us")
            }
            // In version 2, only the root can have both processes and limited children.
            (None, Some(path)) => (root.join(name), root.join(path), "cpu.max"),
            (None, None) => return Err(io::ErrorKind::Unsupported.into()),
        };
        fs::create_dir(&directory)?;
        let limit = Self { directory, origin, process_id: process_id.to_string() };
        fs::write(limit.directory.join(file), quota_us.to_string())?;
        fs::write(limit.directory.join(PROCESSES), &limit.process_id)?;
        Ok(limit)
    }
}

impl Drop for CpuLimit {
    fn drop(&mut self) {
        // The process may have exited.
        let _ = fs::write(self.origin.join(PROCESSES), &self.process_id);
        let _ = fs::remove_dir(&self.directory);
    }
}

/// Returns the path for `controller` in the lines `ID:CONTROLLERS:/PATH`; see cgroups(7).
fn path_of<'a>(groups: &'a str, controller: &str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        controllers.split(',').any(|one| one == controller).then_some(path)
    })
}
