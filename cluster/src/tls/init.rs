use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use navarch_host::{Clock, FileLimit};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use crate::tls::TlsFiles;

/// The default validity period of a certificate, in days.
const VALID_DAYS: u32 = 3_650;
/// The maximum validity period, a hundred years. A larger value is assumed to be a mistake.
const MAX_VALID_DAYS: u32 = 36_500;
const DAY: Duration = Duration::from_hours(24);

/// The CA's common name. It is fixed, so that a later run needs only the CA key to sign more
/// certificates.
const CA_NAME: &str = "navarch peers";

/// An error from generating certificates.
#[derive(Debug, thiserror::Error)]
pub enum TlsInitError {
    /// No host was specified.
    #[error("specify at least one host: the DNS name or IP address that other replicas connect to")]
    NoHosts,
    /// A host is neither a DNS name nor an IP address.
    #[error(
        "{host:?} is not a DNS name or IP address; specify the host that other replicas connect \
         to, without a port"
    )]
    BadHost {
        /// The invalid host.
        host: String,
    },
    /// The validity period is out of range.
    #[error("a certificate validity of {days} days is out of range; use 1 to {MAX_VALID_DAYS}")]
    BadDays {
        /// The requested validity period, in days.
        days: u32,
    },
    /// A file cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The existing CA key file does not contain a valid key.
    #[error(
        "{path} is not a valid private key: {reason}; restore it, or start over in an empty \
         directory"
    )]
    BadAuthorityKey {
        /// The key file.
        path: PathBuf,
        /// The reason why the key could not be parsed.
        reason: String,
    },
    /// Key generation or signing failed.
    #[error("cannot create a certificate for {subject}: {reason}")]
    Make {
        /// The subject of the certificate.
        subject: String,
        /// The underlying error message.
        reason: String,
    },
}

/// The files that [`init_tls`] created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsInitReport {
    /// Whether a new CA was created, instead of reusing an existing one.
    pub new_authority: bool,
    /// Each replica's host and TLS files.
    pub replicas: Vec<(String, TlsFiles)>,
}

/// Creates `ca.pem` and `ca-key.pem` in `dir` if they do not exist, and writes a new `HOST.pem` and
/// `HOST-key.pem` for each of `hosts`. Each certificate is valid for ten years, for its host only,
/// and for both client and server authentication.
pub fn init_tls(dir: &Path, hosts: &[String]) -> Result<TlsInitReport, TlsInitError> {
    init_tls_for(dir, hosts, VALID_DAYS)
}

/// Like `init_tls`, but the certificates are valid for `days` days, starting yesterday to allow for
/// clock skew. The CA does not expire, because replacing it would require updating every party that
/// trusts it.
pub fn init_tls_for(
    dir: &Path,
    hosts: &[String],
    days: u32,
) -> Result<TlsInitReport, TlsInitError> {
    if hosts.is_empty() {
        return Err(TlsInitError::NoHosts);
    }
    if !(1..=MAX_VALID_DAYS).contains(&days) {
        return Err(TlsInitError::BadDays { days });
    }
    let now = Duration::from_millis(Clock::system().wall_ms());
    let from = now.saturating_sub(DAY);
    for host in hosts {
        check_host(host)?;
    }
    fs::create_dir_all(dir).map_err(|source| file_error(dir, source))?;
    let (issuer, new_authority) = load_or_create_ca(dir)?;
    let mut replicas = Vec::with_capacity(hosts.len());
    for host in hosts {
        let files = TlsFiles {
            ca: dir.join("ca.pem"),
            certificate: dir.join(format!("{host}.pem")),
            key: dir.join(format!("{host}-key.pem")),
        };
        let key = generate_key(host)?;
        let mut params = replica_params(host).map_err(|error| make_error(host, &error))?;
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        (params.not_before, params.not_after) = (epoch + from, epoch + from + DAY * days);
        let certificate =
            params.signed_by(&key, &issuer).map_err(|error| make_error(host, &error))?;
        write(&files.key, &key.serialize_pem(), Secrecy::Private)?;
        write(&files.certificate, &certificate.pem(), Secrecy::Public)?;
        replicas.push((host.clone(), files));
    }
    Ok(TlsInitReport { new_authority, replicas })
}

