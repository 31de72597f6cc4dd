//! Fetches and caches a provider's endpoints and keys.

use std::{fmt::Display, sync::Arc, time::Duration};

use navarch_config::is_protected_url;
use navarch_host::{Clock, FileLimit, Instant};
use navarch_outbound::{Reply, TransportError, Trust, exchange_up_to, quote};
use navarch_proto::fleet::Issuer;
use reqwest::{Client, RequestBuilder};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::sync::{Mutex, Semaphore};
use tonic::Status;

use crate::signature::Key;

const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;
const MAX_KEYS: usize = 100;
const MAX_URL_BYTES: usize = 2_048;
/// Maximum concurrent requests to one provider. Unauthenticated callers can trigger them.
const MAX_CONCURRENT: usize = 16;
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// How long signing keys are cached before they are fetched again. A key that the provider
/// withdraws is still accepted for up to this long.
const FRESH_FOR: Duration = Duration::from_mins(10);
/// How long cached signing keys stay usable while the provider is unavailable.
const USABLE_FOR: Duration = Duration::from_hours(24);

/// A provider's discovery document (OpenID Connect Discovery, section 3; RFC 8628, section 4).
#[derive(Deserialize)]
pub(crate) struct Metadata {
    pub(crate) issuer: String,
    jwks_uri: String,
    /// The URL for browser sign-in. It is optional, because the token issuers of CI systems and
    /// Kubernetes have no sign-in endpoints.
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) device_authorization_endpoint: Option<String>,
    pub(crate) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

pub(crate) struct Documents {
    pub(crate) metadata: Metadata,
    pub(crate) keys: Vec<Key>,
    fetched_at: Instant,
}

#[derive(Default)]
struct Cache {
    documents: Option<Arc<Documents>>,
    attempted_at: Option<Instant>,
    error: Option<Status>,
}

pub(crate) struct Provider {
    pub(crate) issuer: Issuer,
    pub(crate) http: Client,
    clock: Clock,
    cache: Mutex<Cache>,
    requests: Semaphore,
}

/// Builds the error for a problem with an identity provider. It avoids the gRPC code `unavailable`,
/// which would make clients retry at other replicas.
pub(crate) fn failed(issuer: &Issuer, problem: impl Display) -> Status {
    Status::failed_precondition(format!("identity provider {}: {problem}", issuer.name))
}

fn trust(issuer: &Issuer) -> Result<Trust, String> {
    if issuer.ca_file.is_empty() {
        return Ok(if issuer.url.starts_with("http:") { Trust::Plaintext } else { Trust::System });
    }
    let pem = FileLimit::DEFAULT
        .read(&issuer.ca_file)
        .map_err(|error| format!("cannot read ca_file: {error}"))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    if roots.is_empty() {
        Err("ca_file has no PEM certificate".to_owned())
    } else {
        Ok(Trust::Only(roots))
    }
}

impl Provider {
    pub(crate) fn new(issuer: Issuer, clock: Clock) -> Result<Self, Status> {
        let http = trust(&issuer).and_then(|trust| navarch_outbound::client("navarch", trust));
        let http = http.map_err(|problem| failed(&issuer, problem))?;
        Ok(Self {
            issuer,
            http,
            clock,
            cache: Mutex::default(),
            requests: Semaphore::new(MAX_CONCURRENT),
        })
    }

    /// Returns the identity provider's endpoints and signing keys. `refresh` bypasses the cache,
    /// unless a fetch was just tried.
    pub(crate) async fn documents(&self, refresh: bool) -> Result<Arc<Documents>, Status> {
        let mut cache = self.cache.lock().await;
        let age = |at| self.clock.now().since(at);
        let is_fresh = cache.documents.as_ref().is_some_and(|one| age(one.fetched_at) < FRESH_FOR);
        if (refresh || !is_fresh)
            && cache.attempted_at.is_none_or(|at| age(at) >= MIN_FETCH_INTERVAL)
        {
            match self.fetch().await {
                Ok(documents) => (cache.documents, cache.error) = (Some(Arc::new(documents)), None),
                Err(error) => cache.error = Some(error),
            }
            cache.attempted_at = Some(self.clock.now());
        }
        match (
            cache.documents.clone().filter(|one| age(one.fetched_at) < USABLE_FOR),
            cache.error.clone(),
        ) {
            (Some(documents), error) if !refresh || error.is_none() => Ok(documents),
            (_, error) => {
                Err(error.unwrap_or_else(|| failed(&self.issuer, "its keys are outdated")))
            }
        }
    }

