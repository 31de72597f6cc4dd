//! Verifies who a user is with an OpenID Connect provider, and maps the user to a role.
//!
//! Sources: OpenID Connect Core 1.0 and Discovery 1.0, RFC 6749 (OAuth 2.0), RFC 7636 (PKCE),
//! RFC 8628 (device grant) and RFC 8725 (JWT best practices).

mod claims;
mod discovery;
mod grants;
#[cfg(test)]
mod identity_test;
mod signature;

use std::{collections::BTreeMap, sync::Arc};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use navarch_config::SecretRules;
use navarch_host::{Clock, Environment, Mutex};
use navarch_proto::{api::SignInRequest, fleet::Issuer};
use tonic::Status;

pub use self::claims::User;
use self::discovery::Provider;

/// The maximum size of an ID token or a code, in bytes.
pub const MAX_TOKEN_BYTES: usize = 64 * 1024;

/// A replica's connections to the configured identity providers.
pub struct IdentityProviders {
    clock: Clock,
    environment: Environment,
    secret_rules: SecretRules,
    by_name: Mutex<BTreeMap<String, Arc<Provider>>>,
}

/// The state of a sign-in that has not failed.
#[derive(Debug)]
pub enum Progress<T> {
    /// The provider has confirmed the user.
    Done(T),
    /// The user has not approved the device code yet.
    Pending {
        /// Whether the provider wants longer pauses between polls.
        slow_down: bool,
    },
}

/// Returns the S256 challenge of a PKCE verifier. It is also the request's `state` and `nonce`, so
/// a code is useless without the verifier even at a provider that ignores PKCE.
pub fn challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(ring::digest::digest(&ring::digest::SHA256, verifier.as_bytes()))
}

impl IdentityProviders {
    /// Creates the provider cache. `secret_rules` restricts the secrets read from `environment`.
    pub fn new(clock: Clock, environment: Environment, secret_rules: SecretRules) -> Self {
        Self { clock, environment, secret_rules, by_name: Mutex::default() }
    }

    /// Verifies the credential in `request`: an ID token, an authorization code or a device code.
    ///
    /// # Errors
    ///
    /// Fails if the credential is invalid, no rule matches the user, or the provider call fails.
    pub async fn verify(
        &self,
        issuer: &Issuer,
        request: &SignInRequest,
    ) -> Result<Progress<User>, Status> {
        let proofs = [&request.id_token, &request.code, &request.device_code];
        if proofs.iter().filter(|proof| !proof.is_empty()).count() != 1 {
            return Err(Status::invalid_argument(
                "a sign-in request needs exactly one of id_token, code and device_code",
            ));
        }
        proofs
            .into_iter()
            .chain([&request.code_verifier, &request.redirect_uri])
            .try_for_each(|text| check_size(text))?;
        let provider = self.provider(issuer)?;
        let token = match self.id_token(&provider, request).await? {
            Progress::Done(token) => token,
            Progress::Pending { slow_down } => return Ok(Progress::Pending { slow_down }),
        };
        check_size(&token)?;
        let mut documents = provider.documents(false).await?;
        let mut verified = signature::verify(&token, &documents.keys)?;
        if verified.is_none() {
            // Fetch the signing keys again, because the provider may have rotated them.
            documents = provider.documents(true).await?;
            verified = signature::verify(&token, &documents.keys)?;
        }
        let verified = verified.ok_or_else(|| {
            Status::unauthenticated(format!(
                "the ID token is not signed by a key of {}",
                issuer.url
            ))
        })?;
        let nonce = (!request.code.is_empty()).then(|| challenge(&request.code_verifier));
        let expected = claims::Expected {
            issuer,
            iss: &documents.metadata.issuer,
            nonce,
            now_ms: self.clock.wall_ms(),
        };
        expected.user(&token, &verified).map(Progress::Done)
    }

    fn provider(&self, issuer: &Issuer) -> Result<Arc<Provider>, Status> {
        let mut by_name = self.by_name.lock();
        if let Some(known) = by_name.get(&issuer.name).filter(|known| known.issuer == *issuer) {
            return Ok(Arc::clone(known));
        }
        let provider = Arc::new(Provider::new(issuer.clone(), self.clock.clone())?);
        by_name.insert(issuer.name.clone(), Arc::clone(&provider));
        Ok(provider)
    }
}

fn check_size(text: &str) -> Result<(), Status> {
    if text.len() > MAX_TOKEN_BYTES {
        return Err(Status::invalid_argument(format!(
            "the sign-in token or code has {} bytes, and the limit is {MAX_TOKEN_BYTES}; have \
             the provider include fewer claims or groups",
            text.len()
        )));
    }
    Ok(())
}
