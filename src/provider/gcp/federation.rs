//! Workload identity federation and impersonation, through Google's own library.

use std::time::Duration;

use google_cloud_auth::credentials::{
    AccessTokenCredentials, external_account, external_account_authorized_user, impersonated,
};
use navarch_host::{Mutex, guarded};
use navarch_outbound::{causes, quote_up_to};
use reqwest::Url;
use secrecy::SecretString;
use serde_json::Value;

use super::access::SCOPE;
use crate::{
    ProviderError,
    cloud::{CloudOptions, Services},
};

const TIMEOUT: Duration = Duration::from_secs(20);

/// A Google credentials file whose access token is obtained by a token exchange.
pub(super) struct Federation {
    file: Value,
    /// The auth library's token cache. It is discarded after an error, which the library would
    /// otherwise cache forever.
    credentials: Mutex<Option<AccessTokenCredentials>>,
}

impl Federation {
    /// Returns `None` unless the credentials file is for federation or impersonation.
    pub(super) fn of(file: &Value) -> Option<Self> {
        let types = [
            "external_account",
            "external_account_authorized_user",
            "impersonated_service_account",
        ];
        types
            .contains(&file["type"].as_str()?)
            .then(|| Self { file: file.clone(), credentials: Mutex::default() })
    }

    /// Returns whether the file takes its token from the metadata service of AWS or Azure.
    pub(super) fn needs_metadata(&self) -> bool {
        let is_metadata = |url: &Value| {
            let url = url.as_str().and_then(|url| Url::parse(url).ok());
            let host = url.as_ref().and_then(Url::host_str).unwrap_or_default();
            ["169.254.", "[fd00:ec2:", "metadata"].iter().any(|prefix| host.starts_with(prefix))
        };
        [&self.file, &self.file["source_credentials"]].iter().any(|file| {
            let source = &file["credential_source"];
            source["environment_id"].is_string() || is_metadata(&source["url"])
        })
    }

    pub(super) fn identity(&self) -> String {
        let url = self.file["service_account_impersonation_url"].as_str().unwrap_or_default();
        match url.split_once("/serviceAccounts/") {
            Some((_, account)) => account.trim_end_matches(":generateAccessToken").to_owned(),
            None => {
                let audience = self.file["audience"].as_str().unwrap_or_default();
                format!("a federated identity of {audience}")
            }
        }
    }

    pub(super) async fn token(&self, services: &Services) -> Result<SecretString, ProviderError> {
        let fetch = async {
            let cached = self.credentials.lock().take();
            let credentials = cached.map_or_else(|| self.build(), Ok)?;
            let token = credentials.access_token().await.map_err(|error| causes(&error))?;
            *self.credentials.lock() = Some(credentials);
            Ok(token.token.into())
        };
        let fetched = guarded(&services.clock, TIMEOUT, fetch).await;
        fetched.unwrap_or_else(|failure| Err(format!("the exchange {failure}"))).map_err(|error| {
            let hint = match CloudOptions(&services.spec).text("proxy") {
                "" => "",
                _ => {
                    "; the token exchange uses the replica's HTTPS_PROXY instead of the provider's \
                     `proxy` setting"
                }
            };
            let (identity, error) = (self.identity(), quote_up_to(error.as_bytes(), 600));
            ProviderError::Unauthorized(format!("cannot get a token for {identity}: {error}{hint}"))
        })
    }

    fn build(&self) -> Result<AccessTokenCredentials, String> {
        // The auth library needs a process-wide crypto provider. If one is installed, it is kept.
        navarch_host::install_crypto_provider();
        let file = self.file.clone();
        let built = match self.file["type"].as_str() {
            Some("external_account") => external_account::Builder::new(file)
                .with_scopes([SCOPE])
                .build_access_token_credentials(),
            Some("impersonated_service_account") => impersonated::Builder::new(file)
                .with_scopes([SCOPE])
                .build_access_token_credentials(),
            _ => external_account_authorized_user::Builder::new(file)
                .build_access_token_credentials(),
        };
        built.map_err(|error| causes(&error))
    }
}
