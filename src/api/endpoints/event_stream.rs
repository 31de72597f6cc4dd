//! Serves the event log at `GET /v1/events` as server-sent events (WHATWG HTML, section 9.2).

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::Body,
    extract::{Query, State},
    http::{HeaderMap, Response, header},
    response::IntoResponse as _,
    routing::get,
};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use navarch_host::Clock;
use navarch_proto::api::{FleetEvent, WatchEventsRequest};
use prost::Message as _;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use serde::Deserialize;
use tonic::Status;

use crate::{
    auth::authorizer::TokenAuthorizer,
    call::{Api, Call},
    operator,
};

/// The RPC method under which stream requests are authorized and counted.
const METHOD: &str = "/navarch.OperatorService/WatchEvents";
/// The header in which a reconnecting browser sends the id of the last event it received.
const LAST_EVENT_ID: &str = "last-event-id";
/// The keep-alive interval. Proxies often close a connection after an idle minute, and the
/// specification recommends a comment about every 15 s.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// State shared by all event streams.
struct Events {
    api: Arc<Api>,
    gate: Arc<TokenAuthorizer>,
    descriptor: MessageDescriptor,
}

/// The parameters of `GET /v1/events`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StreamParams {
    /// Returns only events after this index. If absent, only new events are returned.
    since: Option<u64>,
    /// Returns only events about this subject, given as `node/<id>` or a bare id.
    #[serde(default)]
    subject: String,
}

/// Returns the route for `GET /v1/events?since=INDEX&subject=ID`, which requires an operator token.
/// Each event is sent with its index, its kind and its message as JSON. A browser that reconnects
/// resumes after the last event it received.
///
/// # Errors
///
/// Fails if the built-in protobuf descriptors lack the event message.
pub fn event_stream(api: Arc<Api>, gate: Arc<TokenAuthorizer>) -> Result<Router, Status> {
    let unknown = || Status::internal("the protobuf descriptors do not contain navarch.FleetEvent");
    let pool = DescriptorPool::decode(navarch_proto::DESCRIPTORS);
    let pool = pool.map_err(|error| Status::internal(error.to_string()))?;
    let descriptor = pool.get_message_by_name("navarch.FleetEvent").ok_or_else(unknown)?;
    let events = Arc::new(Events { api, gate, descriptor });
    Ok(Router::new().route("/v1/events", get(watch)).with_state(events))
}

async fn watch(
    State(events): State<Arc<Events>>,
    headers: HeaderMap,
    params: Result<Query<StreamParams>, axum::extract::rejection::QueryRejection>,
) -> Response<Body> {
    let opened = async {
        let Query(params) =
            params.map_err(|refused| Status::invalid_argument(refused.body_text()))?;
        open(&events, &headers, params).await
    };
    match opened.await {
        Ok(body) => (
            [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")],
            body,
        )
            .into_response(),
        Err(status) => navarch_connect::refusal(status),
    }
}

async fn open(events: &Events, headers: &HeaderMap, params: StreamParams) -> Result<Body, Status> {
    let context = events.gate.admit_headers(METHOD, headers)?;
    let call = Call { api: Arc::clone(&events.api), context };
    let since = match headers.get(LAST_EVENT_ID) {
        None => params.since,
        Some(given) => {
            let index = given.to_str().ok().and_then(|text| text.parse().ok());
            Some(index.ok_or_else(|| {
                Status::invalid_argument(format!(
                    "{LAST_EVENT_ID}: {given:?} is not an event index"
                ))
            })?)
        }
    };
    let request =
        WatchEventsRequest { since, subject: params.subject, ..WatchEventsRequest::default() };
    let watched = operator::watch_events(call, request).await?;
    let descriptor = events.descriptor.clone();
    let encoded = watched.map(move |event| text(event, &descriptor));
    let clock = events.api.clock().clone();
    Ok(Body::from_stream(with_keep_alive(encoded, clock).map(Ok::<_, !>)))
}

/// Encodes a fleet event as a server-sent event. An error becomes a final `error` event.
fn text(event: Result<FleetEvent, Status>, descriptor: &MessageDescriptor) -> Bytes {
    let event = event.and_then(|event| {
        let json = navarch_connect::json(event.encode_to_vec().into(), descriptor)?;
        Ok((event.index, event.kind, json))
    });
    match event {
        Ok((index, kind, json)) => {
            let json = String::from_utf8_lossy(&json);
            format!("id: {index}\nevent: {kind}\ndata: {json}\n\n").into()
        }
        Err(status) => {
            let message = serde_json::Value::from(status.message());
            format!("event: error\ndata: {{\"message\": {message}}}\n\n").into()
        }
    }
}

/// Inserts a keep-alive comment whenever the stream has been idle for a while.
fn with_keep_alive(
    encoded: impl Stream<Item = Bytes> + Send,
    clock: Clock,
) -> impl Stream<Item = Bytes> + Send {
    let encoded = Box::pin(encoded);
    stream::unfold((encoded, clock), |(mut encoded, clock)| async {
        let next = match clock.timeout(KEEP_ALIVE_INTERVAL, encoded.next()).await {
            Ok(next) => next?,
            Err(_) => Bytes::from_static(b": nothing new\n\n"),
        };
        Some((next, (encoded, clock)))
    })
}
