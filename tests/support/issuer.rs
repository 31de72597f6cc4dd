//! An OpenID Connect issuer on loopback that signs whatever a test asks for.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a helper of tests")]

use std::sync::{Arc, Mutex};

use axum::{Json, Router, routing::get};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};

/// A mock OpenID Connect issuer that serves until the test's runtime ends.
pub struct TestIssuer {
    /// The issuer URL.
    pub url: String,
    /// Selects the signing key that the issuer publishes. `None` publishes no usable key set.
    pub published: Arc<Mutex<Option<u8>>>,
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

/// Returns the public part of a key.
pub fn jwk(number: u8) -> Value {
    json!({"kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key(number).public_key())})
}

/// Returns a token whose header names `algorithm`, signed with Ed25519.
pub fn sign(number: u8, algorithm: &str, claims: &Value) -> String {
    let signed =
        [&json!({"alg": algorithm}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{signed}.{}", BASE64.encode(key(number).sign(signed.as_bytes())))
}

impl TestIssuer {
    /// Starts an issuer that publishes key 1.
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let metadata = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
        let published = Arc::new(Mutex::new(Some(1)));
        let number = Arc::clone(&published);
        let keys = async move || {
            Json(json!({"keys": [{"kty": "oct", "k": "AA"}, number.lock().unwrap().map(jwk)]}))
        };
        let routes = Router::new()
            .route("/.well-known/openid-configuration", get(Json(metadata)))
            .route("/keys", get(keys));
        tokio::spawn(axum::serve(listener, routes).into_future());
        Self { url, published }
    }

    /// Returns an `identity` configuration block that gives the group `staff` the `role` and
    /// `pools` in `grant`.
    pub fn block(&self, grant: &str) -> String {
        let rules = format!("[{{claim: groups, has: staff, {grant}}}]");
        format!(
            "identity: {{issuers: {{corp: {{url: '{}', audience: navarch, rules: {rules}}}}}}}\n",
            self.url
        )
    }

    /// Returns valid claims of the user `u1`, who is in the group `staff`.
    pub fn claims(&self, now_ms: u64) -> Value {
        let now = now_ms / 1_000;
        json!({"iss": self.url, "aud": "navarch", "sub": "u1", "groups": ["staff"], "iat": now, "exp": now + 600})
    }
}
