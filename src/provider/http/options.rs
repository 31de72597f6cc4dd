use std::{path::PathBuf, time::Duration};

use navarch_host::{Clock, FileLimit};
use navarch_outbound::Trust;
use reqwest::{Client, Url};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};
use secrecy::SecretString;

/// Default for [`HttpOptions::timeout`], which covers one request including connection setup.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Connection settings for an HTTP provider.
#[derive(Clone, Debug)]
pub struct HttpOptions {
    /// The base URL: `http://` or `https://`, a host, and optionally a port and a path prefix.
    pub url: String,
    /// The token to send as `authorization: Bearer <token>`.
    pub token: Option<SecretString>,
    /// PEM file of the CAs to trust instead of the system's. If `None`, the system's CAs are used.
    pub ca_file: Option<PathBuf>,
    /// The `user-agent` header, which identifies the caller in the provider's audit log.
    pub caller: String,
    /// Timeout for one request and its response.
    pub timeout: Duration,
    /// The clock that measures the timeout.
    pub clock: Clock,
}

impl HttpOptions {
    /// Creates options for `url` with no token, the system's CAs and the default timeout.
    pub fn new(url: impl Into<String>, clock: Clock) -> Self {
        Self {
            url: url.into(),
            token: None,
            ca_file: None,
            caller: concat!("navarch/", env!("CARGO_PKG_VERSION")).to_owned(),
            timeout: DEFAULT_TIMEOUT,
            clock,
        }
    }

    /// Parses and validates the base URL.
    pub(crate) fn base(&self) -> Result<Url, HttpOptionsError> {
        let refuse = |reason: &str| HttpOptionsError::Url {
            url: self.url.clone(),
            reason: reason.to_owned(),
        };
        let url = Url::parse(&self.url).map_err(|error| refuse(&error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") || url.cannot_be_a_base() {
            return Err(refuse("the URL must start with http:// or https://"));
        }
        if !url.username().is_empty() || url.password().is_some() {
            // This error omits the URL, because it may contain a password.
            return Err(HttpOptionsError::UrlWithCredentials);
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(refuse("the URL must not have a query or a fragment"));
        }
        Ok(url)
    }

    /// Builds an HTTP client with the TLS settings for `base`. `proxy` may be empty.
    pub(crate) fn client(&self, base: &Url, proxy: &str) -> Result<Client, HttpOptionsError> {
        let trust = match (&self.ca_file, base.scheme()) {
            (Some(path), "https") => Trust::Only(load_root_store(path)?),
            (None, "https") => Trust::System,
            (Some(path), _) if proxy.starts_with("https:") => Trust::Only(load_root_store(path)?),
            (None, _) if proxy.starts_with("https:") => Trust::System,
            _ => Trust::Plaintext,
        };
        navarch_outbound::client_through(&self.caller, trust, proxy)
            .map_err(HttpOptionsError::Client)
    }
}

fn load_root_store(path: &PathBuf) -> Result<RootCertStore, HttpOptionsError> {
    let refuse = |reason: String| HttpOptionsError::CaFile { path: path.clone(), reason };
    let pem = FileLimit::DEFAULT.read(path).map_err(|error| refuse(error.to_string()))?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        let certificate = certificate.map_err(|error| refuse(error.to_string()))?;
        roots.add(certificate).map_err(|error| refuse(error.to_string()))?;
    }
    if roots.is_empty() {
        return Err(refuse("the file contains no certificate".to_owned()));
    }
    Ok(roots)
}

/// An invalid HTTP provider configuration.
#[derive(Debug, thiserror::Error)]
pub enum HttpOptionsError {
    /// The URL is invalid.
    #[error("url {url:?} cannot be used: {reason}; write it like https://cloud.example:8443")]
    Url {
        /// The URL as configured.
        url: String,
        /// Why the URL is invalid.
        reason: String,
    },
    /// The URL contains a user name or password, which would be stored in the Raft log.
    #[error(
        "the url contains a user name or password; put the token in the environment variable \
         that token_env names"
    )]
    UrlWithCredentials,
    /// The token is not a valid HTTP header value.
    #[error(
        "the token contains characters that are invalid in an HTTP header; check the environment \
         variable that token_env names"
    )]
    Token,
    /// The CA file cannot be read or parsed.
    #[error("ca_file {} cannot be used: {reason}", path.display())]
    CaFile {
        /// The configured path of the CA file.
        path: PathBuf,
        /// Why the CA file is unusable.
        reason: String,
    },
    /// The HTTP client could not be created.
    #[error("cannot create the HTTP client: {0}")]
    Client(String),
}
