//! Reads gRPC requests from HTTP bodies and builds HTTP responses.

use std::future;

use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderMap, HeaderValue, Response, header};
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::Frame;
use navarch_proto::frame::PREFIX;
use tonic::{Status, body::Body};

use super::handler::{Frames, UnaryResponse};

/// The maximum request size in bytes. A log entry can hold up to 6 MiB.
const MAX_REQUEST: usize = 8 * 1024 * 1024;
/// The response header that carries the log index that the response reflects.
pub(crate) const APPLIED_INDEX: &str = "navarch-applied-index";

/// Reads the single message of a call, including its gRPC frame prefix.
pub(crate) async fn read_request(body: Body) -> Result<Bytes, Status> {
    let collected = Limited::new(body, MAX_REQUEST + PREFIX).collect().await;
    let frame = collected.map(http_body_util::Collected::to_bytes).map_err(|error| {
        if error.downcast_ref::<http_body_util::LengthLimitError>().is_some() {
            Status::resource_exhausted(format!(
                "the request message is over the limit of {MAX_REQUEST} bytes"
            ))
        } else {
            Status::cancelled(format!("the request was interrupted: {error}"))
        }
    })?;
    match frame.first() {
        Some(0) | None => Ok(frame),
        Some(_) => Err(Status::unimplemented(
            "compressed gRPC messages are not supported; send them with `grpc-encoding: identity`",
        )),
    }
}

/// Builds the HTTP response for a unary call.
pub(crate) fn response(UnaryResponse { frame, index }: UnaryResponse) -> Response<Body> {
    let frames = [Ok::<_, Status>(Frame::data(frame)), Ok(Frame::trailers(ok_trailers()))];
    let mut response = open(Body::new(StreamBody::new(tokio_stream::iter(frames))));
    response.headers_mut().insert(APPLIED_INDEX, index.into());
    response
}

/// Builds the HTTP response for a server-streaming call.
pub(crate) fn stream_response(frames: Frames) -> Response<Body> {
    // `None` marks the successful end of the stream. An error also ends the stream.
    let items = frames.map(Some).chain(futures::stream::once(future::ready(None)));
    let frames = items.scan(false, |ended, item| {
        if *ended {
            return future::ready(None);
        }
        let frame = match item {
            Some(Ok(frame)) => Frame::data(frame),
            Some(Err(status)) => {
                *ended = true;
                let mut trailers = HeaderMap::new();
                // A status code and a plain message always convert to valid headers.
                let _ = status.add_header(&mut trailers);
                Frame::trailers(trailers)
            }
            None => Frame::trailers(ok_trailers()),
        };
        future::ready(Some(Ok::<_, Status>(frame)))
    });
    open(Body::new(StreamBody::new(frames)))
}

fn open(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    response
}

fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    trailers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn grpc_stream_ends_with_its_first_error_or_with_ok_status() {
        let good = || Ok(Bytes::from_static(b"m"));
        let table = [
            (vec![good(), good()], 2, "0"),
            (vec![good(), Err(Status::unavailable("stopping")), good()], 1, "14"),
            (vec![], 0, "0"),
        ];
        for (items, messages, code) in table {
            let response = stream_response(futures::stream::iter(items).boxed());
            let collected = response.into_body().collect().await.unwrap();
            assert_eq!(collected.trailers().unwrap()["grpc-status"], code);
            assert_eq!(collected.to_bytes().len(), messages);
        }
    }
}
