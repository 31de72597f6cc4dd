//! By what a machine that was bought for this group proves which one it is.
//!
//! The proof is a keyed hash of the order's id under a key that all replicas have and that no machine, log or snapshot holds. Its place
//! is kept free in the order, so that the log has no secret and each leader sends the same bytes.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use bytes::Bytes;
use subtle::ConstantTimeEq as _;

/// What the proofs of machines begin with.
pub const PROOF_PREFIX: &str = "nvj_";
/// Where the proof goes in what a machine runs at its first boot.
pub(crate) const PLACEHOLDER: &str = "${NAVARCH_JOIN}";
/// The file that `navarch tls init` makes.
pub const FILE: &str = "join.key";

/// The group's key, and those before it whose machines may still be booting.
#[derive(Clone)]
pub struct JoinKey(Vec<[u8; 32]>);

impl JoinKey {
    /// A file of keys, 64 hexadecimal digits a line: the first one is used, the others admit as well.
    ///
    /// # Errors
    ///
    /// It cannot be read, or a line is no key.
    pub fn load(path: &Path) -> io::Result<Self> {
        let text = fs::read_to_string(path)?;
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let keys = lines.map(|line| blake3::Hash::from_hex(line).map(|key| *key.as_bytes()));
        let keys: Vec<_> = keys.collect::<Result<_, _>>().map_err(|_| {
            let message =
                "a line is no key of 64 hexadecimal digits; `navarch tls init` makes such a file";
            io::Error::new(io::ErrorKind::InvalidData, message)
        })?;
        if keys.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it holds no key"));
        }
        Ok(Self(keys))
    }

    /// Makes a new one at `path`, for its owner's eyes alone; one that is there stays.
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

    /// Under what the replicas make sessions of browsers.
    pub fn session_key(&self) -> [u8; 32] {
        blake3::derive_key("navarch 2026-12-24 sessions", self.0.first().map_or(&[][..], |key| key))
    }

    /// By what the machine of the order `instance_id` is admitted.
    pub(crate) fn proof(&self, instance_id: &str) -> String {
        let hash = self.0.first().map(|key| blake3::keyed_hash(key, instance_id.as_bytes()));
        let hash = hash.map(|hash| hash.to_hex().to_string()).unwrap_or_default();
        format!("{PROOF_PREFIX}{hash}_{instance_id}")
    }

    /// The order whose machine has that proof.
    pub fn order_of<'a>(&self, proof: &'a str) -> Option<&'a str> {
        let (hash, instance_id) = proof.strip_prefix(PROOF_PREFIX)?.split_once('_')?;
        let hash = blake3::Hash::from_hex(hash).ok()?;
        let is_ours = |key| {
            let ours = blake3::keyed_hash(key, instance_id.as_bytes());
            bool::from(ours.as_bytes().ct_eq(hash.as_bytes()))
        };
        self.0.iter().any(is_ours).then_some(instance_id)
    }

    /// An order's body with the machine's proof in its place. Labels and names stay as they are: only the text that the machine runs
    /// has such a place.
    pub fn fill(&self, instance_id: &str, body: &Bytes) -> Bytes {
        let Some((before, after)) = split(body) else { return body.clone() };
        let after = after.replace(PLACEHOLDER, &self.proof(instance_id));
        format!("{before}{after}").into()
    }
}

/// Whether an order's body has a place for the proof.
pub fn wants_proof(body: &Bytes) -> bool {
    split(body).is_some_and(|(_, after)| after.contains(PLACEHOLDER))
}

/// An order's body before and after the text that the machine runs. It is the last of the fields that people's text is in, and
/// quotation marks within texts are escaped.
fn split(body: &Bytes) -> Option<(&str, &str)> {
    const FIELD: &str = r#""user_data":""#;
    let text = std::str::from_utf8(body).ok()?;
    Some(text.split_at(text.rfind(FIELD)?))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use serde_json::{Value, json};

    use super::*;

    fn key() -> JoinKey {
        JoinKey(vec![[7; 32]])
    }

    /// Without it a machine could register as another one.
    #[test]
    fn a_proof_is_of_one_machine() {
        let proof = key().proof("i-1");
        assert_eq!(key().order_of(&proof), Some("i-1"));
        assert_eq!(key().order_of(&proof.replace("i-1", "i-2")), None);
        assert_eq!(JoinKey(vec![[8; 32]]).order_of(&proof), None);
        let changed = JoinKey(vec![[8; 32], [7; 32]]);
        assert_eq!(changed.order_of(&proof), Some("i-1"), "after a change of the key");
        assert_eq!(key().order_of("nvj_x_i-1"), None);
    }

    /// Without it the proof would be in the log, or in tags that everybody can read in the cloud.
    #[test]
    fn only_what_the_machine_runs_gets_the_proof() {
        let order = |user_data: &str| -> Value {
            let label = format!(r#""user_data":"{PLACEHOLDER}"#);
            json!({ "labels": { "user_data": label }, "user_data": user_data })
        };
        let body = |order: &Value| Bytes::from(order.to_string());
        let asked = body(&order("token=${NAVARCH_JOIN}\n"));
        assert!(wants_proof(&asked));
        let filled: Value = serde_json::from_slice(&key().fill("i-1", &asked)).unwrap();
        assert_eq!(filled, order(&format!("token={}\n", key().proof("i-1"))));
        let without = body(&order(""));
        assert!(!wants_proof(&without) && key().fill("i-1", &without) == without);
    }

    /// Without it other users of a replica's machine could read the key, or a second `tls init` replace it.
    #[test]
    fn a_key_is_made_once_and_for_its_owner() {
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
