//! Decides whether a replica serves other machines, and refuses a start that would cut them off or
//! expose a secret. An upgrade then fails at its first replica, while the others go on serving.

use std::{fs, io, path::Path};

use navarch_api::LocalOnly;
use navarch_config::{AccessConfig, ReplicaConfig, SecretRules};
use navarch_proto::fleet::FleetSpec;

use super::{Options, ServerError, auth};

/// The file that marks a data directory whose replica served only its own machine when it last ran.
const LOCAL_MARK: &str = "local-only";
/// A file that every used data directory has.
const IDENTITY: &str = "identity";

/// Returns why the replica refuses other machines, if it does.
pub(super) fn local_only(options: &Options) -> Option<LocalOnly> {
    let has_shared_token = auth::tokens().operator.is_some();
    limit(&options.config.replica, options.plugins.extra.access, has_shared_token)
}

fn limit(
    replica: &ReplicaConfig,
    access: AccessConfig,
    has_shared_token: bool,
) -> Option<LocalOnly> {
    if !has_shared_token && access.require_token != Some(true) {
        return access.require_token.is_none().then_some(LocalOnly::NoTokens);
    }
    let is_exposed = replica.public_tls.is_none() && replica.listens_beyond_loopback();
    (is_exposed && !access.allow_plaintext_clients).then_some(LocalOnly::NoTls)
}

/// Fails if the tokens are incomplete, or if the replica would refuse other machines that may
/// depend on it.
pub(super) fn check_callers(options: &Options) -> Result<(), ServerError> {
    let tokens = auth::tokens();
    let is_required = options.plugins.extra.access.require_token == Some(true);
    if tokens.agent.is_some() && tokens.operator.is_none() && !is_required {
        return Err(ServerError::AgentTokenAlone);
    }
    let Some(limit) = local_only(options) else { return Ok(()) };
    let Some(sign) = sign_of_remote_callers(&options.config.replica, options.data_dir()) else {
        return Ok(());
    };
    Err(ServerError::Access(format!(
        "{sign}, but this replica would refuse them, because {}; {}; for use on this machine \
         alone, give server.address and the other addresses the host 127.0.0.1",
        limit.cause(),
        limit.remedy()
    )))
}

fn sign_of_remote_callers(replica: &ReplicaConfig, data_dir: &Path) -> Option<String> {
    if let Some(address) = replica.outward_address() {
        return Some(format!("the address {address} is meant for other machines"));
    }
    let may_have_served = data_dir.join(IDENTITY).exists() && !data_dir.join(LOCAL_MARK).exists();
    (may_have_served && replica.listens_beyond_loopback())
        .then(|| format!("other machines may have used the group in {} before", data_dir.display()))
}

/// Records in the data directory whether the replica now serves only its own machine.
pub(super) fn record_callers(options: &Options) {
    let path = options.data_dir().join(LOCAL_MARK);
    let recorded = match local_only(options) {
        Some(_) => fs::write(&path, ""),
        None => fs::remove_file(&path),
    };
    // A replica in memory has no directory.
    if let Err(error) = recorded
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "failed to record who may call this replica");
    }
}

/// Lets a restored group start like a new one. It is down until then, so its start cuts nothing off.
///
/// # Errors
///
/// Fails if the data directory cannot be written.
pub fn mark_restored(data_dir: &Path) -> io::Result<()> {
    fs::write(data_dir.join(LOCAL_MARK), "")
}

/// Fails if the fleet's configuration needs a secret to be sent unencrypted, and this replica would
/// refuse to. As the leader, it could then not reach a scheduler or a provider.
pub(super) fn check_destinations(options: &Options, fleet: &FleetSpec) -> Result<(), ServerError> {
    if options.plugins.extra.access.allow_plaintext_outbound {
        return Ok(());
    }
    match SecretRules::sent_in_plaintext(fleet).pop_first() {
        Some(message) => Err(ServerError::Access(message)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use navarch_config::ExtraConfig;

    use super::*;

    fn parse(server: &str) -> (ReplicaConfig, AccessConfig) {
        let config = navarch_config::parse(&format!("server: {{{server}}}"), "f.yaml").unwrap();
        let access = ExtraConfig::of(&config).access;
        (config.replica, access)
    }

    #[test]
    fn other_machines_need_tokens_and_tls_or_an_explicit_setting() {
        let tls = "tls: {cert: c, key: k}";
        for (server, has_token, expected) in [
            ("", false, Some(LocalOnly::NoTokens)),
            (tls, false, Some(LocalOnly::NoTokens)),
            ("allow_plaintext_clients: true", false, Some(LocalOnly::NoTokens)),
            ("require_token: false", false, None),
            ("require_token: false", true, Some(LocalOnly::NoTls)),
            ("require_token: true", false, Some(LocalOnly::NoTls)),
            ("", true, Some(LocalOnly::NoTls)),
            (tls, true, None),
            ("allow_plaintext_clients: true", true, None),
            ("address: '127.0.0.1:1'", true, None),
        ] {
            let (replica, access) = parse(server);
            assert_eq!(limit(&replica, access, has_token), expected, "{server} {has_token}");
        }
    }

    #[test]
    fn outward_address_or_a_directory_that_was_not_local_shows_remote_callers() {
        let folder = tempfile::tempdir().unwrap();
        let has_sign = |server| sign_of_remote_callers(&parse(server).0, folder.path()).is_some();
        assert!(!has_sign(""));
        assert!(!has_sign("address: '0.0.0.0:1', external_address: 'http://localhost:1'"));
        assert!(has_sign("address: '192.0.2.1:1'"));
        assert!(has_sign("address: '127.0.0.1:1', external_address: 'https://a.example'"));
        fs::write(folder.path().join(IDENTITY), "").unwrap();
        assert!(has_sign(""));
        assert!(!has_sign("address: '127.0.0.1:1'"));
        fs::write(folder.path().join(LOCAL_MARK), "").unwrap();
        assert!(!has_sign(""));
    }
}
