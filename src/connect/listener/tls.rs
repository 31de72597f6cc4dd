use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
};

use tokio_rustls::rustls::{
    ServerConfig,
    crypto::ring,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{Error as PemError, PemObject as _},
    },
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use super::TlsError;

/// Reads a certificate chain and its private key, both PEM, for a port that speaks HTTP/2 and HTTP/1.1.
///
/// # Errors
///
/// A file that is missing or no PEM, no certificate in it, or a key that does not belong to it.
pub fn load_tls(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, TlsError> {
    Arc::new(PublicCertificate::load(certificate, key)?).server_config()
}

/// The certificate of a port, which can be read again while the port is open.
#[derive(Debug)]
pub struct PublicCertificate {
    certificate: PathBuf,
    key: PathBuf,
    loaded: RwLock<Loaded>,
}

#[derive(Clone, Debug)]
struct Loaded {
    /// Of both files.
    digest: blake3::Hash,
    certified: Arc<CertifiedKey>,
}

impl PublicCertificate {
    /// Reads both files.
    ///
    /// # Errors
    ///
    /// As [`load_tls`].
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let loaded = RwLock::new(read(certificate, key)?);
        Ok(Self { certificate: certificate.to_owned(), key: key.to_owned(), loaded })
    }

    /// Shows another certificate on new connections if the files have changed; whether they have.
    ///
    /// # Errors
    ///
    /// As [`load_tls`]; the certificate before stays.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let loaded = read(&self.certificate, &self.key)?;
        let mut before = self.loaded.write().unwrap_or_else(PoisonError::into_inner);
        let has_changed = before.digest != loaded.digest;
        *before = loaded;
        Ok(has_changed)
    }

    /// What a port shows this certificate with.
    ///
    /// # Errors
    ///
    /// If the TLS library has no protocol for it.
    pub fn server_config(self: &Arc<Self>) -> Result<Arc<ServerConfig>, TlsError> {
        let unusable = |source| TlsError::Unusable { path: self.certificate.clone(), source };
        let mut config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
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
        let loaded = self.loaded.read().unwrap_or_else(PoisonError::into_inner);
        Some(Arc::clone(&loaded.certified))
    }
}

fn read(certificate: &Path, key: &Path) -> Result<Loaded, TlsError> {
    let file = |what, path: &Path| {
        let path = path.to_owned();
        move |source| TlsError::File { what, path, source }
    };
    let bytes = |path| fs::read(path).map_err(PemError::Io);
    let chain_pem = bytes(certificate).map_err(file("certificates", certificate))?;
    let key_pem = bytes(key).map_err(file("a private key", key))?;
    let chain: Vec<_> = CertificateDer::pem_slice_iter(&chain_pem)
        .collect::<Result<_, _>>()
        .map_err(file("certificates", certificate))?;
    if chain.is_empty() {
        return Err(TlsError::Empty { path: certificate.to_owned() });
    }
    let secret = PrivateKeyDer::from_pem_slice(&key_pem).map_err(file("a private key", key))?;
    let certified = CertifiedKey::from_der(chain, secret, &ring::default_provider())
        .map_err(|source| TlsError::Unusable { path: certificate.to_owned(), source })?;
    let mut hasher = blake3::Hasher::new();
    hasher.update(blake3::hash(&chain_pem).as_bytes()).update(&key_pem);
    Ok(Loaded { digest: hasher.finalize(), certified: Arc::new(certified) })
}
