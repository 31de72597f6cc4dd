use std::sync::Arc;

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri, header},
    response::{IntoResponse as _, Response},
};
use futures::stream;
use tokio::{net::TcpListener, sync::watch};

use crate::cluster::Cluster;

/// The faults that the proxy injects.
#[derive(Default)]
pub(crate) struct Faults {
    /// Whether new requests get no response.
    pub is_frozen: bool,
    /// New requests whose target contains this text get no response.
    pub unanswered: Option<&'static str>,
    /// The resource types whose watches hang: they deliver no events and never close.
    pub stalled: Vec<&'static str>,
    /// The next request whose target contains this text gets a 429 response.
    pub throttled: Option<&'static str>,
}

/// An HTTP proxy in front of the API server, which records requests and injects faults.
pub(crate) struct Proxy {
    pub url: String,
    pub faults: watch::Sender<Faults>,
    requests: watch::Sender<Vec<String>>,
    /// Counts the open watches: each watch response in progress holds one receiver.
    watches: watch::Sender<()>,
    upstream: (reqwest::Client, String),
}

impl Proxy {
    pub(crate) async fn start(cluster: &Cluster) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Arc::new(Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            faults: watch::Sender::default(),
            requests: watch::Sender::default(),
            watches: watch::Sender::default(),
            upstream: (cluster.client.clone(), cluster.url.clone()),
        });
        let router = Router::new().fallback(forward).with_state(Arc::clone(&proxy));
        tokio::spawn(async move { axum::serve(listener, router).await });
        proxy
    }

    /// Returns the targets of the requests since the last call.
    pub(crate) fn take_requests(&self) -> Vec<String> {
        self.requests.send_replace(Vec::new())
    }

    pub(crate) fn open_watches(&self) -> usize {
        self.watches.receiver_count()
    }

    pub(crate) fn stall(&self, plurals: &[&'static str]) {
        self.faults.send_modify(|faults| faults.stalled = plurals.to_vec());
    }
}

async fn forward(
    State(proxy): State<Arc<Proxy>>,
    method: Method,
    uri: Uri,
    mut headers: HeaderMap,
    body: Bytes,
) -> Response {
    let target = uri.to_string();
    proxy.requests.send_modify(|requests| requests.push(target.clone()));
    let responds = |faults: &Faults| {
        !faults.is_frozen && !faults.unanswered.is_some_and(|text| target.contains(text))
    };
    proxy.faults.subscribe().wait_for(responds).await.unwrap();
    let throttle =
        |faults: &mut Faults| faults.throttled.take_if(|text| target.contains(*text)).is_some();
    if proxy.faults.send_if_modified(throttle) {
        return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")]).into_response();
    }
    let is_watch = target.contains("watch=true");
    assert!(is_watch || headers[header::ACCEPT_ENCODING] == "gzip");
    headers.remove(header::HOST);
    let (client, url) = &proxy.upstream;
    let request = client.request(method, format!("{url}{target}")).headers(headers).body(body);
    let Ok(response) = request.send().await else { return StatusCode::BAD_GATEWAY.into_response() };
    let (status, headers) = (response.status(), response.headers().clone());
    if !is_watch || status != StatusCode::OK {
        return (status, headers, response.bytes().await.unwrap_or_default()).into_response();
    }
    let state = (response, proxy.faults.subscribe(), proxy.watches.subscribe(), uri);
    let chunks = stream::unfold(state, |(mut response, mut faults, open, uri)| async move {
        let chunk = response.chunk().await;
        let flows = |faults: &Faults| !faults.stalled.iter().any(|one| uri.path().ends_with(one));
        faults.wait_for(flows).await.ok()?;
        Some((chunk.transpose()?, (response, faults, open, uri)))
    });
    Body::from_stream(chunks).into_response()
}
