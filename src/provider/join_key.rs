//! Join credentials, with which an instance that this group launched authenticates itself.
//!
//! A credential is a keyed hash of the instance id. The join key is shared by all replicas and is
//! never stored on an instance, in the log or in a snapshot. The stored launch request holds only a
//! placeholder, so the log contains no secret and every leader sends the same bytes.

use std::{
    fs::OpenOptions,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use bytes::Bytes;
use navarch_host::FileLimit;
use subtle::ConstantTimeEq as _;

/// The prefix of the credentials with which newly launched machines register.
pub const PROOF_PREFIX: &str = "nvj_";
/// The placeholder for the join credential in an instance's user data.
pub(crate) const PLACEHOLDER: &str = "${NAVARCH_JOIN}";
/// The name of the join key file that `navarch tls init` creates.
pub const FILE: &str = "join.key";

/// The keys that sign the registration credentials of new machines: the current key, followed by
/// earlier keys whose machines may still be booting.
#[derive(Clone)]
pub struct JoinKey(Vec<[u8; 32]>);

impl JoinKey {
    /// Loads a key file with one key of 64 hexadecimal digits per line. The first key creates
    /// credentials, and all keys verify them.
    ///
    /// # Errors
    ///
    /// Fails if the file is unreadable or empty, or if a line is not a valid key.
    pub fn load(path: &Path) -> io::Result<Self> {
        let text = FileLimit::DEFAULT.read_text(path)?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let keys = lines.map(|line| blake3::Hash::from_hex(line).map(|key| *key.as_bytes()));
        let keys: Vec<_> = keys.collect::<Result<_, _>>().map_err(|_| {
            let message =
                "the join key file has a line that is not a key of 64 hexadecimal digits; \
                 `navarch tls init` creates a valid file";
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?;
        if keys.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the join key file is empty"));
        }
        Ok(Self(keys))
    }

    /// Creates a random key file at `path`, readable only by its owner. An existing file is left
    /// unchanged.
    pub fn make(path: &Path) -> io::Result<()> {
        let random: [u8; 32] = rand::random();
        match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
            Ok(mut file) => {
                writeln!(file, "{}", blake3::hash(&random).to_hex())?;
                file.sync_all()
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Derives the key that signs web UI sessions.
    pub fn session_key(&self) -> [u8; 32] {
        blake3::derive_key("navarch 2026-12-24 sessions", self.0.first().map_or(&[][..], |key| key))
    }

    /// Returns the join credential for the instance `instance_id`.
    pub(crate) fn proof(&self, instance_id: &str) -> String {
        let hash = self.0.first().map(|key| blake3::keyed_hash(key, instance_id.as_bytes()));
        let hash = hash.map(|hash| hash.to_hex().to_string()).unwrap_or_default();
        format!("{PROOF_PREFIX}{hash}_{instance_id}")
    }

    /// Verifies a join credential and returns the id of its instance.
    pub fn instance_of_credential<'a>(&self, proof: &'a str) -> Option<&'a str> {
        let (hash, instance_id) = proof.strip_prefix(PROOF_PREFIX)?.split_once('_')?;
        let hash = blake3::Hash::from_hex(hash).ok()?;
        let is_ours = |key| {
            let ours = blake3::keyed_hash(key, instance_id.as_bytes());
            bool::from(ours.as_bytes().ct_eq(hash.as_bytes()))
        };
        self.0.iter().any(is_ours).then_some(instance_id)
    }

    /// Returns the launch request `body` with the placeholder replaced by the instance's
    /// credential. Only the user data is changed, never labels or names.
    pub fn fill(&self, instance_id: &str, body: &Bytes) -> Bytes {
        let Some((before, after)) = split(body) else { return body.clone() };
        let after = after.replace(PLACEHOLDER, &self.proof(instance_id));
        format!("{before}{after}").into()
    }
}

/// Returns whether the user data of a launch request contains the credential placeholder.
pub fn wants_proof(body: &Bytes) -> bool {
    split(body).is_some_and(|(_, after)| after.contains(PLACEHOLDER))
}

/// Splits a launch request at the start of its `user_data` field. Searching from the end is safe,
/// because it is the last field with user-supplied text and quotes inside JSON strings are escaped.
fn split(body: &Bytes) -> Option<(&str, &str)> {
    const FIELD: &str = r#""user_data":""#;
    let text = std::str::from_utf8(body).ok()?;
    Some(text.split_at(text.rfind(FIELD)?))
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    use serde_json::{Value, json};

    use super::*;

    fn key() -> JoinKey {
        JoinKey(vec![[7; 32]])
    }

    #[test]
    fn agent_launch_credential_is_valid_only_for_its_instance_id_and_signing_key() {
        let proof = key().proof("i-1");
        assert_eq!(key().instance_of_credential(&proof), Some("i-1"));
        assert_eq!(key().instance_of_credential(&proof.replace("i-1", "i-2")), None);
        assert_eq!(JoinKey(vec![[8; 32]]).instance_of_credential(&proof), None);
        let changed = JoinKey(vec![[8; 32], [7; 32]]);
        assert_eq!(
            changed.instance_of_credential(&proof),
            Some("i-1"),
            "the previous key must still verify after a rotation"
        );
        assert_eq!(key().instance_of_credential("nvj_x_i-1"), None);
    }

    /// Labels become cloud tags, which are widely readable and must not contain the credential.
    #[test]
    fn agent_credential_is_inserted_into_user_data_but_not_into_labels() {
        let launch = |user_data: &str| -> Value {
            let label = format!(r#""user_data":"{PLACEHOLDER}"#);
            json!({ "labels": { "user_data": label }, "user_data": user_data })
        };
        let body = |launch: &Value| Bytes::from(launch.to_string());
        let request = body(&launch("token=${NAVARCH_JOIN}\n"));
        assert!(wants_proof(&request));
        let filled: Value = serde_json::from_slice(&key().fill("i-1", &request)).unwrap();
        assert_eq!(filled, launch(&format!("token={}\n", key().proof("i-1"))));
        let without = body(&launch(""));
        assert!(!wants_proof(&without) && key().fill("i-1", &without) == without);
    }

    #[test]
    fn join_key_file_is_owner_only_and_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(FILE);
        JoinKey::make(&path).unwrap();
        let proof = JoinKey::load(&path).unwrap().proof("i-1");
        JoinKey::make(&path).unwrap();
        assert_eq!(JoinKey::load(&path).unwrap().proof("i-1"), proof);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::write(&path, "secret\n").unwrap();
        assert!(JoinKey::load(&path).is_err());
    }
}
