//! Authentication setup for this replica, and the secrets available to its outbound calls.

use std::sync::Arc;

use navarch_api::{
    Api, CertificateProblems, ReplicaAddresses, SecuritySettings, TokenAuthorizer, Tokens,
};
use navarch_config::NAVARCH_TOKENS;
use navarch_host::Environment;
use secrecy::SecretString;

use super::{Options, exposure};

/// Builds the replica's authorizer, and records its security settings for status warnings.
pub(super) fn gate(
    api: &Arc<Api>,
    options: &Options,
    certificate_problems: CertificateProblems,
) -> Arc<TokenAuthorizer> {
    let replica = &options.config.replica;
    let access = options.plugins.extra.access;
    let local_only = exposure::local_only(options);
    let replica_addresses =
        ReplicaAddresses::new(&replica.advertise_address, &replica.advertise_peer_address);
    let mut gate = TokenAuthorizer::new(Arc::clone(api), tokens())
        .with_replica_addresses(replica_addresses)
        .with_browser_hosts(&[&replica.external_address, &replica.advertise_address])
        .requiring_tokens(access.require_token == Some(true))
        .with_local_only(local_only)
        .with_old_tokens(old_tokens())
        .with_join_key(super::delivery::join_key(options));
    if let Some((secret, replica)) = super::local_admin::token(options) {
        gate = gate.with_local_admin(secret, replica);
    }
    let certificates = [
        replica.public_tls.as_ref().map(|files| ("api", files.cert.clone())),
        replica.tls.as_ref().map(|files| ("peer", files.cert.clone())),
        replica.tls.as_ref().map(|files| ("peer", files.ca.clone())),
    ];
    certificates
        .iter()
        .flatten()
        .for_each(|(port, path)| certificate_problems.read_expiry(port, path));
    api.set_security_settings(SecuritySettings {
        open: gate.is_open(),
        local_only,
        clients_in_the_clear: replica.public_tls.is_none() && replica.listens_beyond_loopback(),
        access,
        secrets: options.plugins.extra.secrets.clone(),
        agents_share_token: tokens().agent.is_some(),
        peers_in_the_clear: replica.tls.is_none(),
        certificates: certificates.into_iter().flatten().collect(),
        data_dir: options.data_dir().to_owned(),
        certificate_problems,
    });
    Arc::new(gate)
}

/// Reads a secret from the environment. Secrets come from nowhere else and never enter the log.
fn secret(variable: &str) -> Option<SecretString> {
    let value = std::env::var(variable).ok().filter(|value| !value.is_empty());
    value.map(SecretString::from)
}

/// Returns the environment available to outbound calls, which excludes this replica's own tokens.
pub(super) fn outbound_environment() -> Environment {
    Arc::new(|name| std::env::var(name).ok().filter(|_| !NAVARCH_TOKENS.contains(&name)))
}

/// Returns the shared operator and agent tokens from the environment.
pub(super) fn tokens() -> Tokens {
    Tokens { operator: secret("NAVARCH_AUTH_TOKEN"), agent: secret("NAVARCH_AGENT_TOKEN") }
}

/// Returns the shared tokens from before the last rotation.
fn old_tokens() -> Tokens {
    Tokens { operator: secret("NAVARCH_AUTH_TOKEN_OLD"), agent: secret("NAVARCH_AGENT_TOKEN_OLD") }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::NAVARCH_TOKENS;

    /// The names come from this file's source, so that a new variable cannot be overlooked.
    #[test]
    fn every_token_variable_is_withheld_from_child_processes_and_outbound_calls() {
        let calls = include_str!("auth.rs").split("secret(\"").skip(1);
        let read: BTreeSet<_> = calls.map(|rest| rest.split_once('"').unwrap().0).collect();
        assert_eq!(read, BTreeSet::from(navarch_host::TOKEN_VARIABLES));
        assert_eq!(read, BTreeSet::from(NAVARCH_TOKENS));
    }
}
