//! What strangers could make use of, and what ends soon that lets people in: for the status.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use navarch_fleet::{FleetState, LogTime};
use x509_parser::pem::Pem;

use crate::call::Api;

/// Tokens are told of so long before they end, and certificates.
const TOKEN_ENDS_MS: u64 = 14 * DAY_MS;
const CERTIFICATE_ENDS_MS: u64 = 90 * DAY_MS;
const DAY_MS: u64 = 86_400_000;
/// Tokens in the answer at most.
const MAX_NAMED: usize = 5;

/// What a replica knows of its own doors.
#[derive(Clone, Debug, Default)]
pub struct Doors {
    /// Whoever reaches the public port is an admin.
    pub open: bool,
    /// Whoever reaches the public port can read `/metrics`.
    pub metrics_open: bool,
    /// `/metrics` names no nodes.
    pub metrics_anonymous: bool,
    /// Agents may all use one token.
    pub agents_share_token: bool,
    /// Whoever reaches the peer port can act as a replica.
    pub peers_in_the_clear: bool,
    /// Which certificates it shows, by port: `api` or `peer`.
    pub certificates: Vec<(&'static str, PathBuf)>,
    /// Where its data lies.
    pub data_dir: PathBuf,
    /// What is wrong with their files since they were changed.
    pub certificate_problems: CertificateProblems,
}

/// Why changed certificate files are not used, by the key that names them.
#[derive(Clone, Debug, Default)]
pub struct CertificateProblems(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl CertificateProblems {
    /// Notes what is wrong with the files of `key`, if anything is. A problem that was not known is answered, in a sentence.
    pub fn set(&self, key: &'static str, error: Option<String>) -> Option<String> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(error) = error else {
            known.remove(key);
            return None;
        };
        let told = format!(
            "{key}: the changed files cannot be used, the certificate before stays: {error}"
        );
        let is_known = known.insert(key, told.clone()).is_some_and(|before| before == told);
        (!is_known).then_some(told)
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
}

impl Api {
    /// When the certificate of each port ends, in seconds since the Unix epoch.
    pub(crate) fn certificate_ends(&self) -> Vec<(&'static str, i64)> {
        let certificates = self.doors.get().map(|doors| &doors.certificates).into_iter().flatten();
        certificates.filter_map(|(port, path)| Some((*port, end_of(path)?))).collect()
    }

    /// What strangers could make use of, and what ends soon, a sentence each.
    pub(crate) fn weaknesses(&self) -> Vec<String> {
        let doors = self.doors.get().cloned().unwrap_or_default();
        let now = LogTime::from_ms(self.store.log_time_ms());
        weaknesses(
            &doors,
            &self.store.view().fleet,
            now,
            Duration::from_millis(self.clock().wall_ms()),
        )
    }
}

fn weaknesses(doors: &Doors, fleet: &FleetState, now: LogTime, wall: Duration) -> Vec<String> {
    let mut told = Vec::new();
    if doors.open {
        told.push(
            "whoever reaches a replica is an admin: set NAVARCH_AUTH_TOKEN, or server.require_token".to_owned(),
        );
    }
    if doors.peers_in_the_clear {
        told.push(
            "every user of this machine can act as a replica: set cluster.tls (`navarch tls init` makes certificates)"
                .to_owned(),
        );
    }
    if doors.metrics_open && fleet.tokens().any(|token| !token.scope.is_all()) {
        told.push(
            "/metrics names all pools to whoever reaches a replica, and some people have some pools only: set server.metrics to token"
                .to_owned(),
        );
    }
    let sharing = fleet.nodes().filter(|node| node.secret.is_none() && !node.is_gone()).count();
    if doors.agents_share_token && sharing > 0 && !fleet.settings().shared_agent_token_refused {
        told.push(format!(
            "{sharing} nodes are spoken for with the token that all agents share: start their agents with --state-dir"
        ));
    }
    told.extend(doors.certificate_problems.all());
    told.extend(doors.certificates.iter().filter_map(|(_, path)| ending(path, wall)));
    let soon = now.plus_ms(TOKEN_ENDS_MS);
    let ending = fleet.tokens().filter_map(|token| {
        let at = token.expires_at.filter(|at| *at <= soon)?;
        let name = &token.name;
        Some(match at.as_ms().checked_sub(now.as_ms()) {
            Some(left @ 1..) => {
                format!("token {name} ends in {}: `navarch token rotate {name}`", days(left))
            }
            _ => format!("token {name} has ended: rotate or revoke it"),
        })
    });
    told.extend(ending.take(MAX_NAMED));
    told
}

/// When a certificate ends, in seconds since the Unix epoch; one that cannot be read is told of where it is used.
fn end_of(path: &Path) -> Option<i64> {
    let pem = fs::read(path).ok()?;
    let certificate = Pem::iter_from_buffer(&pem).next()?.ok()?;
    let certificate = certificate.parse_x509().ok()?;
    Some(certificate.validity().not_after.timestamp())
}

/// That a certificate ends soon.
fn ending(path: &Path, wall: Duration) -> Option<String> {
    let ends = u64::try_from(end_of(path)?).ok()?.saturating_mul(1_000);
    let now = u64::try_from(wall.as_millis()).ok()?;
    let name = path.display();
    match ends.checked_sub(now) {
        Some(left) if left > CERTIFICATE_ENDS_MS => None,
        Some(left) => Some(format!("certificate {name} ends in {}", days(left))),
        None => Some(format!("certificate {name} has ended")),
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

    /// Without it a group would lock its people out on a day that nobody was told of.
    #[test]
    fn certificates_are_told_of_before_they_end() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("r1.pem");
        let mut params = CertificateParams::new(vec!["r1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 1, 21);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        fs::write(&path, certificate.pem()).unwrap();
        let at = |date: &str| {
            let date: jiff::Timestamp = date.parse().unwrap();
            ending(&path, Duration::from_secs(date.as_second().unsigned_abs()))
        };
        assert_eq!(at("2030-01-01T00:00:00Z"), None);
        assert!(at("2031-01-01T00:00:00Z").unwrap().ends_with("ends in 20 days"));
        assert!(at("2031-02-01T00:00:00Z").unwrap().ends_with("has ended"));
        assert_eq!(ending(&folder.path().join("none"), Duration::ZERO), None);
    }
}
