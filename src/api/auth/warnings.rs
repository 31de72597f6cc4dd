//! Security warnings for `navarch status`: insecure settings, and tokens and certificates that
//! expire soon.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use navarch_cluster::Replica;
use navarch_config::{AccessConfig, MetricsAccess, SecretRules};
use navarch_fleet::{DAY_MS, FleetState, LogTime};
use navarch_host::{FileLimit, Mutex};
use x509_parser::pem::Pem;

use super::remote_callers::LocalOnly;

/// How long before a token expires `navarch status` starts to warn.
const TOKEN_WARNING_MS: u64 = 14 * DAY_MS;
const CERTIFICATE_WARNING_MS: u64 = 90 * DAY_MS;
/// The maximum number of expiring tokens that the security warnings list.
const MAX_NAMED: usize = 5;

/// A replica's security settings and file paths, from which its status warnings are derived.
#[derive(Clone, Debug, Default)]
pub struct SecuritySettings {
    /// Whether authentication is disabled, which makes every admitted caller an admin.
    pub open: bool,
    /// Why other machines are refused, if they are.
    pub local_only: Option<LocalOnly>,
    /// Whether other machines can connect to the API port without TLS.
    pub clients_in_the_clear: bool,
    /// The replica's access settings.
    pub access: AccessConfig,
    /// Where the replica may send secrets.
    pub secrets: SecretRules,
    /// Whether a shared agent token is configured.
    pub agents_share_token: bool,
    /// Whether the peer port lacks TLS, so that any caller can act as another member of the group.
    pub peers_in_the_clear: bool,
    /// The files with the certificates that each port (`api` or `peer`) serves or trusts.
    pub certificates: Vec<(&'static str, PathBuf)>,
    /// The replica's data directory.
    pub data_dir: PathBuf,
    /// Errors from reloading changed certificate files.
    pub certificate_problems: CertificateProblems,
}

/// What was found when the certificate files were last read. Calls use this and not the files, which
/// may be unusable or on a hung mount.
#[derive(Clone, Debug, Default)]
pub struct CertificateProblems {
    /// Errors from reloading changed files, by configuration key.
    errors: Arc<Mutex<BTreeMap<&'static str, String>>>,
    expiries: Arc<Mutex<BTreeMap<(&'static str, PathBuf), Expiry>>>,
}

/// The earliest expiry of a file's certificates in seconds since the Unix epoch, and that
/// certificate's subject if the file has several.
type Expiry = (i64, Option<String>);

impl CertificateProblems {
    /// Reads when the certificates in a file of `port` expire.
    #[doc(hidden)]
    pub fn read_expiry(&self, port: &'static str, path: &Path) {
        if let Some(expiry) = first_to_expire(path) {
            self.expiries.lock().insert((port, path.to_owned()), expiry);
        }
    }

    /// Reads that again for all files of a port that has loaded them again.
    #[doc(hidden)]
    pub fn read_expiries_again(&self, port: &'static str) {
        let files: Vec<_> =
            self.expiries.lock().keys().filter(|one| one.0 == port).cloned().collect();
        files.iter().for_each(|(_, path)| self.read_expiry(port, path));
    }

    /// Records or clears the reload error for `key`. Returns a message to log if the error is new.
    pub fn set(&self, key: &'static str, error: Option<String>) -> Option<String> {
        let mut known = self.errors.lock();
        let Some(error) = error else {
            known.remove(key);
            return None;
        };
        let message = format!(
            "{key}: cannot use the changed files, keeping the previous certificate: {error}"
        );
        let is_known = known.insert(key, message.clone()).is_some_and(|before| before == message);
        (!is_known).then_some(message)
    }

    pub(crate) fn all(&self) -> Vec<String> {
        self.errors.lock().values().cloned().collect()
    }
}

impl SecuritySettings {
    /// Returns the access mode of `/metrics`.
    pub(crate) fn metrics(&self) -> MetricsAccess {
        self.access.metrics.unwrap_or_default()
    }

