use std::{path::Path, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use navarch_host::{FileLimit, Instant};
use navarch_outbound::Reply;
use reqwest::{Method, Url, header::CONTENT_TYPE};
use ring::{rand::SystemRandom, signature};
use rustls::pki_types::{PrivatePkcs8KeyDer, pem::PemObject as _};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::federation::Federation;
use crate::{
    ProviderError,
    call_kind::{Kind, quote},
    cloud::{CloudOptions, Services, of_metadata},
    environment::Environment,
};

/// The OAuth scope of access tokens. Compute Engine's scope does not cover `testIamPermissions`.
pub(super) const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// URL of Google's metadata service. Source: "About VM metadata", Compute Engine.
const METADATA: &str = "http://metadata.google.internal";
const TOKEN_URI: &str = "https://oauth2.googleapis.com/token";
/// How long before its expiry an access token is refreshed.
const REFRESH_MARGIN: Duration = Duration::from_secs(300);

/// Obtains and caches Google Cloud access tokens.
pub(super) struct Access {
    source: navarch_host::Mutex<Arc<Source>>,
    /// The credentials file that `source` came from, if any.
    file: Option<String>,
    last: Mutex<Option<(Instant, SecretString)>>,
}

/// The credentials used to obtain tokens, in the format of Google's credentials files.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Source {
    /// A service account key, which signs token requests. Source: "Using OAuth 2.0 for Server to
    /// Server Applications".
    ServiceAccount {
        client_email: String,
        private_key: SecretString,
        #[serde(default = "token_uri")]
        token_uri: String,
        #[serde(default)]
        project_id: String,
    },
    /// User credentials from `gcloud auth application-default login`.
    AuthorizedUser {
        client_id: String,
        client_secret: SecretString,
        refresh_token: SecretString,
        #[serde(default = "token_uri")]
        token_uri: String,
        #[serde(default, rename = "quota_project_id")]
        project_id: String,
    },
    /// The service account of the machine that this replica runs on.
    #[serde(skip)]
    Instance { metadata: Url },
    #[serde(skip)]
    Federated(Federation),
}

impl Source {
    /// Returns whether this is a file that gets its token from a metadata service.
    fn needs_metadata(&self) -> bool {
        matches!(self, Self::Federated(one) if one.needs_metadata())
    }
}

fn token_uri() -> String {
    TOKEN_URI.to_owned()
}

#[derive(Deserialize)]
struct Token {
    access_token: SecretString,
    expires_in: u64,
}

impl Access {
    /// Selects the credential source. The metadata service is used only with
    /// `credentials: instance`.
    ///
    /// # Errors
    /// Fails if no credentials are found. The message explains how to provide them.
    pub(super) fn find(
        options: CloudOptions<'_>,
        environment: &Environment,
    ) -> Result<Self, String> {
        let (file, metadata) = (options.text("credentials_file"), options.metadata(METADATA)?);
        let (source, file) = match (metadata, Some(file).filter(|file| !file.is_empty())) {
            (Some(metadata), file) => match file.map(read) {
                Some(Ok(source)) if source.needs_metadata() => (source, file.map(str::to_owned)),
                _ => (Source::Instance { metadata }, None),
            },
            (None, file) => {
                let path = file.map(ToOwned::to_owned).or_else(|| default_file(environment));
                let path = path.ok_or(
                    "no credentials are configured: set `credentials_file` (or \
                     GOOGLE_APPLICATION_CREDENTIALS on each replica), run `gcloud auth \
                     application-default login`, or set `credentials: instance` to use the \
                     service account of the replica's machine",
                )?;
                let source = read(&path)?;
                if source.needs_metadata() {
                    return Err(format!(
                        "{path} gets its token from a metadata service; to allow that, set \
                         `credentials: instance` and `credentials_file`"
                    ));
                }
                (source, Some(path))
            }
        };
        Ok(Self {
            source: navarch_host::Mutex::new(Arc::new(source)),
            file,
            last: Mutex::default(),
        })
    }

    fn source(&self) -> Arc<Source> {
        Arc::clone(&self.source.lock())
    }

