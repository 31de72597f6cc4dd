use std::{env, path::PathBuf};

use crate::error::ChaosError;

/// Returns the binary under test: `given`, or the `navarch` in the same directory as the current
/// executable.
///
/// # Errors
///
/// Fails if the file does not exist.
pub fn navarch_program(given: Option<PathBuf>) -> Result<PathBuf, ChaosError> {
    let path = match given {
        Some(path) => path,
        None => {
            let own =
                env::current_exe().map_err(ChaosError::system("find the current executable"))?;
            own.with_file_name("navarch")
        }
    };
    if path.is_file() { Ok(path) } else { Err(ChaosError::NoProgram { path }) }
}

/// Validates a binary path from the command line, so that a run does not fail halfway through.
///
/// # Errors
///
/// Fails if the file does not exist.
pub fn named_program(text: &str) -> Result<PathBuf, String> {
    let path = PathBuf::from(text);
    if path.is_file() { Ok(path) } else { Err("there is no such program".to_owned()) }
}