    /// Returns a warning about who may call the replica, and about secrets that it sends.
    fn exposures(&self, fleet: &FleetState) -> Vec<String> {
        let mut warnings = Vec::new();
        warnings.extend(match self.local_only {
            Some(LocalOnly::NoTokens) => Some(
                "authentication is disabled, so every user of this machine is an admin, and other \
                 machines are refused: set NAVARCH_AUTH_TOKEN or server.require_token",
            ),
            Some(LocalOnly::NoTls) => Some("other machines are refused: set server.tls"),
            None if self.open => Some(
                "authentication is disabled, so every caller is an admin: set NAVARCH_AUTH_TOKEN \
                 or server.require_token",
            ),
            None if self.clients_in_the_clear => {
                Some("tokens cross the network unencrypted: set server.tls")
            }
            None => None,
        });
        let outbound = fleet.spec().map(|spec| SecretRules::sent_in_plaintext(spec));
        if self.access.allow_plaintext_outbound && outbound.is_some_and(|all| !all.is_empty()) {
            warnings.push("the replicas send secrets to http:// URLs unencrypted: use https://");
        }
        warnings.into_iter().map(str::to_owned).collect()
    }

    /// Returns the earliest expiry of each port's certificates, in seconds since the Unix epoch.
    pub(crate) fn certificate_expiries(&self) -> BTreeMap<&'static str, i64> {
        let mut all = BTreeMap::new();
        for (port, _, (ends, _)) in self.expiries() {
            all.entry(port).and_modify(|at: &mut i64| *at = ends.min(*at)).or_insert(ends);
        }
        all
    }

