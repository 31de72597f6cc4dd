use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use navarch_host::{FileLimit, Mutex};
use tokio_rustls::rustls::{
    ServerConfig,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{Error as PemError, PemObject as _},
    },
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use super::TlsError;

/// Loads a PEM certificate chain and private key for a port that serves HTTP/2 and HTTP/1.1.
///
/// # Errors
///
/// Fails if a file is missing or not PEM, the chain is empty, or the key does not match the
/// certificate.
pub fn load_tls(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, TlsError> {
    Arc::new(PublicCertificate::load(certificate, key)?).server_config()
}

/// A port's TLS certificate, which can be reloaded while the port is serving.
#[derive(Debug)]
pub struct PublicCertificate {
    certificate: PathBuf,
    key: PathBuf,
    loaded: Mutex<Loaded>,
}

#[derive(Clone, Debug)]
struct Loaded {
    /// A hash of the certificate and key files, used to detect changes.
    digest: blake3::Hash,
    certified: Arc<CertifiedKey>,
}

impl PublicCertificate {
    /// Loads the certificate chain and its private key.
    ///
    /// # Errors
    ///
    /// See [`load_tls`].
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let loaded = Mutex::new(read(certificate, key)?);
        Ok(Self { certificate: certificate.to_owned(), key: key.to_owned(), loaded })
    }

    /// Reloads the files for use on new connections. Returns whether they have changed.
    ///
    /// # Errors
    ///
    /// See [`load_tls`]. On error, the previous certificate stays in use.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let loaded = read(&self.certificate, &self.key)?;
        let mut before = self.loaded.lock();
        let has_changed = before.digest != loaded.digest;
        *before = loaded;
        Ok(has_changed)
    }

    /// Returns a TLS server configuration that always presents the most recently loaded
    /// certificate.
    ///
    /// # Errors
    ///
    /// Fails if the crypto provider supports none of the default TLS versions.
    pub fn server_config(self: &Arc<Self>) -> Result<Arc<ServerConfig>, TlsError> {
        let unusable = |source| TlsError::Unusable { path: self.certificate.clone(), source };
        let provider = navarch_host::listener_crypto_provider();
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(self) as _);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }
}

impl ResolvesServerCert for PublicCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let loaded = self.loaded.lock();
        Some(Arc::clone(&loaded.certified))
    }
}

fn read(certificate: &Path, key: &Path) -> Result<Loaded, TlsError> {
    let file = |what, path: &Path| {
        let path = path.to_owned();
        move |source| TlsError::File { what, path, source }
    };
    let bytes = |path: &Path| FileLimit::DEFAULT.read(path).map_err(PemError::Io);
    let chain_pem = bytes(certificate).map_err(file("certificates", certificate))?;
    let key_pem = bytes(key).map_err(file("a private key", key))?;
    let chain: Vec<_> = CertificateDer::pem_slice_iter(&chain_pem)
        .collect::<Result<_, _>>()
        .map_err(file("certificates", certificate))?;
    if chain.is_empty() {
        return Err(TlsError::Empty { path: certificate.to_owned() });
    }
    let secret = PrivateKeyDer::from_pem_slice(&key_pem).map_err(file("a private key", key))?;
    let certified = CertifiedKey::from_der(chain, secret, &navarch_host::crypto_provider())
        .map_err(|source| TlsError::Unusable { path: certificate.to_owned(), source })?;
    let mut hasher = blake3::Hasher::new();
    hasher.update(blake3::hash(&chain_pem).as_bytes()).update(&key_pem);
    Ok(Loaded { digest: hasher.finalize(), certified: Arc::new(certified) })
}
