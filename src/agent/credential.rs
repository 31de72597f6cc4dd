//! With what an agent speaks for its node: the token that it was started with, which others may have as well, until the group has
//! taken a secret of the node's own.

use std::{
    io,
    path::Path,
    sync::{PoisonError, RwLock, RwLockReadGuard},
};

use navarch_client::{CallError, Client};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;
use tonic::Code;

use super::{AgentError, secret_files::SecretFiles};

/// What an agent calls with.
pub(super) struct Credential {
    base: Client,
    /// Percent-encoded.
    node_id: String,
    own: Option<Own>,
}

struct Own {
    files: SecretFiles,
    speaking: RwLock<Speaking>,
}

/// The node's own secret.
#[derive(Clone)]
pub(super) struct Speaking {
    pub(super) client: Client,
    pub(super) hash: Vec<u8>,
    secret: String,
    /// The group takes it.
    is_taken: bool,
}

impl Credential {
    /// That of the node `node_id`, whose secret is kept in `folder`; without one it has none.
    pub(super) fn open(
        base: Client,
        node_id: &str,
        folder: Option<&Path>,
    ) -> Result<Self, AgentError> {
        let node_id = utf8_percent_encode(node_id, NON_ALPHANUMERIC).to_string();
        let mut credential = Self { base, node_id, own: None };
        if let Some(folder) = folder {
            let unusable = |source| AgentError::StateDir { path: folder.to_owned(), source };
            let files = SecretFiles::new(folder);
            let (secret, is_taken) = files.read_or_make().map_err(unusable)?;
            let speaking = credential.speaking(secret, is_taken).map_err(unusable)?;
            credential.own = Some(Own { files, speaking: RwLock::new(speaking) });
        }
        Ok(credential)
    }

    fn speaking(&self, secret: String, is_taken: bool) -> io::Result<Speaking> {
        let token = SecretString::from(format!("nvn_{secret}_{}", self.node_id));
        let client = self.base.with_token(&token).map_err(io::Error::other)?;
        Ok(Speaking { client, hash: hash(&secret), secret, is_taken })
    }

    /// What calls are made with now.
    pub(super) fn client(&self) -> Client {
        match &self.own {
            Some(own) if own.read().is_taken => own.read().client.clone(),
            _ => self.base.clone(),
        }
    }

    /// Whether that is the node's own secret.
    pub(super) fn is_own(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.read().is_taken)
    }

    /// Whether a call failed because a replica does not know the node's own secret.
    pub(super) fn is_refused(&self, error: &CallError) -> bool {
        self.is_own() && error.code() == Code::Unauthenticated
    }

    /// What the group is told of the secret; empty: there is none.
    pub(super) fn hash(&self) -> Vec<u8> {
        self.own.as_ref().map(|own| own.read().hash.clone()).unwrap_or_default()
    }

    /// Goes on with the node's own secret, or with the token that the agent was started with.
    pub(super) fn set_own(&self, is_taken: bool) {
        let Some(own) = &self.own else { return };
        if is_taken && let Err(error) = own.files.keep_offered() {
            // It is the same text: after a restart it is only tried second.
            tracing::warn!(%error, "the node's secret keeps its old name");
        }
        own.write(|speaking| speaking.is_taken = is_taken);
    }

    /// The secrets before the present one, the newest first: a group that was restored knows one of them.
    pub(super) fn earlier(&self) -> Vec<Speaking> {
        let Some(own) = &self.own else { return Vec::new() };
        let earlier = own.files.earlier().into_iter();
        earlier.filter_map(|secret| self.speaking(secret, true).ok()).collect()
    }

    /// Speaks with a secret of before again.
    pub(super) fn return_to(&self, earlier: Speaking) {
        let Some(own) = &self.own else { return };
        if let Err(error) = own.files.replace(&earlier.secret) {
            tracing::warn!(%error, "the node's secret is not kept; after a restart it is found again");
        }
        own.write(|speaking| *speaking = earlier);
    }

    /// Whether the node's own secret is to be replaced at `wall_ms`.
    pub(super) fn is_due(&self, wall_ms: u64) -> bool {
        self.own.as_ref().is_some_and(|own| own.read().is_taken && own.files.is_old(wall_ms))
    }

    /// The hash of the secret that the node will speak with next.
    pub(super) fn next_hash(&self) -> io::Result<Vec<u8>> {
        match &self.own {
            Some(own) => own.files.next().map(|secret| hash(&secret)),
            None => Ok(Vec::new()),
        }
    }

    /// Speaks with that secret from now on.
    pub(super) fn take_next(&self) -> io::Result<()> {
        let Some(own) = &self.own else { return Ok(()) };
        let next = self.speaking(own.files.next()?, true)?;
        own.files.replace(&next.secret)?;
        own.write(|speaking| *speaking = next);
        Ok(())
    }
}

impl Own {
    fn read(&self) -> RwLockReadGuard<'_, Speaking> {
        self.speaking.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, change: impl FnOnce(&mut Speaking)) {
        change(&mut self.speaking.write().unwrap_or_else(PoisonError::into_inner));
    }
}

fn hash(secret: &str) -> Vec<u8> {
    blake3::hash(secret.as_bytes()).as_bytes().to_vec()
}
