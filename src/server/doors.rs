//! Who may call this replica, and which secrets go with its own calls.

use std::sync::Arc;

use navarch_api::{Api, CertificateProblems, Doors, OwnNames, TokenGate, Tokens};
use navarch_config::{MetricsAccess, OWN_TOKENS};
use navarch_host::Environment;
use secrecy::SecretString;

use super::Options;

/// Who may call.
pub(super) fn gate(
    api: &Arc<Api>,
    options: &Options,
    certificate_problems: CertificateProblems,
) -> Arc<TokenGate> {
    let replica = &options.config.replica;
    let own_names = OwnNames::new(&replica.advertise_address, &replica.advertise_peer_address);
    let mut gate = TokenGate::new(Arc::clone(api), tokens())
        .named(own_names)
        .called(&[&replica.external_address, &replica.advertise_address])
        .requiring_tokens(options.plugins.further.access.require_token)
        .admitting_also(old_tokens())
        .with_join_key(super::delivery::join_key(options));
    if let Some((secret, replica)) = super::local_admin::token(options) {
        gate = gate.with_local_admin(secret, replica);
    }
    let certificates = [
        replica.public_tls.as_ref().map(|files| ("api", files.cert.clone())),
        replica.tls.as_ref().map(|files| ("peer", files.cert.clone())),
    ];
    api.set_doors(Doors {
        open: gate.is_open(),
        metrics_open: options.plugins.further.access.metrics != MetricsAccess::Token,
        metrics_anonymous: options.plugins.further.access.metrics == MetricsAccess::Anonymous,
        agents_share_token: tokens().agent.is_some(),
        peers_in_the_clear: replica.tls.is_none(),
        certificates: certificates.into_iter().flatten().collect(),
        data_dir: options.data_dir.clone().unwrap_or_else(|| replica.data_dir.clone()),
        certificate_problems,
    });
    Arc::new(gate)
}

/// Secrets come from the environment alone, and never enter the log.
fn secret(variable: &str) -> Option<SecretString> {
    let value = std::env::var(variable).ok().filter(|value| !value.is_empty());
    value.map(SecretString::from)
}

/// The variables that a configuration may name for calls to others.
pub(super) fn outbound_environment() -> Environment {
    Arc::new(|name| std::env::var(name).ok().filter(|_| !OWN_TOKENS.contains(&name)))
}

/// The tokens that all operators, and all agents, share.
pub(super) fn tokens() -> Tokens {
    Tokens { operator: secret("NAVARCH_AUTH_TOKEN"), agent: secret("NAVARCH_AGENT_TOKEN") }
}

/// Those before the last change.
fn old_tokens() -> Tokens {
    Tokens { operator: secret("NAVARCH_AUTH_TOKEN_OLD"), agent: secret("NAVARCH_AGENT_TOKEN_OLD") }
}
