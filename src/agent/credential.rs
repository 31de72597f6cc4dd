//! The agent's credential. The agent authenticates with its startup token, which may be shared with
//! other nodes, until the control plane accepts a per-node secret.

use std::{io, path::Path};

use navarch_client::{CallError, Client};
use navarch_host::{Mutex, MutexGuard};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;
use tonic::Code;

use super::{AgentError, secret_files::SecretFiles};

/// The credential that the agent uses for its calls to the control plane.
pub(super) struct Credential {
    base: Client,
    node_id: String,
    node_secret: Option<SecretState>,
}

struct SecretState {
    files: SecretFiles,
    current: Mutex<NodeSecret>,
}

/// A per-node secret and a client that authenticates with it.
#[derive(Clone)]
pub(super) struct NodeSecret {
    pub(super) client: Client,
    pub(super) hash: Vec<u8>,
    secret: String,
    /// Whether the control plane has accepted this secret.
    is_accepted: bool,
}

impl Credential {
    /// Loads or creates the node's secret in `folder`. Without a folder, only the startup token is
    /// used.
    pub(super) fn open(
        base: Client,
        node_id: &str,
        folder: Option<&Path>,
    ) -> Result<Self, AgentError> {
        let mut credential = Self { base, node_id: node_id.to_owned(), node_secret: None };
        if let Some(folder) = folder {
            let unusable = |source| AgentError::StateDir { path: folder.to_owned(), source };
            let files = SecretFiles::new(folder);
            let (secret, is_accepted) = files.read_or_make().map_err(unusable)?;
            match credential.base.check_takes_tokens() {
                Ok(()) => {}
                Err(error) if is_accepted => return Err(AgentError::Client(error)),
                // This agent has no token, so its group requires none and accepts no secret.
                Err(_) => return Ok(credential),
            }
            let current = credential.with_secret(secret, is_accepted).map_err(unusable)?;
            credential.node_secret = Some(SecretState { files, current: Mutex::new(current) });
        }
        Ok(credential)
    }

    fn with_secret(&self, secret: String, is_accepted: bool) -> io::Result<NodeSecret> {
        let client =
            self.base.with_token(&token(&secret, &self.node_id)).map_err(io::Error::other)?;
        Ok(NodeSecret { client, hash: hash(&secret), secret, is_accepted })
    }

    /// Returns a client that authenticates with the active credential.
    pub(super) fn client(&self) -> Client {
        match &self.node_secret {
            Some(node_secret) if node_secret.read().is_accepted => {
                node_secret.read().client.clone()
            }
            _ => self.base.clone(),
        }
    }

    /// Returns whether the active credential is the node secret.
    pub(super) fn uses_node_secret(&self) -> bool {
        self.node_secret.as_ref().is_some_and(|node_secret| node_secret.read().is_accepted)
    }

    /// Returns whether a call failed because a replica rejected the node secret.
    pub(super) fn is_refused(&self, error: &CallError) -> bool {
        self.uses_node_secret() && error.code() == Code::Unauthenticated
    }

    /// Returns the hash of the node secret to send to the control plane. It is empty if there is no
    /// secret.
    pub(super) fn hash(&self) -> Vec<u8> {
        self.node_secret
            .as_ref()
            .map(|node_secret| node_secret.read().hash.clone())
            .unwrap_or_default()
    }

    /// Switches to the node secret if the control plane accepted it, and to the startup token
    /// otherwise.
    pub(super) fn set_secret_accepted(&self, is_accepted: bool) {
        let Some(node_secret) = &self.node_secret else { return };
        if is_accepted && let Err(error) = node_secret.files.keep_offered() {
            // Failing to rename the secret's file is harmless. After a restart, the agent
            // authenticates with the startup token and offers the same secret again.
            tracing::warn!(%error, "the replica group accepted the new node secret, but its file could not be renamed; the \
                 secret will be offered again after a restart");
        }
        node_secret.write(|current| current.is_accepted = is_accepted);
    }

    /// Returns the previous node secrets, newest first. A control plane that was restored from a
    /// backup may accept one of them.
    pub(super) fn earlier(&self) -> Vec<NodeSecret> {
        let Some(node_secret) = &self.node_secret else { return Vec::new() };
        let earlier = node_secret.files.earlier().into_iter();
        earlier.filter_map(|secret| self.with_secret(secret, true).ok()).collect()
    }

    /// Makes a previous node secret the active one.
    pub(super) fn return_to(&self, earlier: NodeSecret) {
        let Some(node_secret) = &self.node_secret else { return };
        if let Err(error) = node_secret.files.replace(&earlier.secret) {
            tracing::warn!(
                %error,
                "switched back to an earlier node secret, but failed to save the change; the agent \
                 will switch again after a restart"
            );
        }
        node_secret.write(|current| *current = earlier);
    }

    /// Returns whether the node secret is due for rotation at `wall_ms`.
    pub(super) fn is_due(&self, wall_ms: u64) -> bool {
        self.node_secret.as_ref().is_some_and(|node_secret| {
            node_secret.read().is_accepted && node_secret.files.is_old(wall_ms)
        })
    }

    /// Returns the hash of the secret that the next rotation will activate.
    pub(super) fn next_hash(&self) -> io::Result<Vec<u8>> {
        match &self.node_secret {
            Some(node_secret) => node_secret.files.next().map(|secret| hash(&secret)),
            None => Ok(Vec::new()),
        }
    }

    /// Completes a rotation by replacing the node's current secret with the new one.
    pub(super) fn activate_next(&self) -> io::Result<()> {
        let Some(node_secret) = &self.node_secret else { return Ok(()) };
        let next = self.with_secret(node_secret.files.next()?, true)?;
        node_secret.files.replace(&next.secret)?;
        node_secret.write(|current| *current = next);
        Ok(())
    }
}

impl SecretState {
    fn read(&self) -> MutexGuard<'_, NodeSecret> {
        self.current.lock()
    }

    fn write(&self, change: impl FnOnce(&mut NodeSecret)) {
        change(&mut self.current.lock());
    }
}

fn token(secret: &str, node_id: &str) -> SecretString {
    format!("nvn_{secret}_{}", utf8_percent_encode(node_id, NON_ALPHANUMERIC)).into()
}

/// Returns the token of the agent whose state directory is `folder`, if its node has a secret.
///
/// # Errors
///
/// Fails if the secret's file cannot be read.
pub fn node_token(folder: &Path, node_id: &str) -> io::Result<Option<SecretString>> {
    Ok(SecretFiles::new(folder).accepted()?.map(|secret| token(&secret, node_id)))
}

fn hash(secret: &str) -> Vec<u8> {
    blake3::hash(secret.as_bytes()).as_bytes().to_vec()
}
