use std::{
    collections::HashMap,
    io::IoSlice,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use axum::body::Body;
use bytes::{Buf, Bytes};
use http_body::{Body as HttpBody, Frame, SizeHint};
use navarch_host::{Clock, Instant, Mutex, MutexGuard};

/// Tracks the responses that a connection's client has not read yet. A socket write timeout is not
/// enough, because an HTTP/2 client can stall a response by keeping its flow-control window closed.
pub(super) struct PendingResponses {
    clock: Clock,
    next: AtomicU64,
    /// The responses that are waiting for the client, with the time of their last progress.
    waiting: Mutex<HashMap<u64, Instant>>,
}

impl PendingResponses {
    pub(super) fn new(clock: Clock) -> Arc<Self> {
        Arc::new(Self { clock, next: AtomicU64::new(0), waiting: Mutex::default() })
    }

    /// Wraps `body` so that its progress is tracked.
    pub(super) fn watch(self: &Arc<Self>, body: Body) -> WatchedBody {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let answer = Arc::new(PendingResponse { answers: Arc::clone(self), id });
        answer.wait_for_client();
        WatchedBody { inner: body, answer }
    }

    /// Completes once a client has read nothing of a response for `limit`. Detection takes at most
    /// twice that long.
    pub(super) async fn stalled(&self, limit: Duration) {
        loop {
            let oldest = self.lock().values().min().copied();
            let now = self.clock.now();
            match oldest {
                Some(oldest) if now.since(oldest) >= limit => return,
                Some(oldest) => self.clock.sleep_until(oldest + limit).await,
                None => self.clock.sleep_until_about(now + limit).await,
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Instant>> {
        self.waiting.lock()
    }
}

/// The tracking entry of one response. It lives until all of the response's data is dropped.
struct PendingResponse {
    answers: Arc<PendingResponses>,
    id: u64,
}

impl PendingResponse {
    /// Marks the response as waiting for the client to read.
    fn wait_for_client(&self) {
        let now = self.answers.clock.now();
        self.answers.lock().insert(self.id, now);
    }

    /// Marks the response as waiting for the handler, which does not count as a stall.
    fn wait_for_handler(&self) {
        self.answers.lock().remove(&self.id);
    }

    /// Records that the client read some data. Resets the stall timer if it is running.
    fn record_progress(&self) {
        let now = self.answers.clock.now();
        if let Some(since) = self.answers.lock().get_mut(&self.id) {
            *since = now;
        }
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        self.wait_for_handler();
    }
}

/// A response body that tracks whether the client reads it. hyper polls for more data only when the
/// client has room for it.
pub(super) struct WatchedBody {
    inner: Body,
    answer: Arc<PendingResponse>,
}

impl HttpBody for WatchedBody {
    type Data = WatchedBytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<WatchedBytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.inner).poll_frame(context);
        match &polled {
            Poll::Ready(Some(Ok(_))) => self.answer.wait_for_client(),
            Poll::Ready(Some(Err(_)) | None) | Poll::Pending => self.answer.wait_for_handler(),
        }
        polled.map_ok(|frame| {
            frame.map_data(|bytes| WatchedBytes { bytes, answer: Arc::clone(&self.answer) })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// A chunk of a response that reports progress as it is consumed. The last chunk can outlive the
/// body.
pub(super) struct WatchedBytes {
    bytes: Bytes,
    answer: Arc<PendingResponse>,
}

impl Buf for WatchedBytes {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        self.bytes.chunks_vectored(slices)
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        self.answer.record_progress();
    }

    fn copy_to_bytes(&mut self, count: usize) -> Bytes {
        self.answer.record_progress();
        self.bytes.copy_to_bytes(count)
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, StreamExt as _, future, stream};
    use http_body_util::BodyExt as _;
    use navarch_host::FakeClock;
    use tokio::task::JoinHandle;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    fn watched(body: Body) -> (Arc<FakeClock>, JoinHandle<()>, WatchedBody) {
        let fake = FakeClock::new(0);
        let answers = PendingResponses::new(Clock::fake(Arc::clone(&fake)));
        let body = answers.watch(body);
        let stalled = tokio::spawn(async move { answers.stalled(LIMIT).await });
        (fake, stalled, body)
    }

    async fn after(seconds: u64, fake: &FakeClock, stalled: &JoinHandle<()>) -> bool {
        fake.advance(Duration::from_secs(seconds)).await;
        stalled.is_finished()
    }

    #[tokio::test(flavor = "current_thread")]
    async fn unread_response_is_detected_as_stalled() {
        let (fake, stalled, body) = watched(Body::from("answer"));
        assert!(!after(59, &fake, &stalled).await);
        assert!(after(1, &fake, &stalled).await);
        drop(body);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn slowly_read_response_counts_as_stalled_only_after_the_client_stops_reading() {
        let (fake, stalled, mut body) = watched(Body::from("answer"));
        let mut bytes = body.frame().await.unwrap().unwrap().into_data().ok().unwrap();
        drop(body);
        for _ in 0..3 {
            assert!(!after(50, &fake, &stalled).await);
            bytes.advance(1);
        }
        assert!(!after(59, &fake, &stalled).await);
        assert!(after(60, &fake, &stalled).await, "the unread rest must count as stalled");
    }

    #[tokio::test(flavor = "current_thread")]
    async fn response_stream_with_nothing_to_send_does_not_count_as_stalled() {
        let event = future::ready(Ok::<_, axum::Error>("event"));
        let events = stream::once(event).chain(stream::pending());
        let (fake, stalled, mut body) = watched(Body::from_stream(events));
        drop(body.frame().await);
        assert!(body.frame().now_or_never().is_none());
        for _ in 0..10 {
            assert!(!after(50, &fake, &stalled).await);
        }
        drop(body);
        assert!(!after(600, &fake, &stalled).await);
    }
}
