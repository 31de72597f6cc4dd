use bytes::{Bytes, BytesMut};
use h2::{Reason, RecvStream, client::SendRequest};
use http::{HeaderMap, Method, Request, StatusCode, response};
use navarch_proto::frame::MAX_FRAME;
use navarch_util::truncated;
use tonic::{Code, Status};

use super::{
    connection::{Connection, InFlight},
    error::TryError,
    incoming::Incoming,
};

const GRPC_STATUS: &str = "grpc-status";

/// A replica's reply to one request. `B` is the complete body or the response stream.
pub(super) struct Reply<B> {
    pub(super) headers: HeaderMap,
    pub(super) body: B,
    /// The gRPC error status, or `None` on success.
    pub(super) refusal: Option<Status>,
}

/// Sends one framed request and reads the complete response.
pub(super) async fn unary(
    connection: Connection,
    request: Request<()>,
    body: Bytes,
) -> Result<Reply<Bytes>, TryError> {
    let (sender, in_flight) = connection.begin();
    let result = gather(sender, &in_flight, request, body).await;
    result.map_err(|error| broken(&in_flight, &error))
}

/// Sends one framed request to a streaming method, and returns as soon as the response headers
/// arrive.
pub(super) async fn streaming(
    connection: Connection,
    request: Request<()>,
    body: Bytes,
) -> Result<Reply<Incoming>, TryError> {
    let (sender, in_flight) = connection.begin();
    let result = begin(sender, &in_flight, request, body).await;
    let (head, incoming) = result.map_err(|error| broken(&in_flight, &error))?;
    let refusal = if head.headers.contains_key(GRPC_STATUS) || head.status != StatusCode::OK {
        refusal(None, &head, &[])
    } else {
        None
    };
    Ok(Reply { headers: head.headers, body: Incoming::new(incoming, in_flight), refusal })
}

/// Sends a plain GET request, and fails if the response is `503 Service Unavailable`. Any other
/// status counts as ready, because a proxy may not pass the request on.
pub(super) async fn readiness(
    connection: Connection,
    mut request: Request<()>,
) -> Result<Reply<()>, TryError> {
    *request.method_mut() = Method::GET;
    request.headers_mut().clear();
    let (sender, in_flight) = connection.begin();
    let response = async {
        let (response, _) = sender.ready().await?.send_request(request, true)?;
        response.await
    };
    let (head, _) = response.await.map_err(|error| broken(&in_flight, &error))?.into_parts();
    in_flight.record_data();
    match head.status {
        StatusCode::SERVICE_UNAVAILABLE => Err(TryError::Unavailable("not ready".into())),
        _ => Ok(Reply { headers: head.headers, body: (), refusal: None }),
    }
}

fn broken(in_flight: &InFlight, error: &h2::Error) -> TryError {
    // An HTTP/2 stream reset affects only one call. Any other error means that the connection is
    // closing.
    if !error.is_reset() {
        in_flight.close_connection();
    }
    if error.reason() == Some(Reason::FRAME_SIZE_ERROR) && !in_flight.has_received_data() {
        let message = "the server does not speak plaintext HTTP/2; if it is a replica with server.tls, \
             prefix its address with https:// or set --ca-file";
        return TryError::WrongScheme(message);
    }
    TryError::Broken(error.to_string().into())
}

async fn begin(
    sender: SendRequest<Bytes>,
    in_flight: &InFlight,
    request: Request<()>,
    body: Bytes,
) -> Result<(response::Parts, RecvStream), h2::Error> {
    let mut sender = sender.ready().await?;
    let (response, mut stream) = sender.send_request(request, false)?;
    stream.send_data(body, true)?;
    let (head, incoming) = response.await?.into_parts();
    in_flight.record_data();
    Ok((head, incoming))
}

async fn gather(
    sender: SendRequest<Bytes>,
    in_flight: &InFlight,
    request: Request<()>,
    body: Bytes,
) -> Result<Reply<Bytes>, h2::Error> {
    let (head, mut incoming) = begin(sender, in_flight, request, body).await?;
    let mut gathered = BodyBuffer::default();
    while let Some(chunk) = incoming.data().await {
        let chunk = chunk?;
        in_flight.record_data();
        incoming.flow_control().release_capacity(chunk.len())?;
        if !gathered.push(chunk) {
            return Ok(Reply {
                headers: head.headers,
                body: Bytes::new(),
                refusal: Some(Status::resource_exhausted(
                    "the response is over 64 MiB; use pagination",
                )),
            });
        }
    }
    let body = gathered.finish();
    let trailers = incoming.trailers().await?;
    let refusal = refusal(trailers.as_ref(), &head, &body);
    Ok(Reply { headers: head.headers, body, refusal })
}

/// Returns the response's gRPC error status, or `None` on success. Success is checked directly,
/// because tonic copies all trailers to build a status.
fn refusal(trailers: Option<&HeaderMap>, head: &response::Parts, body: &[u8]) -> Option<Status> {
    let bearer =
        trailers.filter(|trailers| trailers.contains_key(GRPC_STATUS)).unwrap_or(&head.headers);
    match bearer.get(GRPC_STATUS) {
        Some(status) if status == "0" => None,
        Some(_) => Status::from_header_map(bearer),
        None => Some(without_grpc(head.status, body)),
    }
}

/// Accumulates the chunks of a response body. The first chunk is not copied, because most responses
/// have only one.
#[derive(Default)]
struct BodyBuffer {
    first: Bytes,
    all: BytesMut,
}

impl BodyBuffer {
    /// Appends a chunk. Returns `false` if the body exceeds the size limit.
    fn push(&mut self, chunk: Bytes) -> bool {
        if self.first.is_empty() && self.all.is_empty() {
            self.first = chunk;
        } else {
            if self.all.is_empty() {
                self.all.extend_from_slice(&self.first);
            }
            self.all.extend_from_slice(&chunk);
        }
        self.first.len().max(self.all.len()) <= MAX_FRAME
    }

    fn finish(self) -> Bytes {
        if self.all.is_empty() { self.first } else { self.all.freeze() }
    }
}

/// Maps a non-gRPC HTTP response to a gRPC status, as defined in the gRPC specification.
fn without_grpc(status: StatusCode, body: &[u8]) -> Status {
    let code = match status {
        StatusCode::BAD_REQUEST => Code::Internal,
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND => Code::Unimplemented,
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Code::Unavailable,
        _ => Code::Unknown,
    };
    let text = truncated(&String::from_utf8_lossy(body), 200).to_owned();
    Status::new(code, format!("HTTP status {status} without a gRPC status: {text}"))
}