/// Generates a key on the curve P-256, which every TLS 1.3 client must support. Source: RFC 8446,
/// section 9.1.
fn generate_key(subject: &str) -> Result<KeyPair, TlsInitError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
        .map_err(|error| make_error(subject, &error))
}

fn load_or_create_ca(dir: &Path) -> Result<(Issuer<'static, KeyPair>, bool), TlsInitError> {
    let (certificate_path, key_path) = (dir.join("ca.pem"), dir.join("ca-key.pem"));
    let params = ca_params();
    if certificate_path.exists() {
        let pem = FileLimit::DEFAULT
            .read_text(&key_path)
            .map_err(|source| file_error(&key_path, source))?;
        let key = KeyPair::from_pem(&pem).map_err(|error| TlsInitError::BadAuthorityKey {
            path: key_path.clone(),
            reason: error.to_string(),
        })?;
        return Ok((Issuer::new(params, key), false));
    }
    let key = generate_key(CA_NAME)?;
    let certificate = params.self_signed(&key).map_err(|error| make_error(CA_NAME, &error))?;
    // The certificate is written last, because its presence implies that the key is complete.
    write(&key_path, &key.serialize_pem(), Secrecy::Private)?;
    write(&certificate_path, &certificate.pem(), Secrecy::Public)?;
    Ok((Issuer::new(params, key), true))
}