    /// Drops the token that Google has refused, and reads the credentials file again. A new file
    /// cannot change whether a metadata service is called.
    pub(super) async fn renew(&self) {
        *self.last.lock().await = None;
        if let Some(Ok(source)) = self.file.as_deref().map(read)
            && source.needs_metadata() == self.source().needs_metadata()
        {
            *self.source.lock() = Arc::new(source);
        }
    }

    /// Describes the user or service account that the access tokens authenticate as.
    pub(super) async fn identity(&self, services: &Services) -> Result<String, ProviderError> {
        Ok(match &*self.source() {
            Source::ServiceAccount { client_email, .. } => client_email.clone(),
            Source::AuthorizedUser { .. } => "the user who signed in with gcloud".to_owned(),
            Source::Federated(federation) => federation.identity(),
            Source::Instance { metadata } => {
                let reply = ask_metadata(services, metadata, "email").await?;
                match reply.status.is_success() {
                    true => quote(reply.body.trim_ascii()),
                    false => "the service account of the replica's machine".to_owned(),
                }
            }
        })
    }

    /// Returns the project ID in the credentials, or an empty string if they have none.
    pub(super) fn project(&self) -> String {
        match &*self.source() {
            Source::ServiceAccount { project_id, .. }
            | Source::AuthorizedUser { project_id, .. } => project_id.clone(),
            Source::Instance { .. } | Source::Federated(_) => String::new(),
        }
    }

    /// Returns a valid access token, refreshing it if it is about to expire.
    pub(super) async fn token(&self, services: &Services) -> Result<SecretString, ProviderError> {
        let token = self.cached_or_new_token(services).await;
        if let Err(ProviderError::Unauthorized(_)) = token {
            self.renew().await;
        }
        token
    }

    async fn cached_or_new_token(
        &self,
        services: &Services,
    ) -> Result<SecretString, ProviderError> {
        let mut last = self.last.lock().await;
        let now = services.clock.now();
        if let Some((until, token)) = &*last
            && now < *until
        {
            return Ok(token.clone());
        }
        let reply = match &*self.source() {
            Source::ServiceAccount { client_email, private_key, token_uri, .. } => {
                let assertion =
                    assertion(client_email, private_key, token_uri, services.clock.wall_ms());
                let assertion = assertion.map_err(ProviderError::Unauthorized)?;
                let grant = "urn:ietf:params:oauth:grant-type:jwt-bearer";
                post(services, token_uri, &[("grant_type", grant), ("assertion", &assertion)])
                    .await?
            }
            Source::AuthorizedUser {
                client_id, client_secret, refresh_token, token_uri, ..
            } => {
                let fields = [
                    ("grant_type", "refresh_token"),
                    ("client_id", client_id.as_str()),
                    ("client_secret", client_secret.expose_secret()),
                    ("refresh_token", refresh_token.expose_secret()),
                ];
                post(services, token_uri, &fields).await?
            }
            Source::Instance { metadata } => ask_metadata(services, metadata, "token").await?,
            Source::Federated(federation) => return federation.token(services).await,
        };
        if !reply.status.is_success() {
            return Err(ProviderError::Unauthorized(format!(
                "cannot get an access token from Google ({}): {}",
                reply.status,
                quote(&reply.body)
            )));
        }
        // The response body is secret, so it must not appear in the error message.
        let token: Token = serde_json::from_slice(&reply.body).map_err(|_| {
            ProviderError::Unanswered("the token response contains no access token".to_owned())
        })?;
        let until = now + Duration::from_secs(token.expires_in).saturating_sub(REFRESH_MARGIN);
        *last = Some((until, token.access_token.clone()));
        Ok(token.access_token)
    }
}

/// Returns the file of the Application Default Credentials. Source: "How Application Default
/// Credentials works", Google Cloud.
fn default_file(environment: &Environment) -> Option<String> {
    let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
    variable("GOOGLE_APPLICATION_CREDENTIALS").or_else(|| {
        let of_home = || Some(format!("{}/.config/gcloud", variable("HOME")?));
        let folder = variable("CLOUDSDK_CONFIG").or_else(of_home)?;
        Some(format!("{folder}/application_default_credentials.json"))
            .filter(|path| Path::new(path).exists())
    })
}

