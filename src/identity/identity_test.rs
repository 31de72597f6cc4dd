use std::time::Duration;

use navarch_fuzz::Target;
use navarch_host::FakeClock;
use navarch_testing::issuer::{TestIssuer, jwk, sign};
use serde_json::json;

use super::*;

struct Fixture {
    server: TestIssuer,
    issuer: Issuer,
    time: Arc<FakeClock>,
    providers: IdentityProviders,
}

impl Fixture {
    async fn new() -> Self {
        let (server, time) = (TestIssuer::start().await, FakeClock::new(1_800_000_000_000));
        let fleet = navarch_config::parse_fleet(&server.block("role: viewer"), "").unwrap();
        let providers = IdentityProviders::new(
            Clock::fake(time.clone()),
            Arc::new(|_| None),
            SecretRules::default(),
        );
        Self { server, issuer: fleet.settings.unwrap().issuers.remove(0), time, providers }
    }

    /// Returns the user's name, or the error.
    async fn sign_in(&self, key: u8, algorithm: &str, changes: serde_json::Value) -> String {
        let mut claims = self.server.claims(self.providers.clock.wall_ms());
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let request =
            SignInRequest { id_token: sign(key, algorithm, &claims), ..Default::default() };
        match self.providers.verify(&self.issuer, &request).await {
            Ok(Progress::Done(user)) => user.name,
            other => other.unwrap_err().message().to_owned(),
        }
    }
}

#[tokio::test]
async fn id_token_is_accepted_only_with_valid_claims() {
    let fixture = Fixture::new().await;
    for (changes, expected) in [
        (json!({"email": "a@example.com", "groups": "staff"}), "corp/a@example.com"),
        (json!({"email": "a@example.com", "email_verified": false}), "corp/u1"),
        (json!({"exp": 1_799_999_900.5}), "corp/u1"),
        (json!({"exp": 1_799_999_800}), "has expired"),
        (json!({"iat": 1_799_900_000}), "over a day old"),
        (json!({"exp": null}), "`exp` is missing"),
        (json!({"nbf": 1_800_000_200}), "not valid yet"),
        (json!({"aud": "other"}), "expected navarch"),
        (json!({"aud": ["other", "navarch"], "azp": "other"}), "several audiences"),
        (json!({"aud": ["other", "navarch"], "azp": "navarch"}), "corp/u1"),
        (json!({"iss": "https://other.example"}), "`iss` is"),
        (json!({"sub": ""}), "`sub` is"),
        (json!({"groups": null, "_claim_names": {"groups": "src1"}}), "too many values"),
        (json!({"iss": "accounts.google.com"}), "`iss` is"),
        (json!({"groups": ["staffers"]}), "no rule"),
        (json!({"groups": "x".repeat(MAX_TOKEN_BYTES)}), "the limit is"),
    ] {
        let result = fixture.sign_in(1, "EdDSA", changes).await;
        assert!(result.contains(expected), "{expected}: {result}");
    }
}

#[tokio::test]
async fn id_token_with_a_disallowed_algorithm_or_an_unknown_signing_key_is_rejected() {
    let fixture = Fixture::new().await;
    for (key, algorithm) in [(1, "none"), (1, "HS256"), (1, "RS256"), (2, "EdDSA")] {
        let result = fixture.sign_in(key, algorithm, json!({})).await;
        assert!(result.starts_with("the ID token is not"), "{algorithm}: {result}");
    }
}

#[tokio::test]
async fn signing_key_cache_follows_key_rotation_and_survives_a_provider_outage_of_up_to_a_day() {
    let fixture = Fixture::new().await;
    for (published, seconds, key, is_accepted) in [
        (Some(1), 0, 1, true),
        (Some(2), 1, 2, false),
        (Some(2), 5, 2, true),
        (Some(2), 0, 1, false),
        (Some(3), 600, 2, false),
        (None, 86_000, 3, true),
        (None, 1_000, 3, false),
    ] {
        *fixture.server.published.lock().unwrap() = published;
        fixture.time.advance(Duration::from_secs(seconds)).await;
        let result = fixture.sign_in(key, "EdDSA", json!({})).await;
        assert_eq!(result == "corp/u1", is_accepted, "{published:?} after {seconds} s: {result}");
    }
}

#[tokio::test]
async fn id_token_with_a_missing_nonce_or_the_nonce_of_another_sign_in_is_rejected() {
    let Fixture { server, issuer, .. } = Fixture::new().await;
    let expected = claims::Expected {
        issuer: &issuer,
        iss: &server.url,
        nonce: Some(challenge("own")),
        now_ms: 0,
    };
    let mut claims = server.claims(0);
    for (nonce, is_accepted) in [(None, false), (Some("other"), false), (Some("own"), true)] {
        claims["nonce"] = nonce.map(challenge).into();
        assert_eq!(expected.user("", &claims).is_ok(), is_accepted);
    }
}