fn ca_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, CA_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn replica_params(host: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(vec![host.to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, host);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Validates a host name. The host becomes a file name, so it must not escape the directory or
/// overwrite the CA.
fn check_host(host: &str) -> Result<(), TlsInitError> {
    let valid = rustls::pki_types::ServerName::try_from(host).is_ok()
        && !host.contains(['/', '\\'])
        && !matches!(host, "ca" | "ca-key");
    match valid {
        true => Ok(()),
        false => Err(TlsInitError::BadHost { host: host.to_owned() }),
    }
}

#[derive(Clone, Copy)]
enum Secrecy {
    Public,
    Private,
}

/// Atomically replaces `path` through a temporary file, so that readers never see a partial key.
fn write(path: &Path, text: &str, secrecy: Secrecy) -> Result<(), TlsInitError> {
    let temporary = path.with_extension("tmp");
    let written = (|| {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        #[cfg(unix)]
        {
            use std::os::unix::fs::OpenOptionsExt as _;
            options.mode(match secrecy {
                Secrecy::Public => 0o644,
                Secrecy::Private => 0o600,
            });
        }
        #[cfg(not(unix))]
        let _ = secrecy;
        let mut file = options.open(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    })();
    written.map_err(|source| file_error(path, source))
}

fn file_error(path: &Path, source: io::Error) -> TlsInitError {
    TlsInitError::File { path: path.to_owned(), source }
}

fn make_error(subject: &str, error: &rcgen::Error) -> TlsInitError {
    TlsInitError::Make { subject: subject.to_owned(), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use navarch_host::Stream;

    use super::*;
    use crate::tls::PeerTls;

    fn hosts(names: &[&str]) -> Vec<String> {
        names.iter().map(|&name| name.to_owned()).collect()
    }

    #[test]
    fn second_tls_init_reuses_the_existing_ca() {
        let dir = tempfile::tempdir().unwrap();
        let first = init_tls(dir.path(), &hosts(&["127.0.0.1"])).unwrap();
        let ca = fs::read(dir.path().join("ca.pem")).unwrap();
        let second = init_tls(dir.path(), &hosts(&["replica-4.example.com"])).unwrap();
        assert!(first.new_authority && !second.new_authority);
        assert_eq!(ca, fs::read(dir.path().join("ca.pem")).unwrap());
        for (_, files) in first.replicas.iter().chain(&second.replicas) {
            PeerTls::load(files).unwrap();
        }
    }

    #[test]
    fn tls_init_generates_p256_keys() {
        let dir = tempfile::tempdir().unwrap();
        init_tls(dir.path(), &hosts(&["a.test"])).unwrap();
        for file in ["ca-key.pem", "a.test-key.pem"] {
            let key = KeyPair::from_pem(&fs::read_to_string(dir.path().join(file)).unwrap());
            assert_eq!(key.unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256, "{file}");
        }
    }

    #[test]
    fn reload_loads_changed_certificates_and_ignores_invalid_ones() {
        let dir = tempfile::tempdir().unwrap();
        let report = init_tls(dir.path(), &hosts(&["127.0.0.1"])).unwrap();
        let files = &report.replicas[0].1;
        let tls = PeerTls::load(files).unwrap();
        assert!(!tls.reload().unwrap());
        init_tls(dir.path(), &hosts(&["127.0.0.1"])).unwrap();
        assert!(tls.reload().unwrap() && !tls.reload().unwrap());
        let whole = fs::read(&files.certificate).unwrap();
        fs::write(&files.certificate, &whole[..whole.len() / 2]).unwrap();
        assert!(tls.reload().is_err());
        fs::write(&files.certificate, &whole).unwrap();
        assert!(!tls.reload().unwrap(), "the previous certificate must stay loaded");
    }

    #[tokio::test]
    async fn peer_tls_ignores_validity_dates_but_checks_host_names() {
        let dir = tempfile::tempdir().unwrap();
        let report = init_tls(dir.path(), &hosts(&["127.0.0.1"])).unwrap();
        let files = &report.replicas[0].1;
        let handshake = async |tls: &PeerTls, name: &str| {
            let (one, other) = tokio::io::duplex(1 << 16);
            let [one, other] = [one, other].map(|end| Stream::Other(Box::new(end)));
            let (accepted, connected) = tokio::join!(tls.accept(one), tls.connect(name, other));
            accepted.and(connected).map(drop)
        };
        for year in [2000, 2100] {
            let (issuer, _) = load_or_create_ca(dir.path()).unwrap();
            let (key, mut params) =
                (KeyPair::generate().unwrap(), replica_params("127.0.0.1").unwrap());
            params.not_before = rcgen::date_time_ymd(year, 1, 1);
            params.not_after = rcgen::date_time_ymd(year + 1, 1, 1);
            let certificate = params.signed_by(&key, &issuer).unwrap();
            fs::write(&files.certificate, certificate.pem()).unwrap();
            fs::write(&files.key, key.serialize_pem()).unwrap();
            let tls = PeerTls::load(files).unwrap();
            handshake(&tls, "127.0.0.1").await.unwrap();
            assert!(handshake(&tls, "127.0.0.2").await.is_err());
        }
    }

    #[tokio::test]
    async fn peers_negotiate_x25519_in_one_round_trip() {
        let dir = tempfile::tempdir().unwrap();
        let report = init_tls(dir.path(), &hosts(&["127.0.0.1"])).unwrap();
        let tls = PeerTls::load(&report.replicas[0].1).unwrap().loaded();
        let (one, other) = tokio::io::duplex(1 << 16);
        let connecting = tls.connector.connect("127.0.0.1".try_into().unwrap(), other);
        let (accepted, _connected) = tokio::join!(tls.acceptor.accept(one), connecting);
        let (_, session) = accepted.unwrap().into_inner();
        let group = session.negotiated_key_exchange_group().unwrap();
        assert_eq!(group.name(), rustls::NamedGroup::X25519);
        assert_eq!(session.handshake_kind(), Some(rustls::HandshakeKind::Full));
    }

    #[test]
    fn tls_init_rejects_invalid_and_reserved_host_names() {
        let dir = tempfile::tempdir().unwrap();
        for host in ["", "../x", "a/b", "10.0.0.1:7000", "ca", "ca-key", "a b"] {
            let refused = init_tls(dir.path(), &hosts(&[host]));
            assert!(matches!(refused, Err(TlsInitError::BadHost { .. })), "{host}");
        }
    }

    #[test]
    fn mismatched_key_or_empty_ca_fails_to_load() {
        let dir = tempfile::tempdir().unwrap();
        let report = init_tls(dir.path(), &hosts(&["127.0.0.1", "127.0.0.2"])).unwrap();
        let (one, two) = (&report.replicas[0].1, &report.replicas[1].1);
        let mixed = TlsFiles { key: two.key.clone(), ..one.clone() };
        assert!(PeerTls::load(&mixed).is_err());
        let empty = dir.path().join("empty.pem");
        fs::write(&empty, "").unwrap();
        let without_ca = TlsFiles { ca: empty, ..one.clone() };
        assert!(PeerTls::load(&without_ca).is_err());
    }
}
