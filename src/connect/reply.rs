use std::{
    fmt,
    future::Future,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{body::Body, routing::future::RouteFuture};
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderValue, Response, StatusCode, Uri, header::ALLOW};
use http_body::Body as HttpBody;
use http_body_util::BodyExt as _;
use navarch_host::Clock;

use super::{error::negotiation_failure, media, methods::Shape};

/// The maximum number of bytes read from the body of a rejected call.
const SMALL_BODY: usize = 64 << 10;
const BODY_WAIT: Duration = Duration::from_millis(500);

/// The response future returned by a [`super::Bridge`].
#[must_use = "futures do nothing unless polled"]
pub struct Answer(Kind);

#[allow(
    clippy::large_enum_variant,
    reason = "the large variant is the hot path, where a box would add an allocation per call"
)]
enum Kind {
    Direct(RouteFuture<!>),
    Bridged(BoxFuture<'static, Response<Body>>),
    Ready(Option<Box<Response<Body>>>),
}

impl Answer {
    /// Delays the response by `wait`.
    pub(super) fn after(self, wait: Duration, clock: &Clock) -> Self {
        if wait.is_zero() {
            return self;
        }
        let clock = clock.clone();
        async move {
            clock.sleep(wait).await;
            let Ok(response) = self.await;
            response
        }
        .boxed()
        .into()
    }
}

impl Future for Answer {
    type Output = Result<Response<Body>, !>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Kind::Direct(future) => Pin::new(future).poll(context),
            Kind::Bridged(future) => Poll::Ready(Ok(ready!(future.poll_unpin(context)))),
            Kind::Ready(response) => Poll::Ready(Ok(*response.take().unwrap_or_default())),
        }
    }
}

impl fmt::Debug for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Answer")
    }
}

impl From<RouteFuture<!>> for Answer {
    fn from(future: RouteFuture<!>) -> Self {
        Self(Kind::Direct(future))
    }
}

impl From<BoxFuture<'static, Response<Body>>> for Answer {
    fn from(future: BoxFuture<'static, Response<Body>>) -> Self {
        Self(Kind::Bridged(future))
    }
}

impl From<Response<Body>> for Answer {
    fn from(response: Response<Body>) -> Self {
        Self(Kind::Ready(Some(Box::new(response))))
    }
}

pub(super) async fn no_such_path(uri: Uri) -> Response<Body> {
    not_found(&uri)
}

/// Returns the 404 response for a path that nothing serves.
pub(crate) fn not_found(uri: &Uri) -> Response<Body> {
    let text = format!("nothing is served at {}", uri.path());
    negotiation_failure(StatusCode::NOT_FOUND, &text)
}

pub(super) fn wrong_method(allowed: &'static str) -> Answer {
    let text = format!("this path accepts only {allowed}");
    let mut response = negotiation_failure(StatusCode::METHOD_NOT_ALLOWED, &text);
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response.into()
}

/// Sends `response` to a rejected call after reading its body, if the body is small and arrives
/// quickly. curl before 7.89 treats a response that precedes the end of the body as a broken
/// stream.
pub(super) fn refuse<B>(body: B, clock: Clock, response: Response<Body>) -> Answer
where
    B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
{
    if body.is_end_stream() {
        return response.into();
    }
    async move {
        // The response is sent even if the request body is too slow or too large to be read and
        // discarded.
        let _ = clock.timeout(BODY_WAIT, discard(body)).await;
        response
    }
    .boxed()
    .into()
}

async fn discard<B: HttpBody<Data = Bytes> + Unpin>(mut body: B) {
    let mut left = SMALL_BODY;
    while let Some(Ok(frame)) = body.frame().await {
        match left.checked_sub(frame.data_ref().map_or(0, Bytes::len)) {
            Some(rest) => left = rest,
            None => return,
        }
    }
}

pub(super) fn wrong_media(shape: Shape) -> Response<Body> {
    let accepted = media::accept_post(shape);
    let text = format!(
        "the content type is not supported for this method; send one of {}",
        accepted.to_str().unwrap_or_default()
    );
    let mut response = negotiation_failure(StatusCode::UNSUPPORTED_MEDIA_TYPE, &text);
    response.headers_mut().insert("accept-post", accepted);
    response
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use futures::{StreamExt as _, stream};
    use http_body::Frame;
    use http_body_util::StreamBody;
    use navarch_host::FakeClock;

    use super::*;

    /// If the response were sent before the body is read, curl before 7.89 would print "stream
    /// error" instead of the reason for about half of the rejected calls.
    #[tokio::test]
    async fn rejected_request_has_its_body_read_to_the_end_only_if_the_body_is_small() {
        const CHUNK: usize = 16 << 10;
        for (chunks, read) in [(1, 1), (4, 4), (1_000, 5)] {
            let taken = Arc::new(AtomicUsize::new(0));
            let counter = Arc::clone(&taken);
            let frames = stream::iter(0..chunks).map(move |_| {
                counter.fetch_add(1, Ordering::Relaxed);
                Ok::<_, !>(Frame::data(Bytes::from_static(&[0; CHUNK])))
            });
            let clock = Clock::fake(FakeClock::new(0));
            let answer = refuse(StreamBody::new(frames), clock, not_found(&Uri::from_static("/x")));
            let Ok(response) = answer.await;
            assert_eq!(response.status(), StatusCode::NOT_FOUND);
            assert_eq!(taken.load(Ordering::Relaxed), read, "of {chunks} chunks");
        }
    }
}
