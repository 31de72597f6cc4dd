//! Outbound HTTP, shared by providers, schedulers, webhooks and metrics sources.
//!
//! | item | purpose |
//! |---|---|
//! | [`client`], [`client_through`], [`client_on_socket`], [`Trust`] | a client without redirects or retries |
//! | [`exchange`], [`exchange_up_to`] | one bounded call; [`Reply`], [`TransportError`] |
//! | [`SentSecrets`] | removes a request's secrets from an error page |
//! | [`kubernetes`] | a Kubernetes cluster's address and credentials |

mod exchange;
pub mod kubernetes;
mod pinned;
mod sent_secrets;

pub use self::exchange::{
    ANSWER_LIMIT, Reply, TransportError, exchange, exchange_up_to, quote, quote_up_to,
};
pub use self::sent_secrets::SentSecrets;

use std::error::Error;

use reqwest::{Client, ClientBuilder, Proxy, Response, redirect};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer},
};

/// The TLS trust configuration of a client.
pub enum Trust {
    /// Trusts no CA, for `http` URLs. This works on a machine without a system trust store.
    Plaintext,
    /// Trusts the system's CAs.
    System,
    /// Trusts the system's CAs, and presents a client certificate, given with its key in PEM format.
    SystemMutual(Vec<u8>),
    /// Trusts only these CAs.
    Only(RootCertStore),
    /// Trusts only these CAs, and presents a client certificate.
    Mutual(RootCertStore, Identity),
    /// Trusts only the server certificate with this SHA-256 fingerprint, in lowercase hexadecimal.
    Pinned(String),
}

/// A client certificate chain, leaf first, and its private key.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// Builds a client for the Unix socket at `socket`.
///
/// # Errors
///
/// Returns a message if the client cannot be built.
pub fn client_on_socket(caller: &str, socket: &str) -> Result<Client, String> {
    let tls = tls(RootCertStore::empty(), None)?;
    let builder = builder(caller).tls_backend_preconfigured(tls).unix_socket(socket);
    builder.build().map_err(|error| causes(&error))
}

/// Builds a client with the user agent `caller`. It does not retry, and ignores proxy environment
/// variables. It does not follow redirects, which could leak a token or turn a launch request into
/// a GET.
///
/// # Errors
///
/// Returns a message if TLS cannot be set up.
pub fn client(caller: &str, trust: Trust) -> Result<Client, String> {
    client_through(caller, trust, "")
}

/// Like [`client`], but connects through the HTTP proxy at the URL `proxy`, unless that is empty.
///
/// # Errors
///
/// Returns a message if the URL is invalid or TLS cannot be set up.
pub fn client_through(caller: &str, trust: Trust, proxy: &str) -> Result<Client, String> {
    let builder = match proxy {
        "" => builder(caller),
        proxy => builder(caller).proxy(Proxy::all(proxy).map_err(|error| causes(&error))?),
    };
    finish(builder, trust)
}

fn finish(builder: ClientBuilder, trust: Trust) -> Result<Client, String> {
    // With the system's CAs, reqwest uses the process-wide crypto provider.
    if matches!(trust, Trust::System | Trust::SystemMutual(_)) {
        navarch_host::install_crypto_provider();
    }
    let builder = match trust {
        Trust::Pinned(fingerprint) => builder.tls_backend_preconfigured(pinned::tls(fingerprint)?),
        Trust::Plaintext => builder.tls_backend_preconfigured(tls(RootCertStore::empty(), None)?),
        Trust::Only(ca_roots) => builder.tls_backend_preconfigured(tls(ca_roots, None)?),
        Trust::Mutual(ca_roots, identity) => {
            builder.tls_backend_preconfigured(tls(ca_roots, Some(identity))?)
        }
        Trust::System => builder,
        Trust::SystemMutual(pem) => {
            builder.identity(reqwest::Identity::from_pem(&pem).map_err(|error| causes(&error))?)
        }
    };
    builder.build().map_err(|error| causes(&error))
}

fn builder(caller: &str) -> ClientBuilder {
    Client::builder()
        .redirect(redirect::Policy::none())
        .retry(reqwest::retry::never())
        .no_proxy()
        .user_agent(caller)
}

fn tls(ca_roots: RootCertStore, identity: Option<Identity>) -> Result<ClientConfig, String> {
    let config = ClientConfig::builder_with_provider(navarch_host::crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(ca_roots);
    let mut config = match identity {
        None => config.with_no_client_auth(),
        Some((certificates, key)) => {
            config.with_client_auth_cert(certificates, key).map_err(|error| error.to_string())?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// A response body, possibly truncated.
pub struct Body {
    /// The body's bytes, up to the limit.
    pub bytes: Vec<u8>,
    /// Whether the body exceeded the limit.
    pub cut: bool,
}

/// Reads up to `limit` bytes of a response body, leaving the rest unread.
///
/// # Errors
///
/// Fails if the connection breaks.
pub async fn read_body(mut response: Response, limit: usize) -> Result<Body, reqwest::Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        let room = limit - bytes.len();
        bytes.extend_from_slice(&chunk[..chunk.len().min(room)]);
        if chunk.len() > room {
            return Ok(Body { bytes, cut: true });
        }
    }
    Ok(Body { bytes, cut: false })
}

/// Formats an error with its chain of sources, which reqwest's message omits.
pub fn causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
