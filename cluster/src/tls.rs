//! Mutual TLS between replicas.
//!
//! | module | purpose |
//! |---|---|
//! | this module | loading and reloading certificates, and both sides of the handshake |
//! | `dates` | accepting certificates outside their validity period |
//! | `files` | the paths of the PEM files |
//! | `init` | creating a CA and one certificate per replica |

mod dates;
mod files;
mod init;

use std::{io, path::PathBuf, sync::Arc};

use navarch_host::{FileLimit, Mutex, Stream};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::WebPkiServerVerifier,
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName,
        pem::{self, PemObject as _},
    },
    server::WebPkiClientVerifier,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub use files::TlsFiles;
pub use init::{TlsInitError, TlsInitReport, init_tls, init_tls_for};

use self::dates::AnyDate;

/// The ALPN protocol ID of HTTP/2.
const HTTP_2: &[u8] = b"h2";

/// An error from loading certificate files.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        /// The path of the unreadable file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The files are not valid PEM, or the key does not match the certificate.
    #[error(
        "{certificate} with key {key} and CA {ca} cannot be used: {reason}; create a new set \
         with `navarch tls init`"
    )]
    Unusable {
        /// The configured certificate file.
        certificate: PathBuf,
        /// The configured key file.
        key: PathBuf,
        /// The configured CA file.
        ca: PathBuf,
        /// The reason why the files are invalid.
        reason: String,
    },
}

/// A replica's peer TLS state. Both ends of a connection must present a certificate from the same
/// CA.
pub(crate) struct PeerTls {
    files: TlsFiles,
    loaded: Mutex<Loaded>,
}

#[derive(Clone)]
struct Loaded {
    /// A hash of the CA, certificate and key files, which is used to detect changes.
    digest: blake3::Hash,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl PeerTls {
    /// Loads the files and checks that the key matches the certificate.
    pub(crate) fn load(files: &TlsFiles) -> Result<Self, TlsError> {
        let loaded = Mutex::new(Loaded::from(&Pem::read(files)?, files)?);
        Ok(Self { files: files.clone(), loaded })
    }

    /// Reloads the files for new connections if they changed, and returns whether they did.
    pub(crate) fn reload(&self) -> Result<bool, TlsError> {
        let pem = Pem::read(&self.files)?;
        if pem.digest() == self.loaded().digest {
            return Ok(false);
        }
        let loaded = Loaded::from(&pem, &self.files)?;
        *self.loaded.lock() = loaded;
        Ok(true)
    }

    /// Performs the server side of a TLS handshake.
    pub(crate) async fn accept(&self, stream: Stream) -> io::Result<Stream> {
        let acceptor = self.loaded().acceptor;
        Ok(Stream::Other(Box::new(acceptor.accept(stream).await?)))
    }

    /// Performs the client side of a TLS handshake. The server's certificate must be valid for
    /// `host`.
    pub(crate) async fn connect(&self, host: &str, stream: Stream) -> io::Result<Stream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connector = self.loaded().connector;
        Ok(Stream::Other(Box::new(connector.connect(name, stream).await?)))
    }

    fn loaded(&self) -> Loaded {
        self.loaded.lock().clone()
    }
}

/// The raw contents of the PEM files.
struct Pem {
    ca: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Pem {
    fn read(files: &TlsFiles) -> Result<Self, TlsError> {
        let read = |path: &PathBuf| {
            FileLimit::DEFAULT
                .read(path)
                .map_err(|source| TlsError::Read { path: path.clone(), source })
        };
        let (ca, certificate) = (read(&files.ca)?, read(&files.certificate)?);
        Ok(Self { ca, certificate, key: read(&files.key)? })
    }

    fn digest(&self) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new();
        for part in [&self.ca, &self.certificate, &self.key] {
            hasher.update(blake3::hash(part).as_bytes());
        }
        hasher.finalize()
    }

    fn ca_roots(&self) -> Result<Arc<RootCertStore>, String> {
        let mut ca_roots = RootCertStore::empty();
        let found = CertificateDer::pem_slice_iter(&self.ca).filter_map(Result::ok);
        match ca_roots.add_parsable_certificates(found) {
            (0, _) => Err("the CA file contains no certificate".to_owned()),
            _ => Ok(Arc::new(ca_roots)),
        }
    }

    fn identity(&self) -> Result<Identity, pem::Error> {
        let chain = CertificateDer::pem_slice_iter(&self.certificate).collect::<Result<_, _>>()?;
        Ok((chain, PrivateKeyDer::from_pem_slice(&self.key)?))
    }
}

impl Loaded {
    fn from(pem: &Pem, files: &TlsFiles) -> Result<Self, TlsError> {
        Self::parse(pem).map_err(|reason| TlsError::Unusable {
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            ca: files.ca.clone(),
            reason,
        })
    }

    fn parse(pem: &Pem) -> Result<Self, String> {
        let ca_roots = pem.ca_roots()?;
        let identity = || pem.identity().map_err(|error| error.to_string());
        let server = server_config(&ca_roots, identity()?).map_err(|error| describe(&*error))?;
        let client = client_config(&ca_roots, identity()?).map_err(|error| describe(&*error))?;
        Ok(Self {
            digest: pem.digest(),
            acceptor: TlsAcceptor::from(Arc::new(server)),
            connector: TlsConnector::from(Arc::new(client)),
        })
    }
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);
type Failure = Box<dyn std::error::Error>;

fn server_config(
    ca_roots: &Arc<RootCertStore>,
    (chain, key): Identity,
) -> Result<ServerConfig, Failure> {
    let provider = navarch_host::listener_crypto_provider();
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(ca_roots), Arc::clone(&provider));
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(Arc::new(AnyDate(verifier.build()?)))
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    Ok(config)
}

fn client_config(
    ca_roots: &Arc<RootCertStore>,
    (chain, key): Identity,
) -> Result<ClientConfig, Failure> {
    let provider = navarch_host::crypto_provider();
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::clone(ca_roots), Arc::clone(&provider));
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyDate(verifier.build()?)))
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP_2.to_vec()];
    Ok(config)
}

/// Formats an error with its chain of causes, because tonic's message is only `transport error`.
pub(crate) fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let inner_text = inner.to_string();
        if !text.contains(&inner_text) {
            text.push_str(": ");
            text.push_str(&inner_text);
        }
        cause = inner.source();
    }
    text
}
