//! Reboots the machine from a container that shares its PID namespace.

use std::{ffi::c_int, fs, io, io::Read as _, path::Path};

/// `SIGRTMIN+5` of glibc, which starts `reboot.target` (systemd(1), "Signals"). The number is fixed,
/// because this binary's C library may have another `SIGRTMIN` than that of systemd.
const REBOOT: c_int = 39;

// SAFETY: This is the signature of kill(2), which accesses no memory of the caller.
unsafe extern "C" {
    safe fn kill(pid: c_int, signal: c_int) -> c_int;
}

/// Requests an orderly reboot from process 1.
///
/// # Errors
/// Fails unless that process is systemd, because the signal could mean anything to another one.
pub fn request() -> io::Result<()> {
    if fs::read_link("/proc/self")? != Path::new(&std::process::id().to_string()) {
        return Err(io::Error::other("/proc belongs to another PID namespace"));
    }
    let mut name = String::new();
    fs::File::open("/proc/1/comm")?.take(64).read_to_string(&mut name)?;
    if name != "systemd\n" {
        return Err(io::Error::other(format!("process 1 is {:?}, not systemd", name.trim())));
    }
    if kill(1, REBOOT) == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
