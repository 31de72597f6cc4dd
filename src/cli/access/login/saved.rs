//! Session tokens on disk. There is one file for each replica address, so that a token is never
//! sent to another group.

use std::{
    fs,
    io::{self, Write as _},
    path::PathBuf,
};

use secrecy::SecretString;

use crate::{context_file, failure::Failure, settings::read_token};

fn path(endpoint: &str) -> Option<PathBuf> {
    let name = blake3::hash(endpoint.trim_end_matches('/').as_bytes()).to_hex();
    Some(context_file::default_path()?.with_file_name("sessions").join(&name[..32]))
}

/// Returns the saved session token, if the same one is saved for every address in `endpoints`.
pub(crate) fn read(endpoints: &[String]) -> Option<SecretString> {
    let mut tokens = endpoints.iter().map(|endpoint| read_token(&path(endpoint)?).ok());
    let first = tokens.next()??;
    tokens.all(|other| other.as_ref() == Some(&first)).then(|| first.into())
}

pub(super) fn write(endpoints: &[String], token: &str) -> Result<(), Failure> {
    let write = |endpoint: &String| -> io::Result<()> {
        let path = path(endpoint).ok_or_else(|| io::Error::other("there is no home directory"))?;
        let directory = path.with_file_name("");
        fs::create_dir_all(&directory)?;
        // The temporary file is created readable only by its owner, which protects the token.
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        writeln!(file, "{token}")?;
        file.persist(path)?;
        Ok(())
    };
    endpoints.iter().try_for_each(write).map_err(|error| {
        Failure::refused(format!("cannot save the session: {error}"))
            .help("set XDG_CONFIG_HOME to a writable directory")
    })
}

/// Deletes the saved session tokens. Errors are ignored, because the token of an ended session is
/// harmless.
pub(super) fn remove(endpoints: &[String]) {
    for path in endpoints.iter().filter_map(|endpoint| path(endpoint)) {
        let _ = fs::remove_file(path);
    }
}
