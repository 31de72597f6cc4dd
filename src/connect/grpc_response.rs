use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, Response};
use http_body_util::BodyExt as _;
use tonic::{Code, Status};

use super::{
    error::Failure,
    frame::{Deframer, HEADER_BYTES},
    head,
    methods::Method,
};

/// The message of a unary gRPC response, with its metadata converted to Connect headers.
#[derive(Debug)]
pub(super) struct GrpcAnswer {
    pub(super) headers: HeaderMap,
    pub(super) message: Bytes,
}

impl GrpcAnswer {
    /// Reads the whole of `response`.
    pub(super) async fn collect(response: Response<Body>, limit: usize) -> Result<Self, Failure> {
        let (mut headers, mut body) = open(response)?;
        let mut chunks = Vec::new();
        let mut length = 0_usize;
        let mut trailers = HeaderMap::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| Status::from_error(error.into_inner()))?;
            match frame.into_data() {
                Ok(data) => {
                    length = length.saturating_add(data.len());
                    if length > limit.saturating_add(HEADER_BYTES) {
                        return Err(too_long(limit).into());
                    }
                    chunks.push(data);
                }
                Err(frame) => trailers = frame.into_trailers().unwrap_or_default(),
            }
        }
        let status = end_status(&mut trailers);
        for (name, value) in &trailers {
            // Adding the `trailer-` prefix to a valid header name always gives a valid name.
            if let Ok(name) = HeaderName::try_from(format!("trailer-{name}")) {
                headers.append(name, value.clone());
            }
        }
        if status.code() != Code::Ok {
            return Err(Failure { status, headers });
        }
        let message = only_message(chunks, limit)?;
        Ok(Self { headers, message })
    }
}

/// Splits a gRPC response into its metadata and body, or returns the failure that its headers
/// report.
pub(super) fn open(response: Response<Body>) -> Result<(HeaderMap, Body), Failure> {
    let (parts, body) = response.into_parts();
    let mut headers = parts.headers;
    let status = Status::from_header_map(&headers);
    head::convert_to_connect(&mut headers);
    match status {
        Some(status) if status.code() != Code::Ok => Err(Failure { status, headers }),
        None if !parts.status.is_success() => {
            let text = format!("the handler returned HTTP {} without a gRPC status", parts.status);
            Err(Status::internal(text).into())
        }
        Some(_) | None => Ok((headers, body)),
    }
}

/// Extracts the gRPC status from the trailers. The remaining trailers are metadata.
pub(super) fn end_status(trailers: &mut HeaderMap) -> Status {
    let status = Status::from_header_map(trailers).unwrap_or_else(|| {
        Status::internal("the handler ended its response without a gRPC status")
    });
    head::remove_grpc(trailers);
    status
}

/// Changes `internal` to `invalid_argument` if the request is not valid protobuf. The gRPC codec
/// reports decode errors as `internal`, and validating up front would decode every request twice.
pub(super) fn reclassify_decode_error(
    mut failure: Failure,
    frame: &Bytes,
    method: &Method,
) -> Failure {
    let message = frame.slice(HEADER_BYTES.min(frame.len())..);
    if failure.status.code() == Code::Internal && !super::json::is_protobuf(message, &method.input)
    {
        failure.status = Status::invalid_argument(format!(
            "the request is not a valid protobuf message {}: {}",
            method.input.full_name(),
            failure.status.message()
        ));
    }
    failure
}

fn too_long(limit: usize) -> Status {
    Status::resource_exhausted(format!(
        "the response is longer than the limit of {limit} bytes; request less data, for example \
         with page_size"
    ))
}

fn only_message(mut chunks: Vec<Bytes>, limit: usize) -> Result<Bytes, Status> {
    // Most responses arrive as one chunk, which needs no copy.
    if let [chunk] = chunks.as_slice()
        && let Some(&[0, a, b, c, d]) = chunk.first_chunk::<HEADER_BYTES>()
        && usize::try_from(u32::from_be_bytes([a, b, c, d])) == Ok(chunk.len() - HEADER_BYTES)
    {
        return Ok(chunk.slice(HEADER_BYTES..));
    }
    let mut deframer = Deframer::default();
    for chunk in chunks.drain(..) {
        deframer.push(&chunk);
    }
    let first = deframer.next(limit)?;
    match first {
        Some((0, message)) if deframer.is_empty() => Ok(message),
        Some(_) | None => Err(Status::internal(
            "the gRPC handler did not return exactly one uncompressed message",
        )),
    }
}
