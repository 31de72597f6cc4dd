use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::{
    HeaderValue, Method as HttpMethod, Response,
    header::{CONTENT_ENCODING, CONTENT_TYPE, VARY},
    request::Parts,
};
use prost_reflect::MessageDescriptor;
use tonic::Status;

use super::{
    body::Framing,
    core::Core,
    error::Failure,
    frame::{self, HEADER_BYTES},
    get::GetCall,
    grpc_response::{self, GrpcAnswer},
    gzip::{self, Coding},
    head::{self, CallHead},
    json,
    media::Codec,
    methods::Method,
};

/// The factor by which a gzip body's size is scaled before it is compared with
/// [`super::Limits::INLINE_BYTES`]. Decompression can expand data a thousandfold, so compressed
/// bodies get a dedicated thread at a smaller size.
const GZIP_WEIGHT: usize = 16;

/// The location of a unary call's request message.
#[derive(Debug)]
pub(super) enum Source {
    /// The body of a POST request.
    Body(Body),
    /// The query string of a GET request.
    Query(GetCall),
}

/// Refuses the query of a POST request, whose author expects it to have an effect.
fn refuse_query(query: &str) -> Result<(), Status> {
    if query.is_empty() {
        return Ok(());
    }
    Err(Status::invalid_argument(format!(
        "the URL has the query `{}`, but a POST request takes none; put its fields into the body",
        navarch_util::excerpt(query)
    )))
}

impl Core {
    /// Serves a unary Connect call.
    pub(super) async fn unary(
        &self,
        method: &Method,
        codec: Codec,
        parts: Parts,
        source: Source,
    ) -> Response<Body> {
        let answer = match CallHead::of_unary(&parts.headers, &self.clock) {
            Ok(head) => {
                let deadline = head.deadline;
                let call = self.call_unary(method, codec, parts, head, source);
                self.within(deadline, call).await
            }
            Err(status) => Err(status.into()),
        };
        answer.unwrap_or_else(Failure::into_response)
    }

    async fn call_unary(
        &self,
        method: &Method,
        codec: Codec,
        mut parts: Parts,
        head: CallHead,
        source: Source,
    ) -> Result<Response<Body>, Failure> {
        let mut buffer = frame::open(0);
        let (coding, _held) = match source {
            Source::Body(body) => {
                let body = self.guarded(body, Framing::Bare);
                let held = body.collect(&mut buffer, head.expects_continue).await?;
                if codec == Codec::Json && method.unknown == json::Unknown::Refuse {
                    refuse_query(parts.uri.query().unwrap_or_default())?;
                }
                (head.coding, Some(held))
            }
            Source::Query(call) => {
                buffer.extend_from_slice(&call.message);
                (call.coding, None)
            }
        };
        let request = self.framed(method, codec, coding, buffer).await?;
        parts.method = HttpMethod::POST;
        head::convert_to_grpc(&mut parts.headers, self.time_left(head.deadline)?);
        let response = self.backend.call(parts, request.clone(), false).await;
        let answer = GrpcAnswer::collect(response, self.limits.answer_bytes)
            .await
            .map_err(|failure| grpc_response::reclassify_decode_error(failure, &request, method))?;
        self.respond(method, codec, head.accepts_gzip, answer).await
    }

    /// Converts the request in `buffer`, which starts with space for a frame header, to a gRPC
    /// frame.
    pub(super) async fn framed(
        &self,
        method: &Method,
        codec: Codec,
        coding: Coding,
        buffer: BytesMut,
    ) -> Result<Bytes, Status> {
        let weight = match (coding, codec) {
            (Coding::Identity, Codec::Proto) => return frame::close(buffer, 0),
            (Coding::Identity, Codec::Json) => buffer.len(),
            (Coding::Gzip, Codec::Proto | Codec::Json) => buffer.len().saturating_mul(GZIP_WEIGHT),
        };
        let limit = self.limits.request_bytes;
        let input = method.input.clone();
        let Method { unknown, check_json, .. } = *method;
        let convert = move || {
            let body = buffer.get(HEADER_BYTES..).unwrap_or_default();
            let mut plain = BytesMut::new();
            // An empty body is an empty message, regardless of compression.
            let body = if coding == Coding::Gzip && !body.is_empty() {
                gzip::unpack(body, limit, &mut plain)?;
                &plain
            } else {
                body
            };
            let mut out = frame::open(0);
            match codec {
                Codec::Proto => out.extend_from_slice(body),
                Codec::Json => {
                    json::to_protobuf(body, &input, unknown, &mut out)?;
                    check_json(out.get(HEADER_BYTES..).unwrap_or_default())?;
                }
            }
            frame::close(out, 0)
        };
        self.offload.run(weight, convert).await
    }

    async fn respond(
        &self,
        method: &Method,
        codec: Codec,
        accepts_gzip: bool,
        answer: GrpcAnswer,
    ) -> Result<Response<Body>, Failure> {
        let GrpcAnswer { headers, message } = answer;
        let (body, packed) = if codec == Codec::Proto && !accepts_gzip {
            (message, false)
        } else {
            let weight = message.len();
            let output = method.output.clone();
            let write = move || encode_response(message, codec, accepts_gzip, &output);
            self.offload.run(weight, write).await?
        };
        let mut response = Response::new(Body::from(body));
        *response.headers_mut() = headers;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, codec.unary_content_type());
        if packed {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            headers.append(VARY, HeaderValue::from_static("accept-encoding"));
        }
        Ok(response)
    }
}

/// Encodes `message` in the client's format. Returns the bytes and whether they are compressed.
fn encode_response(
    message: Bytes,
    codec: Codec,
    accepts_gzip: bool,
    output: &MessageDescriptor,
) -> Result<(Bytes, bool), Status> {
    let plain = match codec {
        Codec::Proto => message,
        Codec::Json => json::from_protobuf(message, output)?,
    };
    if !accepts_gzip || plain.len() < gzip::MIN_COMPRESSED_BYTES {
        return Ok((plain, false));
    }
    let packed = gzip::pack(&plain)
        .map_err(|error| Status::internal(format!("cannot compress the response: {error}")))?;
    Ok((packed, true))
}