#[test]
fn fuzz_tampered_id_token_is_never_accepted() {
    let (token, keys) =
        (sign(1, "EdDSA", &json!({"sub": "u1"})), [signature::Key::from_jwk(&jwk(1)).unwrap()]);
    Target::text("id-token", &[".", "=", "e30"]).cases(300).seed(token.as_str()).check(|input| {
        let input = String::from_utf8_lossy(input);
        assert_eq!(matches!(signature::verify(&input, &keys), Ok(Some(_))), input == token);
    });
}

/// Returns a provider for tests that send no request.
fn offline_provider() -> Provider {
    let rule = navarch_proto::fleet::AccessRule {
        claim: "groups".into(),
        has: "staff".into(),
        ..Default::default()
    };
    let issuer = Issuer {
        url: "http://localhost".into(),
        audience: "navarch".into(),
        name_claim: "email".into(),
        rules: vec![rule],
        ..Default::default()
    };
    Provider::new(issuer, Clock::fake(FakeClock::new(0))).unwrap()
}

#[test]
fn errors_for_too_many_signing_keys_or_an_overlong_endpoint_url_state_the_actual_size() {
    let provider = offline_provider();
    let keys = |count| provider.keys(&json!({"keys": vec![jwk(1); count]})).map(|all| all.len());
    assert_eq!(keys(100).unwrap(), 100);
    assert!(keys(101).unwrap_err().message().contains("101 signing keys"));
    let url = format!("{:x<2049}", "http://localhost/");
    assert!(provider.endpoint(Some(&url[..2_048]), "jwks_uri").is_ok());
    assert!(provider.endpoint(Some(&url), "jwks_uri").unwrap_err().message().contains("2049"));
}

#[test]
fn fuzz_id_token_claims_are_accepted_only_with_the_configured_audience() {
    let issuer = &offline_provider().issuer;
    let expected = claims::Expected { issuer, iss: "i", nonce: None, now_ms: 5_000 };
    let seed = r#"{"iss": "i", "aud": ["navarch"], "sub": "u", "email": "e", "groups": ["staff"],
        "iat": 1, "nbf": 1, "exp": 600}"#;
    Target::document("id-claims", &["staff", "navarch", "\\u001b"]).seed(seed).check(|input| {
        let Ok(claims) = serde_json::from_slice(input) else { return };
        match expected.user("", &claims) {
            Ok(user) => {
                assert!(claims["aud"].to_string().contains("\"navarch\""));
                assert!(
                    user.valid_for_ms < 25 * 3_600_000 && !user.name.contains(char::is_control)
                );
            }
            Err(error) => assert!(error.message().len() < 2_000),
        }
    });
}

#[test]
fn fuzz_provider_key_sets_never_verify_a_token_signed_with_another_key() {
    const WORDS: [&str; 7] = ["RSA", "EC", "OKP", "P-256", "Ed25519", "AA", "https://["];
    let provider = offline_provider();
    let tokens = ["RS256", "ES256", "EdDSA"].map(|algorithm| sign(2, algorithm, &json!({})));
    let seed = json!({
        "issuer": provider.issuer.url, "jwks_uri": "http://localhost/keys",
        "keys": [jwk(1), {"kty": "RSA", "n": "AQAB", "e": "AQAB"}, {"kty": "EC", "crv": "P-256", "x": "AA", "y": "AA"}],
    });
    Target::document("id-keys", &WORDS).cases(300).seed(seed.to_string()).check(|input| {
        if let Ok(metadata) = serde_json::from_slice(input)
            && let Err(error) = provider.keys_url(&metadata)
        {
            assert!(error.message().len() < 2_000);
        }
        let keys =
            provider.keys(&serde_json::from_slice(input).unwrap_or_default()).unwrap_or_default();
        assert!(tokens.iter().all(|token| signature::verify(token, &keys).unwrap().is_none()));
    });
}

#[tokio::test]
async fn google_issuer_claim_is_accepted_without_the_https_scheme() {
    let Fixture { server, issuer, .. } = Fixture::new().await;
    let iss = "https://accounts.google.com";
    let mut claims = server.claims(0);
    claims["iss"] = "accounts.google.com".into();
    claims::Expected { issuer: &issuer, iss, nonce: None, now_ms: 0 }.user("", &claims).unwrap();
}
