use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use navarch_host::{FileLimit, Mutex};
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
};

use super::{ClientError, ClientOptions};

/// Paths of the system CA bundle on common Linux distributions.
const SYSTEM_CA_BUNDLES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The TLS configuration of a client's `https` endpoints. It is reloaded when the CA file changes.
pub(super) struct ClientTls {
    /// The path of the CA file. `None` if certificate verification is disabled.
    file: Option<PathBuf>,
    /// The CA file's last read content, and the TLS configuration from its last valid content.
    current: Mutex<(Vec<u8>, Arc<ClientConfig>)>,
}

impl ClientTls {
    /// Reads the CA file. `endpoint` is used only in error messages.
    pub(super) fn new(options: &ClientOptions, endpoint: &str) -> Result<Self, ClientError> {
        if options.insecure {
            return Ok(Self { file: None, current: Mutex::new((Vec::new(), config(None)?)) });
        }
        let file = options.ca_file.clone().or_else(system_ca_bundle);
        let file =
            file.ok_or_else(|| ClientError::NoAuthorities { endpoint: endpoint.to_owned() })?;
        let pem = FileLimit::DEFAULT.read(&file).map_err(|error| ClientError::CaFile {
            path: file.clone(),
            problem: error.to_string(),
        })?;
        let config = config(Some(root_store(&pem, &file)?))?;
        Ok(Self { file: Some(file), current: Mutex::new((pem, config)) })
    }

    /// Reloads the CA file and returns the configuration for a new connection. The previous CAs
    /// stay in use if the file is missing, half written, or a pipe, which cannot be read twice.
    pub(super) fn for_new_connection(&self) -> Arc<ClientConfig> {
        let mut current = self.current.lock();
        let (known, in_use) = &mut *current;
        if let Some(file) = self.file.as_ref().filter(|file| file.is_file())
            && let Some(pem) = FileLimit::DEFAULT.read(file).ok().filter(|pem| pem != known)
        {
            match root_store(&pem, file).and_then(|roots| config(Some(roots))) {
                Ok(config) => *in_use = config,
                Err(error) => tracing::warn!(%error, "keeping the previous CAs"),
            }
            *known = pem;
        }
        Arc::clone(in_use)
    }
}

fn config(roots: Option<RootCertStore>) -> Result<Arc<ClientConfig>, ClientError> {
    let provider = navarch_host::crypto_provider();
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?;
    let builder = match roots {
        Some(roots) => builder.with_root_certificates(roots),
        None => {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)))
        }
    };
    Ok(Arc::new(builder.with_no_client_auth()))
}

fn system_ca_bundle() -> Option<PathBuf> {
    SYSTEM_CA_BUNDLES.iter().map(PathBuf::from).find(|path| path.is_file())
}

fn root_store(pem: &[u8], path: &Path) -> Result<RootCertStore, ClientError> {
    let wrong = |problem: String| ClientError::CaFile { path: path.to_owned(), problem };
    let mut store = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.map_err(|error| wrong(error.to_string()))?;
        store.add(certificate).map_err(|error| wrong(error.to_string()))?;
    }
    if store.is_empty() {
        return Err(wrong("the file contains no certificate".to_owned()));
    }
    Ok(store)
}

/// The verifier for `--insecure`. It accepts any server certificate but still checks handshake
/// signatures.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
