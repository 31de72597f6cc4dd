use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit of open files to the hard limit. Each connection needs a descriptor, and
/// the usual soft limit is 1,024.
///
/// # Errors
/// Returns the system's error if the limit cannot be changed.
pub fn raise_open_files() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    }
    Ok(())
}

/// Returns the current limit of open files, which `prlimit` can change at any time.
pub fn open_files_limit() -> usize {
    let files = getrlimit(Resource::Nofile).current;
    files.and_then(|files| files.try_into().ok()).unwrap_or(usize::MAX)
}
