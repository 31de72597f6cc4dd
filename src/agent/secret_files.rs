//! On-disk storage for the node's secrets.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

/// The node secret's file name depends on whether the control plane has accepted the secret yet.
const ACCEPTED: &str = "secret";
const OFFERED: &str = "secret.new";
/// File name of the secret that the next rotation activates.
const NEXT: &str = "secret.next";
/// File name of the previous secrets, one per line, newest first.
const EARLIER: &str = "secrets.old";
/// Number of previous secrets to keep. With daily rotation, this covers restoring the control plane
/// from a month-old backup.
const MAX_PREVIOUS: usize = 30;
/// Age at which a secret is rotated.
const AGE: Duration = Duration::from_hours(24);

pub(super) struct SecretFiles(PathBuf);

impl SecretFiles {
    pub(super) fn new(folder: &Path) -> Self {
        Self(folder.to_owned())
    }

    /// Returns the node secret and whether the control plane has accepted it. Generates a secret if
    /// there is none.
    pub(super) fn read_or_make(&self) -> io::Result<(String, bool)> {
        for (name, is_accepted) in [(ACCEPTED, true), (OFFERED, false)] {
            if let Some(secret) = self.read(name)? {
                return Ok((secret, is_accepted));
            }
        }
        self.make(OFFERED).map(|secret| (secret, false))
    }

    /// Returns the secret that the control plane has accepted.
    pub(super) fn accepted(&self) -> io::Result<Option<String>> {
        self.read(ACCEPTED)
    }

    /// Marks the secret that the agent offered at registration as accepted, by renaming its file.
    pub(super) fn keep_offered(&self) -> io::Result<()> {
        match fs::rename(self.0.join(OFFERED), self.0.join(ACCEPTED)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the next secret, generating it if needed. It stays the same until
    /// [`SecretFiles::replace`] is called.
    pub(super) fn next(&self) -> io::Result<String> {
        self.read(NEXT)?.map_or_else(|| self.make(NEXT), Ok)
    }

    /// Makes `secret` the current secret and adds the old one to the previous secrets.
    pub(super) fn replace(&self, secret: &str) -> io::Result<()> {
        let mut earlier = self.earlier();
        earlier.retain(|one| one != secret);
        if let Some(present) = self.read(ACCEPTED)?.filter(|present| present != secret) {
            earlier.insert(0, present);
        }
        earlier.truncate(MAX_PREVIOUS);
        self.write(EARLIER, &earlier.join("\n"))?;
        self.write(ACCEPTED, secret)?;
        match fs::remove_file(self.0.join(NEXT)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the previous secrets, newest first.
    pub(super) fn earlier(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.join(EARLIER)).unwrap_or_default();
        text.lines().filter(|line| is_complete(line)).map(ToOwned::to_owned).collect()
    }

    /// Returns whether the secret is due for rotation at `wall_ms`. A clock that jumps backward
    /// only delays the rotation.
    pub(super) fn is_old(&self, wall_ms: u64) -> bool {
        let written = fs::metadata(self.0.join(ACCEPTED)).and_then(|file| file.modified());
        written.is_ok_and(|at| at + AGE <= UNIX_EPOCH + Duration::from_millis(wall_ms))
    }

    /// Reads a secret file. A secret truncated by a full disk is treated as missing, which is safe
    /// because it was never sent to the control plane. A corrupt secret is also treated as missing,
    /// because the control plane would reject it.
    fn read(&self, name: &str) -> io::Result<Option<String>> {
        match fs::read(self.0.join(name)) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).trim().to_owned())
                .filter(|text| is_complete(text))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn make(&self, name: &str) -> io::Result<String> {
        let random: [u8; 32] = rand::random();
        let secret = blake3::hash(&random).to_hex().to_string();
        self.write(name, &secret)?;
        Ok(secret)
    }

    /// Atomically writes a file that only its owner can read.
    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        let (path, new) = (self.0.join(name), self.0.join(format!("{name}.tmp")));
        let _ = fs::remove_file(&new);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
        writeln!(file, "{text}")?;
        file.sync_all()?;
        fs::rename(new, path)
    }
}

fn is_complete(secret: &str) -> bool {
    secret.len() == 64 && secret.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn secret_is_persisted_with_owner_only_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let files = SecretFiles::new(folder.path());
        let (secret, is_accepted) = files.read_or_make().unwrap();
        assert!(!is_accepted && secret.len() == 64);
        assert_eq!(files.read_or_make().unwrap(), (secret.clone(), false));
        let offered = fs::metadata(folder.path().join(OFFERED)).unwrap();
        assert_eq!(offered.permissions().mode() & 0o777, 0o600);
        files.keep_offered().unwrap();
        assert_eq!(files.read_or_make().unwrap(), (secret.clone(), true));
        fs::write(folder.path().join(ACCEPTED), "cut").unwrap();
        assert_ne!(files.read_or_make().unwrap().0, secret);
    }

    #[test]
    fn rotation_keeps_a_bounded_list_of_previous_secrets() {
        let folder = tempfile::tempdir().unwrap();
        let files = SecretFiles::new(folder.path());
        let (first, _) = files.read_or_make().unwrap();
        files.keep_offered().unwrap();
        let written = fs::metadata(folder.path().join(ACCEPTED)).unwrap().modified().unwrap();
        let later =
            |age: Duration| (written + age).duration_since(UNIX_EPOCH).unwrap().as_secs() * 1_000;
        assert!(!files.is_old(later(AGE / 2)) && files.is_old(later(AGE * 2)));
        let next = files.next().unwrap();
        assert_eq!(
            files.next().unwrap(),
            next,
            "the next secret must be stable, because the group may already have its hash"
        );
        files.replace(&next).unwrap();
        assert_eq!(files.read_or_make().unwrap(), (next.clone(), true));
        assert_eq!(files.earlier(), std::slice::from_ref(&first));
        files.replace(&first).unwrap();
        assert_eq!(files.earlier(), [next]);
        for _ in 0..40 {
            let next = files.next().unwrap();
            files.replace(&next).unwrap();
        }
        assert_eq!(files.earlier().len(), MAX_PREVIOUS);
    }
}
