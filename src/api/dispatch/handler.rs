//! Type-erased handlers that take and return encoded messages.

use bytes::Bytes;
use futures::{Stream, StreamExt as _, future::BoxFuture, stream::BoxStream};
use navarch_proto::frame;
use prost::Message;
use tonic::Status;

use crate::call::{Answer, Call};

/// The function that implements an RPC method.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// One request and one response.
    Unary(Unary),
    /// One request and a stream of responses.
    Streaming(Streaming),
}

/// A unary handler, which takes the call and its framed request.
pub(crate) type Unary = fn(Call, Bytes) -> BoxFuture<'static, Result<UnaryResponse, Status>>;
/// A streaming handler, which takes the call and its framed request and returns framed responses.
pub(crate) type Streaming = fn(Call, Bytes) -> BoxFuture<'static, Result<Frames, Status>>;

/// The response of a unary call.
pub(crate) struct UnaryResponse {
    /// The framed message.
    pub frame: Bytes,
    /// The log index that the response reflects.
    pub index: u64,
}

/// A stream of framed responses, which may end with an error.
pub(crate) type Frames = BoxStream<'static, Result<Bytes, Status>>;

/// Wraps an async function of a [`Call`] and a request as a unary [`Handler`].
macro_rules! unary {
    ($handler:path) => {
        $crate::dispatch::handler::Handler::Unary(|call, frame| {
            Box::pin($crate::dispatch::handler::answer(call, frame, $handler))
        })
    };
}

/// Wraps an async function that returns a stream of messages as a streaming handler.
macro_rules! streaming {
    ($handler:path) => {
        $crate::dispatch::handler::Handler::Streaming(|call, frame| {
            Box::pin($crate::dispatch::handler::answer_stream(call, frame, $handler))
        })
    };
}

/// Wraps an async function that returns already framed chunks, each with any number of messages, as
/// a streaming handler.
macro_rules! frames {
    ($handler:path) => {
        $crate::dispatch::handler::Handler::Streaming(|call, frame| {
            Box::pin($crate::dispatch::handler::answer_frames(call, frame, $handler))
        })
    };
}

pub(crate) use {frames, streaming, unary};

/// Runs a unary `handler` on the request in `frame`.
pub(crate) async fn answer<Q, R, F>(
    call: Call,
    frame: Bytes,
    handler: impl FnOnce(Call, Q) -> F,
) -> Result<UnaryResponse, Status>
where
    Q: Message + Default,
    R: Message,
    F: Future<Output = Result<Answer<R>, Status>>,
{
    let answer = handler(call, decode(frame)?).await?;
    Ok(UnaryResponse { frame: encode(&answer.message)?, index: answer.index })
}

/// Runs a streaming `handler` on the request in `frame`.
pub(crate) async fn answer_stream<Q, R, F, S>(
    call: Call,
    frame: Bytes,
    handler: impl FnOnce(Call, Q) -> F,
) -> Result<Frames, Status>
where
    Q: Message + Default,
    R: Message,
    F: Future<Output = Result<S, Status>>,
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    let frames = async |call, request: Q| {
        let messages = handler(call, request).await?;
        Ok(messages.map(|message| encode(&message?)))
    };
    answer_frames(call, frame, frames).await
}

/// Runs a `handler` that frames its responses itself on the request in `frame`.
pub(crate) async fn answer_frames<Q, F, S>(
    call: Call,
    frame: Bytes,
    handler: impl FnOnce(Call, Q) -> F,
) -> Result<Frames, Status>
where
    Q: Message + Default,
    F: Future<Output = Result<S, Status>>,
    S: Stream<Item = Result<Bytes, Status>> + Send + 'static,
{
    Ok(handler(call, decode(frame)?).await?.boxed())
}

fn decode<Q: Message + Default>(frame: Bytes) -> Result<Q, Status> {
    frame::decode(frame).map_err(|problem| {
        Status::invalid_argument(format!(
            "the body is not a valid request for this method: {problem}"
        ))
    })
}

fn encode(message: &impl Message) -> Result<Bytes, Status> {
    frame::encode(message).map_err(|bytes| {
        let limit = frame::MAX_MESSAGE;
        Status::resource_exhausted(format!(
            "the response is {bytes} bytes and the limit is {limit}; request less data per call"
        ))
    })
}
