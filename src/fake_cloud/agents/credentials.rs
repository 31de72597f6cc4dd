use std::{collections::HashMap, sync::Arc};

use navarch_client::Client;
use navarch_host::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::{ExposeSecret as _, SecretString};

/// Join tokens extracted from the machines' user data, by machine ID.
#[derive(Clone, Default)]
pub(crate) struct Credentials(Arc<Mutex<HashMap<String, SecretString>>>);

impl Credentials {
    /// Extracts the agent token from a machine's `user_data`, as the boot script of a real machine
    /// would.
    pub(crate) fn learn(&self, id: &str, user_data: &str) {
        const VARIABLE: &str = "NAVARCH_AGENT_TOKEN=";
        let Some((_, rest)) = user_data.split_once(VARIABLE) else { return };
        // The token's quotes are escaped when the user data is JSON embedded in YAML.
        let rest = rest.trim_start_matches(['\\', '"']);
        let end = rest.find(|one: char| !one.is_ascii_alphanumeric() && one != '_' && one != '-');
        let token = &rest[..end.unwrap_or(rest.len())];
        if !token.is_empty() {
            let mut tokens = self.0.lock();
            tokens.insert(id.to_owned(), token.to_owned().into());
        }
    }

    /// Returns a client with the machine's join token, a client with its node secret,
    /// and the secret's hash for registration. Returns `None` if the machine has no join token.
    pub(super) fn of(&self, id: &str, base: &Client) -> Option<(Client, Client, Vec<u8>)> {
        let token = self.0.lock().get(id).cloned()?;
        // A real agent keeps its secret on the boot disk, so each boot must get the same one.
        let secret = blake3::hash(token.expose_secret().as_bytes()).to_hex().to_string();
        let node = utf8_percent_encode(id, NON_ALPHANUMERIC);
        let node_token = SecretString::from(format!("nvn_{secret}_{node}"));
        let hash = blake3::hash(secret.as_bytes()).as_bytes().to_vec();
        Some((base.with_token(&token).ok()?, base.with_token(&node_token).ok()?, hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If token extraction were broken, simulated agents would silently fall back to the shared
    /// token, and no test would exercise join tokens.
    #[test]
    fn agent_token_is_extracted_from_user_data() {
        let credentials = Credentials::default();
        credentials
            .learn("m", r#"{"content": "A=\"b\"\nNAVARCH_AGENT_TOKEN=\"nvj_ab_i-1\"\nB=c"}"#);
        credentials.learn("n", "NAVARCH_AGENT_TOKEN=nvj_cd_i-2\n");
        credentials.learn("o", "#!/bin/sh\n");
        let tokens = credentials.0.lock();
        assert_eq!(tokens["m"].expose_secret(), "nvj_ab_i-1");
        assert_eq!(tokens["n"].expose_secret(), "nvj_cd_i-2");
        assert!(!tokens.contains_key("o"));
    }
}