fn read(path: &str) -> Result<Source, String> {
    let text =
        FileLimit::DEFAULT.read_lossy_text(path).map_err(|error| format!("{path}: {error}"))?;
    parse(&text, path)
}

fn parse(text: &str, path: &str) -> Result<Source, String> {
    let wrong = |error: String| {
        format!("{path} is not a Google Cloud credentials file: {}", quote(error.as_bytes()))
    };
    let file: Value = serde_json::from_str(text).map_err(|error| wrong(error.to_string()))?;
    match Federation::of(&file) {
        Some(federation) => Ok(Source::Federated(federation)),
        None => serde_json::from_value(file).map_err(|error| wrong(error.to_string())),
    }
}

async fn ask_metadata(
    services: &Services,
    metadata: &Url,
    entry: &str,
) -> Result<Reply, ProviderError> {
    let api = services.local().api(metadata.as_str())?;
    let path = format!("computeMetadata/v1/instance/service-accounts/default/{entry}");
    let url = metadata.join(&path).unwrap_or_else(|_| metadata.clone());
    let request = api.request_to(Method::GET, url).header("Metadata-Flavor", "Google");
    api.send(request, Kind::Read).await.map_err(of_metadata)
}

async fn post(
    services: &Services,
    to: &str,
    fields: &[(&str, &str)],
) -> Result<Reply, ProviderError> {
    let url = Url::parse(to)
        .map_err(|error| ProviderError::Unauthorized(format!("token_uri {to:?}: {error}")))?;
    let api = services.api(&url.origin().ascii_serialization())?;
    let mut body = url.clone();
    body.query_pairs_mut().clear().extend_pairs(fields);
    let request = api.request_to(Method::POST, url);
    let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    api.send(request.body(body.query().unwrap_or_default().to_owned()), Kind::Read).await
}

/// Builds the signed JSON Web Token (RFC 7519) with which a service account requests an access
/// token.
fn assertion(
    email: &str,
    key: &SecretString,
    audience: &str,
    now_ms: u64,
) -> Result<String, String> {
    let now = now_ms / 1_000;
    let header = json!({"alg": "RS256", "typ": "JWT"});
    let claims =
        json!({"iss": email, "scope": SCOPE, "aud": audience, "iat": now, "exp": now + 3_600});
    let encoded = |part: &serde_json::Value| URL_SAFE_NO_PAD.encode(part.to_string());
    let signed = format!("{}.{}", encoded(&header), encoded(&claims));
    let wrong = |error: String| format!("the private_key of {email} cannot be used: {error}");
    let pem = PrivatePkcs8KeyDer::from_pem_slice(key.expose_secret().as_bytes());
    let pem = pem.map_err(|error| wrong(error.to_string()))?;
    let pair = signature::RsaKeyPair::from_pkcs8(pem.secret_pkcs8_der());
    let pair = pair.map_err(|error| wrong(error.to_string()))?;
    let mut bytes = vec![0; pair.public().modulus_len()];
    pair.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut bytes)
        .map_err(|error| wrong(error.to_string()))?;
    Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(&bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_google_credentials_are_parsed_or_yield_a_short_error() {
        const WORDS: [&str; 4] =
            ["service_account", "authorized_user", "impersonated_service_account", "http://["];
        let seed = r#"{"type": "external_account", "client_email": "e", "private_key": "k",
            "credential_source": {"url": "http://localhost"}, "access_token": "t", "expires_in": 9,
            "service_account_impersonation_url": "/serviceAccounts/a:generateAccessToken"}"#;
        navarch_fuzz::Target::document("gcp-credentials", &WORDS).cases(500).seed(seed).check(
            |input| {
                let _ = serde_json::from_slice::<Token>(input);
                match parse(&String::from_utf8_lossy(input), "file") {
                    Ok(Source::Federated(one)) => drop((one.needs_metadata(), one.identity())),
                    Ok(Source::ServiceAccount { private_key, .. }) => {
                        drop(assertion("e", &private_key, "", 0))
                    }
                    Ok(source) => assert!(matches!(source, Source::AuthorizedUser { .. })),
                    Err(error) => assert!(error.len() < 2_000),
                }
            },
        );
    }
}