    fn expiries(&self) -> impl Iterator<Item = (&'static str, &Path, Expiry)> {
        self.certificates.iter().filter_map(|file| {
            let expiry = self.certificate_problems.expiries.lock().get(file)?.clone();
            Some((file.0, file.1.as_path(), expiry))
        })
    }
}

/// Returns one warning for each insecure setting and each token or certificate that expires soon.
pub(crate) fn warnings(
    security: &SecuritySettings,
    fleet: &FleetState,
    now: LogTime,
    wall: Duration,
) -> Vec<String> {
    let mut warnings = security.exposures(fleet);
    if security.peers_in_the_clear {
        warnings.push(
            "replicas do not authenticate each other, so every user of this machine can act as a \
             replica: set cluster.tls (`navarch tls init` creates certificates)"
                .to_owned(),
        );
    }
    if security.metrics() != MetricsAccess::Token
        && fleet.tokens().chain(fleet.user_sessions()).any(|token| !token.scope.is_all())
    {
        warnings.push(
            "/metrics exposes all pools without a token, but some tokens are limited to specific \
             pools: set server.metrics to `token`"
                .to_owned(),
        );
    }
    let sharing = fleet.nodes().filter(|node| node.secret.is_none() && !node.is_gone()).count();
    if security.agents_share_token && sharing > 0 && !fleet.settings().shared_agent_token_refused {
        warnings.push(format!(
            "{sharing} nodes authenticate with the shared agent token: if this lasts, start their \
             agents with --state-dir"
        ));
    }
    warnings.extend(security.certificate_problems.all());
    warnings.extend(
        security.expiries().filter_map(|(_, path, expiry)| expiry_warning(path, expiry, wall)),
    );
    // Remove duplicate warnings, because the API port and the peer port may share a certificate.
    warnings.dedup();
    let soon = now.plus_ms(TOKEN_WARNING_MS);
    let expiring = fleet.tokens().filter_map(|token| {
        let at = token.expires_at.filter(|at| *at <= soon)?;
        let name = &token.name;
        Some(match at.as_ms().checked_sub(now.as_ms()) {
            Some(left @ 1..) => {
                format!(
                    "token {name} expires in {}: renew it with `navarch token rotate {name}`",
                    days(left)
                )
            }
            _ => format!("token {name} has expired: rotate or revoke it"),
        })
    });
    warnings.extend(expiring.take(MAX_NAMED));
    warnings
}

/// A chain ends with any of its parts. The code that loads the file reports if it is unreadable.
fn first_to_expire(path: &Path) -> Option<Expiry> {
    let pem = FileLimit::DEFAULT.read(path).ok()?;
    let expiry = |block: Pem| {
        let certificate = block.parse_x509().ok()?;
        Some((certificate.validity().not_after.timestamp(), certificate.subject().to_string()))
    };
    let all: Vec<_> =
        Pem::iter_from_buffer(&pem).map_while(Result::ok).filter_map(expiry).collect();
    let has_several = all.len() > 1;
    all.into_iter().min().map(|(ends, subject)| (ends, has_several.then_some(subject)))
}

/// Returns a warning if a certificate in the file has expired or expires soon.
fn expiry_warning(path: &Path, (ends, subject): Expiry, wall: Duration) -> Option<String> {
    let which = subject.map(|subject| format!("{subject:?} in ")).unwrap_or_default();
    Some(format!("certificate {which}{} {}", path.display(), near_expiry(ends, wall)?))
}

/// Returns the warnings about the certificates of the other replicas.
pub(crate) fn peer_warnings(replica: &Replica, wall: Duration) -> Vec<String> {
    let (status, mut warnings) = (replica.status(), Vec::new());
    for peer in status.replicas.iter().filter(|peer| Some(peer.id) != status.local) {
        let ends = peer.vitals.map(|vitals| vitals.certificate_ends).filter(|ends| *ends != 0);
        let expiry = ends
            .and_then(|ends| near_expiry(ends, wall))
            .map(|when| format!("a certificate {when}"));
        let problems = replica.peer_report(peer.id).unwrap_or_default().certificate_problems;
        warnings.extend(
            problems.iter().chain(&expiry).map(|text| format!("replica {}: {text}", peer.name)),
        );
    }
    warnings
}

fn near_expiry(ends_seconds: i64, wall: Duration) -> Option<String> {
    let ends = u64::try_from(ends_seconds).ok()?.saturating_mul(1_000);
    match ends.checked_sub(u64::try_from(wall.as_millis()).ok()?) {
        Some(left) if left > CERTIFICATE_WARNING_MS => None,
        Some(left) => Some(format!("expires in {}", days(left))),
        None => Some("has expired".to_owned()),
    }
}

fn days(ms: u64) -> String {
    match ms / DAY_MS {
        0 => "less than a day".to_owned(),
        1 => "a day".to_owned(),
        days => format!("{days} days"),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    #[test]
    fn expiring_certificate_produces_a_warning() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("r1.pem");
        let mut params = CertificateParams::new(vec!["r1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 1, 21);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        std::fs::write(&path, certificate.pem()).unwrap();
        let at = |date: &str| {
            let date: jiff::Timestamp = date.parse().unwrap();
            expiry_warning(
                &path,
                first_to_expire(&path)?,
                Duration::from_secs(date.as_second().unsigned_abs()),
            )
        };
        assert_eq!(at("2030-01-01T00:00:00Z"), None);
        assert!(at("2031-01-01T00:00:00Z").unwrap().ends_with("expires in 20 days"));
        assert!(at("2031-02-01T00:00:00Z").unwrap().ends_with("has expired"));
        assert_eq!(first_to_expire(&folder.path().join("none")), None);

        params.not_after = rcgen::date_time_ymd(2030, 1, 3);
        params.distinguished_name.push(rcgen::DnType::CommonName, "issuer");
        let key = KeyPair::generate().unwrap();
        let chain =
            [key.serialize_pem(), certificate.pem(), params.self_signed(&key).unwrap().pem()];
        std::fs::write(&path, chain.concat()).unwrap();
        let expected = format!("certificate \"CN=issuer\" in {} expires in 2 days", path.display());
        assert_eq!(at("2030-01-01T00:00:00Z"), Some(expected));
    }
}
