//! Tests against a mock of Compute Engine whose operations can fail, and whose keys can be revoked.

use std::{
    fs,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri},
};
use navarch_host::Clock;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::GcpProvider;
use crate::{
    Provider as _, ProviderError, Termination, cloud::Caller, environment::Environment,
    launch_ambiguity_test::spec,
};

#[derive(Default)]
struct Google {
    /// The only refresh token that is valid. It is also the access token.
    key: String,
    is_done: bool,
    deletions: u32,
}

type Shared = Arc<Mutex<Google>>;

async fn answer(
    State(google): State<Shared>,
    (method, uri, headers): (Method, Uri, HeaderMap),
    body: String,
) -> (StatusCode, Json<Value>) {
    let (mut google, path) = (google.lock().unwrap(), uri.path());
    let sent = headers.get("authorization").map_or(body.as_str(), |one| one.to_str().unwrap());
    if !sent.ends_with(&google.key) {
        return (StatusCode::UNAUTHORIZED, Json(json!({ "error": { "message": "revoked" } })));
    }
    let error = json!({ "errors": [{ "code": "RESOURCE_IN_USE", "message": "it is in use" }] });
    let failed = json!({ "name": "op", "status": "DONE", "error": error });
    google.deletions += u32::from(method == Method::DELETE);
    let answer = if path == "/token" {
        json!({ "access_token": google.key, "expires_in": 3_600 })
    } else if path.ends_with("/aggregated/instances") {
        let machine = json!({ "name": "m", "zone": "z", "status": "RUNNING" });
        json!({ "items": { "zones/z": { "instances": [machine] } } })
    } else if path.ends_with("/reset") || (path.contains("/operations/") && google.is_done) {
        failed
    } else {
        json!({ "name": "op", "status": "RUNNING" })
    };
    (StatusCode::OK, Json(answer))
}

struct Rig {
    google: Shared,
    url: String,
    folder: TempDir,
}

impl Rig {
    async fn new() -> (Self, GcpProvider) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let rig = Self { google: Shared::default(), url, folder: tempfile::tempdir().unwrap() };
        let router = Router::new().fallback(answer).with_state(Arc::clone(&rig.google));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let file = rig.replace_key("first");
        let environment: Environment = Arc::new(|_| None);
        let caller = Caller { user_agent: "test", clock: &Clock::system() };
        let spec = spec(&rig.url, &[("credentials_file", &file)]);
        (rig, GcpProvider::new(&spec, &environment, caller).unwrap())
    }

    /// Revokes the old key, writes a new one, and returns the path of its file.
    fn replace_key(&self, key: &str) -> String {
        key.clone_into(&mut self.google.lock().unwrap().key);
        let file = json!({
            "type": "authorized_user",
            "client_id": "id",
            "client_secret": "secret",
            "refresh_token": key,
            "token_uri": format!("{}/token", self.url),
        });
        let path = self.folder.path().join("key.json");
        fs::write(&path, file.to_string()).unwrap();
        path.to_str().unwrap().to_owned()
    }
}

#[tokio::test]
async fn failed_deletion_is_reported_and_repeated_and_a_running_one_is_awaited() {
    let (rig, provider) = Rig::new().await;
    for _ in 0..2 {
        assert_eq!(provider.terminate("m", 1).await, Ok(Termination::Accepted));
    }
    assert_eq!(rig.google.lock().unwrap().deletions, 1);
    for is_done in [true, false] {
        rig.google.lock().unwrap().is_done = is_done;
        let error = provider.terminate("m", 1).await.unwrap_err().to_string();
        assert!(error.contains("RESOURCE_IN_USE: it is in use"), "{error}");
        assert_eq!(rig.google.lock().unwrap().deletions, 2);
    }
}

#[tokio::test]
async fn failed_reset_is_an_error() {
    let (_rig, provider) = Rig::new().await;
    let error = provider.restart("m", 1).await.unwrap_err().to_string();
    assert!(error.contains("RESOURCE_IN_USE"), "{error}");
}

#[tokio::test]
async fn credentials_file_is_read_again_after_a_refusal() {
    let (rig, provider) = Rig::new().await;
    // The first refusal is that of the key, and the second that of a cached token.
    for key in ["second", "third"] {
        rig.replace_key(key);
        let refused = provider.list(("a", "b")).await;
        assert!(matches!(refused, Err(ProviderError::Unauthorized(_))), "{refused:?}");
        provider.list(("a", "b")).await.unwrap();
    }
}