    async fn fetch(&self) -> Result<Documents, Status> {
        let base = self.issuer.url.trim_end_matches('/');
        let metadata: Metadata =
            self.get(&format!("{base}/.well-known/openid-configuration")).await?;
        let keys = self.keys(&self.get(self.keys_url(&metadata)?).await?)?;
        Ok(Documents { metadata, keys, fetched_at: self.clock.now() })
    }

    pub(crate) fn keys_url<'a>(&self, metadata: &'a Metadata) -> Result<&'a str, Status> {
        let base = self.issuer.url.trim_end_matches('/');
        if metadata.issuer.trim_end_matches('/') != base {
            let named = quote(metadata.issuer.as_bytes());
            return Err(failed(
                &self.issuer,
                format!(
                    "its discovery document names the issuer {named}, not {base}; correct `url` \
                     in identity.issuers"
                ),
            ));
        }
        self.endpoint(Some(&metadata.jwks_uri), "jwks_uri")
    }

    pub(crate) fn keys(&self, set: &Value) -> Result<Vec<Key>, Status> {
        let keys = set["keys"].as_array().into_iter().flatten().filter_map(Key::from_jwk);
        let keys: Vec<_> = keys.collect();
        let problem = match keys.len() {
            0 => "the provider publishes no RS256, ES256 or EdDSA signing key".to_owned(),
            1..=MAX_KEYS => return Ok(keys),
            count => format!(
                "the provider publishes {count} signing keys, and the limit is {MAX_KEYS}; \
                 retire old ones"
            ),
        };
        Err(failed(&self.issuer, problem))
    }

    /// Returns the URL of the provider's endpoint `name`. Fails if the URL is missing, too long or
    /// insecure.
    pub(crate) fn endpoint<'a>(&self, url: Option<&'a str>, name: &str) -> Result<&'a str, Status> {
        match url {
            Some(url) if url.len() > MAX_URL_BYTES => {
                let size = format!("{} bytes, and the limit is {MAX_URL_BYTES}", url.len());
                Err(failed(&self.issuer, format!("its {name} has {size}; shorten it")))
            }
            Some(url)
                if is_protected_url(url)
                    && (url.starts_with("https:") || self.issuer.url.starts_with("http:")) =>
            {
                Ok(url)
            }
            Some(_) => Err(failed(&self.issuer, format!("its {name} is not an HTTPS URL"))),
            None => Err(failed(
                &self.issuer,
                format!("its discovery document has no {name}; use another sign-in method"),
            )),
        }
    }

    async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, Status> {
        let reply = self.send(self.http.get(url)).await?;
        if !reply.status.is_success() {
            return Err(failed(
                &self.issuer,
                format!("{url} returned {}; check `url`", reply.status),
            ));
        }
        serde_json::from_slice(&reply.body).map_err(|error| {
            let error = quote(error.to_string().as_bytes());
            failed(&self.issuer, format!("{url} returned unusable JSON: {error}"))
        })
    }

    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Reply, Status> {
        let _turn = self.requests.try_acquire().map_err(|_| {
            Status::resource_exhausted("too many sign-ins are in progress; try again")
        })?;
        let request = request.header("accept", "application/json");
        let reply = exchange_up_to(request, &self.clock, TIMEOUT, MAX_RESPONSE_BYTES).await;
        reply.map_err(|(TransportError::NotSent(why) | TransportError::Lost(why))| {
            failed(&self.issuer, why)
        })
    }
}
