use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use futures::{FutureExt as _, future::BoxFuture};
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::BodyExt as _;
use navarch_host::Clock;
use tonic::Status;

use super::frame::HEADER_BYTES;

/// How long the rest of a rejected body is read and discarded. A client that is still sending when
/// the connection closes would miss the response.
const DISCARD: Duration = Duration::from_secs(5);

/// A limit on the memory used by unfinished requests across all connections.
#[derive(Clone, Debug)]
pub(super) struct Budget {
    used: Arc<AtomicUsize>,
    limit: usize,
}

impl Budget {
    pub(super) fn new(limit: usize) -> Self {
        Self { used: Arc::default(), limit }
    }

    fn hold(&self) -> MemoryReservation {
        MemoryReservation { budget: self.clone(), bytes: 0 }
    }
}

/// The bytes of a [`Budget`] that one request has reserved. They are released on drop.
#[derive(Debug)]
pub(super) struct MemoryReservation {
    budget: Budget,
    bytes: usize,
}

impl MemoryReservation {
    fn add(&mut self, bytes: usize) -> Result<(), Status> {
        self.bytes += bytes;
        let used = self.budget.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used <= self.budget.limit {
            return Ok(());
        }
        Err(Status::unavailable(format!(
            "this replica holds {used} bytes of unfinished requests, over its limit of {}; call another replica or \
             try again later",
            self.budget.limit
        )))
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The limits that apply to a request body.
#[derive(Clone, Debug)]
pub(super) struct Guard {
    pub(super) clock: Clock,
    pub(super) budget: Budget,
    /// The maximum message size in bytes.
    pub(super) limit: usize,
    /// The maximum time to wait for the next part of the body.
    pub(super) idle: Duration,
}

/// How the message is framed in the request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// The request body is the message itself, without a frame header.
    Bare,
    /// The message is prefixed with flags and a length.
    Framed,
    /// The message is framed and may be base64-encoded.
    Text,
}

/// A request body that enforces size and idle limits and counts against the [`Budget`].
pub(super) struct GuardedBody<B> {
    inner: B,
    guard: Guard,
    framing: Framing,
    reservation: MemoryReservation,
    /// The idle timer, which runs only while waiting for body data.
    idle_timer: Option<BoxFuture<'static, ()>>,
}

impl<B> GuardedBody<B> {
    pub(super) fn new(inner: B, framing: Framing, guard: Guard) -> Self {
        Self { inner, framing, reservation: guard.budget.hold(), guard, idle_timer: None }
    }

    fn too_long(&self) -> Status {
        Status::resource_exhausted(format!(
            "the request is longer than the limit of {} bytes; send less in one call",
            self.guard.limit
        ))
    }

    fn max_bytes(&self) -> usize {
        match self.framing {
            Framing::Bare => self.guard.limit,
            Framing::Framed => self.guard.limit.saturating_add(HEADER_BYTES),
            // The size limit allows for base64, which expands a message by a third. The downstream
            // decoder enforces the exact limit.
            Framing::Text => self.guard.limit.saturating_mul(2),
        }
    }

    /// Accounts for a chunk of the body. An oversized message is rejected by its declared length,
    /// before the rest arrives.
    fn admit(&mut self, data: &Bytes) -> Result<(), Status> {
        let first = self.reservation.bytes == 0;
        if first && self.framing == Framing::Framed {
            let length = data.get(1..HEADER_BYTES).and_then(|length| length.try_into().ok());
            let length = length.map_or(0, u32::from_be_bytes);
            if usize::try_from(length).unwrap_or(usize::MAX) > self.guard.limit {
                return Err(self.too_long());
            }
        }
        self.reservation.add(data.len())?;
        if self.reservation.bytes > self.max_bytes() {
            return Err(self.too_long());
        }
        Ok(())
    }
}

impl<B> HttpBody for GuardedBody<B>
where
    B: HttpBody<Data = Bytes> + Unpin,
    B::Error: Into<tonic::codegen::StdError>,
{
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        let Poll::Ready(frame) = Pin::new(&mut this.inner).poll_frame(context) else {
            let Guard { clock, idle, .. } = &this.guard;
            let idle_timer =
                this.idle_timer.get_or_insert_with(|| clock.sleep_until(clock.now() + *idle));
            ready!(idle_timer.poll_unpin(context));
            return Poll::Ready(Some(Err(Status::deadline_exceeded(format!(
                "no request data was received for {} s; send the body without long pauses",
                idle.as_secs()
            )))));
        };
        this.idle_timer = None;
        Poll::Ready(frame.map(|frame| {
            let frame = frame.map_err(|error| broken(error.into()))?;
            if let Some(data) = frame.data_ref() {
                this.admit(data)?;
            }
            Ok(frame)
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// Converts the error of a malformed or truncated body to `invalid_argument`, because the client is
/// at fault. HTTP/2 errors that map to a gRPC code keep that code.
fn broken(error: tonic::codegen::StdError) -> Status {
    let status = Status::from_error(error);
    match status.code() {
        tonic::Code::Unknown => Status::invalid_argument(format!(
            "the request's body cannot be read: {}; send the complete body, matching its \
             declared length or chunk sizes",
            status.message()
        )),
        _ => status,
    }
}

impl GuardedBody<Body> {
    /// Appends the whole body to `out`. Keep the returned reservation for as long as the bytes are
    /// in use. If `expects_continue` is set, the client waits before sending, so an oversized body
    /// is rejected without being read.
    pub(super) async fn collect(
        mut self,
        out: &mut BytesMut,
        expects_continue: bool,
    ) -> Result<MemoryReservation, Status> {
        let declared = usize::try_from(self.size_hint().lower()).unwrap_or(usize::MAX);
        if declared > self.max_bytes() {
            if !expects_continue {
                self.discard().await;
            }
            return Err(self.too_long());
        }
        out.reserve(declared);
        while let Some(frame) = self.frame().await {
            match frame {
                Ok(frame) => {
                    if let Some(data) = frame.data_ref() {
                        out.extend_from_slice(data);
                    }
                }
                Err(status) => {
                    if status.code() == tonic::Code::ResourceExhausted {
                        *out = BytesMut::new();
                        self.discard().await;
                    }
                    return Err(status);
                }
            }
        }
        Ok(self.reservation)
    }

    /// Reads and discards the rest of the body, up to a size limit and a time limit.
    async fn discard(&mut self) {
        let mut left = self.max_bytes();
        let inner = &mut self.inner;
        let reading = async {
            while let Some(Ok(frame)) = inner.frame().await {
                left = left.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
                if left == 0 {
                    break;
                }
            }
        };
        // The error response is the same whether or not the rejected request's body was read to its
        // end.
        let _ = self.guard.clock.timeout(DISCARD, reading).await;
    }
}
