//! The local admin token, which gives full access to anyone who can read the replica's data
//! directory and thus already controls its state. The token is regenerated on each start and is
//! valid only on this replica.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use secrecy::SecretString;

use super::Options;

/// The name of the token file in the data directory.
const FILE: &str = "admin.token";

/// Generates and saves the local admin token, and returns it with the replica's name. Returns
/// `None` if there is no data directory or the write fails.
pub(super) fn token(options: &Options) -> Option<(SecretString, String)> {
    let replica = &options.config.replica;
    let directory = options.data_dir();
    if !directory.is_dir() {
        return None;
    }
    let random: [u8; 32] = rand::random();
    let secret = format!("nvr_local_{}", blake3::hash(&random).to_hex());
    match write(directory, &secret) {
        Ok(()) => Some((secret.into(), replica.name.clone())),
        Err(error) => {
            let path = directory.join(FILE);
            tracing::warn!(path = %path.display(), %error, "failed to write the local admin token");
            None
        }
    }
}

/// Writes the token file atomically. The file is readable only by its owner from the moment it is
/// created.
fn write(directory: &Path, secret: &str) -> io::Result<()> {
    let (path, new) = (directory.join(FILE), directory.join("admin.token.new"));
    let _ = fs::remove_file(&new);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    writeln!(file, "{secret}")?;
    fs::rename(new, path)
}
