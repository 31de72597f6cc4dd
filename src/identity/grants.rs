//! The OAuth authorization code grant and the device grant.

use navarch_outbound::quote;
use navarch_proto::{
    api::{BeginSignInRequest, BeginSignInResponse, SignInRequest},
    fleet::Issuer,
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{RequestBuilder, Url};
use serde_json::Value;
use tonic::Status;

use crate::{
    IdentityProviders, Progress, check_size,
    discovery::{Metadata, Provider, failed},
};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";
const IN_FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

impl IdentityProviders {
    /// Starts a sign-in and returns the URL at which the user authenticates.
    ///
    /// # Errors
    ///
    /// Fails if the provider does not work, or does not offer the grant.
    pub async fn begin(
        &self,
        issuer: &Issuer,
        request: &BeginSignInRequest,
    ) -> Result<BeginSignInResponse, Status> {
        let BeginSignInRequest { redirect_uri, code_challenge, .. } = request;
        check_size(redirect_uri).and(check_size(code_challenge))?;
        let provider = self.provider(issuer)?;
        let metadata = &provider.documents(false).await?.metadata;
        if redirect_uri.is_empty() {
            return self.begin_on_device(&provider, metadata, code_challenge).await;
        }
        let endpoint = provider
            .endpoint(metadata.authorization_endpoint.as_deref(), "authorization_endpoint")?;
        let query = [
            ("response_type", "code"),
            ("client_id", &issuer.audience),
            ("scope", &issuer.scopes.join(" ")),
            ("redirect_uri", redirect_uri),
            ("state", code_challenge),
            ("nonce", code_challenge),
            ("code_challenge", code_challenge),
            ("code_challenge_method", "S256"),
        ];
        let url = Url::parse_with_params(endpoint, query).map_err(|error| failed(issuer, error))?;
        Ok(BeginSignInResponse { url: url.into(), ..Default::default() })
    }

    async fn begin_on_device(
        &self,
        provider: &Provider,
        metadata: &Metadata,
        code_challenge: &str,
    ) -> Result<BeginSignInResponse, Status> {
        let url = provider.endpoint(
            metadata.device_authorization_endpoint.as_deref(),
            "device_authorization_endpoint",
        )?;
        let scope = provider.issuer.scopes.join(" ");
        let mut form = vec![("scope", scope.as_str())];
        // Keycloak can require PKCE for the device grant (keycloak/keycloak#9710). Other providers
        // must ignore the PKCE parameters (RFC 8628, 3.1).
        if !code_challenge.is_empty() {
            form.extend([("code_challenge", code_challenge), ("code_challenge_method", "S256")]);
        }
        let answer = self.post(provider, metadata, url, &form).await;
        let grant = answer.and_then(|body| device_grant(provider, &body));
        if grant.is_ok() || provider.issuer.client_secret_env.is_empty() {
            return grant;
        }
        // A provider that expects only public clients here does not read the `Authorization` header.
        form.push(("client_id", provider.issuer.audience.as_str()));
        device_grant(provider, &self.post(provider, metadata, url, &form).await?)
    }

    /// Returns the request's ID token, or exchanges its code for one.
    pub(crate) async fn id_token(
        &self,
        provider: &Provider,
        request: &SignInRequest,
    ) -> Result<Progress<String>, Status> {
        if !request.id_token.is_empty() {
            return Ok(Progress::Done(request.id_token.clone()));
        }
        let metadata = &provider.documents(false).await?.metadata;
        let url = provider.endpoint(metadata.token_endpoint.as_deref(), "token_endpoint")?;
        let form: &[(&str, &str)] = match request.code.as_str() {
            "" => &[
                ("grant_type", DEVICE_GRANT),
                ("device_code", &request.device_code),
                ("code_verifier", &request.code_verifier),
            ],
            code => &[
                ("grant_type", "authorization_code"),
                ("code", code),
                ("code_verifier", &request.code_verifier),
                ("redirect_uri", &request.redirect_uri),
            ],
        };
        let body = self.post(provider, metadata, url, form).await?;
        match body["error"].as_str() {
            Some("authorization_pending") => Ok(Progress::Pending { slow_down: false }),
            Some("slow_down") => Ok(Progress::Pending { slow_down: true }),
            _ => field(provider, &body, "id_token").map(Progress::Done),
        }
    }

    /// Sends a form with the client's credentials (RFC 6749, 2.3.1).
    async fn post(
        &self,
        provider: &Provider,
        metadata: &Metadata,
        url: &str,
        form: &[(&str, &str)],
    ) -> Result<Value, Status> {
        let issuer = &provider.issuer;
        let (secret, id) = (self.client_secret(issuer, url)?, issuer.audience.as_str());
        let methods = metadata.token_endpoint_auth_methods_supported.as_ref();
        let takes_basic =
            methods.is_none_or(|all| all.iter().any(|one| one == "client_secret_basic"));
        let request = as_client(provider.http.post(url), form, id, secret.as_deref(), takes_basic);
        let reply = provider.send(request).await?;
        serde_json::from_slice(&reply.body)
            .map_err(|_| failed(issuer, format!("{url} returned {} without JSON", reply.status)))
    }

    fn client_secret(&self, issuer: &Issuer, url: &str) -> Result<Option<String>, Status> {
        let variable = &issuer.client_secret_env;
        if variable.is_empty() {
            return Ok(None);
        }
        self.secret_rules.check(variable, url).map_err(|problem| failed(issuer, problem))?;
        let secret = (self.environment)(variable).filter(|secret| !secret.is_empty());
        secret.map(Some).ok_or_else(|| {
            failed(
                issuer,
                format!("client secret variable {variable} is not set; set it on every replica"),
            )
        })
    }
}

/// Adds the form and the client's credentials to a request. `client_id` is not added if the
/// `Authorization` header contains it (RFC 6749, 4.1.3; RFC 8628, 3.1 and 3.4), because Okta rejects
/// requests that have both (ueberauth/oauth2 175).
fn as_client(
    mut request: RequestBuilder,
    form: &[(&str, &str)],
    id: &str,
    secret: Option<&str>,
    takes_basic: bool,
) -> RequestBuilder {
    let mut form: Vec<_> = form.iter().copied().filter(|(_, value)| !value.is_empty()).collect();
    let is_named = (takes_basic && secret.is_some()) || form.contains(&("client_id", id));
    if !is_named {
        form.push(("client_id", id));
    }
    match secret {
        Some(secret) if takes_basic => {
            let encoded = |text| utf8_percent_encode(text, IN_FORM);
            request = request.basic_auth(encoded(id), Some(encoded(secret)));
        }
        Some(secret) => form.push(("client_secret", secret)),
        None => {}
    }
    request.form(&form)
}

/// Reads a device authorization response (RFC 8628, 3.2).
fn device_grant(provider: &Provider, body: &Value) -> Result<BeginSignInResponse, Status> {
    let text = |name| field(provider, body, name);
    let seconds = |name: &str| u32::try_from(body[name].as_u64()?).ok();
    // Google names the `verification_uri` field `verification_url`.
    let url = text("verification_uri_complete")
        .or(text("verification_url"))
        .or(text("verification_uri"))?;
    let expires_in_seconds = seconds("expires_in").unwrap_or(600);
    Ok(BeginSignInResponse {
        url,
        user_code: text("user_code")?,
        device_code: text("device_code")?,
        interval_seconds: seconds("interval").unwrap_or(5).min(expires_in_seconds).max(1),
        expires_in_seconds,
    })
}

/// Returns a field of a response, or the provider's error (RFC 6749, 5.2).
fn field(provider: &Provider, body: &Value, name: &str) -> Result<String, Status> {
    if let Some(error) = body["error"].as_str() {
        let remedy = match error {
            "invalid_client" => "check `audience` and `client_secret_env`",
            "invalid_scope" => "check `scopes`",
            "invalid_request" | "unauthorized_client" | "unsupported_grant_type" => {
                "check the OAuth client's settings at the identity provider"
            }
            _ => "sign in again",
        };
        let text = format!("{error} {}", body["error_description"].as_str().unwrap_or_default());
        let (name, text) = (&provider.issuer.name, quote(text.trim().as_bytes()));
        return Err(Status::unauthenticated(format!(
            "identity provider {name} refused ({text}); {remedy}"
        )));
    }
    let missing = || failed(&provider.issuer, format!("its response has no {name}"));
    let text = body[name].as_str().filter(|text| !text.is_empty()).ok_or_else(missing)?;
    check_size(text).map(|()| text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const URL: &str = "http://issuer.invalid";

    fn provider() -> Provider {
        let issuer = Issuer { url: URL.to_owned(), ..Default::default() };
        Provider::new(issuer, navarch_host::Clock::system()).unwrap()
    }

    #[tokio::test]
    async fn oauth_request_sends_the_client_id_in_either_the_auth_header_or_the_form_body() {
        let http = &provider().http;
        let form = [("grant_type", "any")];
        for (secret, takes_basic, rest) in [
            (Some("s"), true, ""),
            (Some("s"), false, "&client_id=c&client_secret=s"),
            (None, true, "&client_id=c"),
        ] {
            let request = as_client(http.post(URL), &form, "c", secret, takes_basic);
            let request = request.build().unwrap();
            let body = String::from_utf8_lossy(request.body().unwrap().as_bytes().unwrap());
            assert_eq!(body, format!("grant_type=any{rest}"));
            assert_eq!(request.headers().contains_key("authorization"), rest.is_empty());
        }
    }

    #[tokio::test]
    async fn sign_in_error_suggests_signing_in_again_only_if_a_retry_can_succeed() {
        let provider = provider();
        for (error, can_help) in
            [("invalid_grant", true), ("invalid_scope", false), ("unauthorized_client", false)]
        {
            let refusal = field(&provider, &json!({"error": error}), "id_token").unwrap_err();
            assert_eq!(refusal.message().ends_with("sign in again"), can_help, "{error}");
        }
    }

    #[test]
    fn fuzz_oauth_token_and_device_code_responses_yield_valid_fields_or_a_bounded_error() {
        let provider = provider();
        let granted = r#"{"id_token": "t", "verification_uri": "https://u", "user_code": "c",
            "device_code": "d", "interval": 5, "expires_in": 600}"#;
        let refused = r#"{"error": "invalid_client", "error_description": "d"}"#;
        let oversized = granted.replace("https://u", &"u".repeat(crate::MAX_TOKEN_BYTES + 1));
        let target = navarch_fuzz::Target::document("id-grants", &["slow_down", "\\u001b"]);
        target.cases(500).seed(granted).seed(refused).seed(oversized).check(|input| {
            let Ok(body) = serde_json::from_slice::<Value>(input) else { return };
            let url = device_grant(&provider, &body).map(|grant| {
                assert!((1..=grant.expires_in_seconds.max(1)).contains(&grant.interval_seconds));
                grant.url
            });
            for result in [url, field(&provider, &body, "id_token")] {
                match result.as_ref().map_err(Status::message) {
                    Ok(text) => assert!((1..=crate::MAX_TOKEN_BYTES).contains(&text.len())),
                    Err(text) => assert!(text.len() < 2_000 && !text.contains(char::is_control)),
                }
            }
        });
    }
}
