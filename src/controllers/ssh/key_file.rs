//! Checks that `ssh` can use a private key file. Errors never include the file's contents.

use std::{
    env, fs,
    io::{self, Read as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use base64::{Engine as _, prelude::BASE64_STANDARD_NO_PAD};

/// Number of leading bytes read to identify the key format.
const HEAD: u64 = 512;
/// The magic prefix of the OpenSSH private key format, which precedes the cipher name and its
/// length.
const OPENSSH: &[u8] = b"openssh-key-v1\0";

/// Expands a leading `~/` in `path` to the home directory of the replica's user.
pub(super) fn located(path: &str) -> PathBuf {
    let home =
        path.strip_prefix("~/").and_then(|rest| Some(Path::new(&env::var_os("HOME")?).join(rest)));
    home.unwrap_or_else(|| PathBuf::from(path))
}

/// Returns why the key at `path` is unusable and how to fix it, or `None` if the key appears valid.
pub(super) fn fault(path: &Path) -> Option<String> {
    let shown = path.display();
    let head = match head(path) {
        Ok(head) => head,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Some(format!("{shown} does not exist; every replica needs a copy of the key"));
        }
        Err(error) => {
            let remedy = "make the key a file that the replica's user can read";
            return Some(format!("{shown} cannot be read ({error}); {remedy}"));
        }
    };
    if let Some(mode) = insecure_mode(path) {
        let remedy = format!("`chmod 600 {shown}`");
        return Some(format!(
            "{shown} has mode {mode:04o}, and ssh refuses a key that others may read; {remedy}"
        ));
    }
    let head = String::from_utf8_lossy(&head);
    if head.starts_with("ssh-") || head.starts_with("ecdsa-") || head.starts_with("sk-") {
        return Some(format!("{shown} is a public key; specify the private key file instead"));
    }
    if !head.contains("PRIVATE KEY") {
        return Some(format!("{shown} is not a private key; create one with `ssh-keygen`"));
    }
    has_passphrase(&head).then(|| {
        let remedy = format!(
            "use a key without a passphrase, or remove the passphrase from a copy with \
             `ssh-keygen -p -f {shown}`"
        );
        format!("{shown} has a passphrase, which a replica cannot enter; {remedy}")
    })
}

fn head(path: &Path) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    fs::File::open(path)?.take(HEAD).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the file's mode if `ssh` would reject it as too permissive. `ssh` checks only files
/// owned by the current user.
fn insecure_mode(path: &Path) -> Option<u32> {
    let metadata = fs::metadata(path).ok()?;
    let mode = metadata.mode() & 0o777;
    let is_owner = metadata.uid() == rustix::process::getuid().as_raw();
    (is_owner && mode & 0o077 != 0).then_some(mode)
}

fn has_passphrase(head: &str) -> bool {
    if head.contains("ENCRYPTED") {
        return true;
    }
    let body: String = head.lines().skip(1).flat_map(str::chars).take(40).collect();
    let Ok(bytes) = BASE64_STANDARD_NO_PAD.decode(body) else { return false };
    // The cipher name follows a four-byte length field.
    bytes.strip_prefix(OPENSSH).and_then(|rest| rest.get(4..8)).is_some_and(|name| name != b"none")
}

#[cfg(test)]
mod tests {
    use std::{os::unix::fs::PermissionsExt as _, process::Command};

    use super::*;

    fn keygen(arguments: &[&str], path: &Path) {
        let mut keygen = Command::new("ssh-keygen");
        keygen.args(["-q", "-t", "ed25519", "-f"]).arg(path).args(arguments);
        assert!(keygen.status().unwrap().success());
    }

    #[test]
    fn unusable_ssh_keys_are_detected_before_use() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let message = |name: &str| fault(&path(name)).unwrap_or_default();
        assert!(
            message("none").contains("none does not exist; every replica"),
            "{}",
            message("none")
        );
        assert!(fault(folder.path()).unwrap().contains("cannot be read (Is a directory"));
        fs::write(path("text"), "hello").unwrap();
        fs::set_permissions(path("text"), fs::Permissions::from_mode(0o640)).unwrap();
        assert!(
            message("text").contains("text has mode 0640")
                && message("text").contains("`chmod 600 /")
        );
        fs::set_permissions(path("text"), fs::Permissions::from_mode(0o600)).unwrap();
        assert!(message("text").contains("text is not a private key"));
        if Command::new("ssh-keygen").arg("-?").output().is_err() {
            return;
        }
        keygen(&["-N", ""], &path("good"));
        assert_eq!(fault(&path("good")), None);
        keygen(&["-N", "secret"], &path("locked"));
        assert!(message("locked").contains("has a passphrase"), "{}", message("locked"));
        fs::set_permissions(path("good.pub"), fs::Permissions::from_mode(0o600)).unwrap();
        assert!(message("good.pub").contains("is a public key"));
    }
}
