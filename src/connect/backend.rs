use std::{
    pin::Pin,
    task::{Context, Poll},
};

use axum::{Router, body::Body, routing::future::RouteFuture};
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderMap, Request, Response, Uri, Version, request::Parts};
use http_body::{Body as HttpBody, Frame, SizeHint};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tower::Service as _;

/// The gRPC services to which calls of every protocol are passed.
#[derive(Clone)]
pub(super) struct Backend {
    router: Router,
    stopping: CancellationToken,
}

impl Backend {
    pub(super) fn new(router: Router, stopping: CancellationToken) -> Self {
        Self { router, stopping }
    }

    /// Passes a request to the gRPC services unchanged.
    pub(super) fn pass<B>(&self, request: Request<B>) -> RouteFuture<!>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        self.router.clone().call(request)
    }

    /// Passes on a request whose response may stream indefinitely, and ends the response when the
    /// replica stops.
    pub(super) async fn pass_streaming<B>(&self, request: Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let Ok(response) = self.pass(request).await;
        let stop = self.stopping.clone().cancelled_owned().boxed();
        response.map(|inner| Body::new(EndingBody { inner, stop: Some(stop) }))
    }

    /// Sends `frame` as a gRPC call. The headers in `parts` must already be converted to gRPC.
    pub(super) async fn call(
        &self,
        mut parts: Parts,
        frame: Bytes,
        endless: bool,
    ) -> Response<Body> {
        parts.version = Version::HTTP_2;
        // Only Connect uses a query string, so it is dropped. A bare path is always a valid URI.
        if parts.uri.query().is_some() {
            parts.uri = Uri::try_from(parts.uri.path()).unwrap_or_default();
        }
        let request = Request::from_parts(parts, Body::from(frame));
        if endless {
            return self.pass_streaming(request).await;
        }
        let Ok(response) = self.pass(request).await;
        response
    }
}

/// A gRPC response body that ends when the inner body ends or the replica stops.
struct EndingBody {
    inner: Body,
    /// The shutdown signal, or `None` once it has fired.
    stop: Option<BoxFuture<'static, ()>>,
}

impl HttpBody for EndingBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(stop) = &mut self.stop else {
            return Poll::Ready(None);
        };
        if stop.poll_unpin(context).is_pending() {
            return Pin::new(&mut self.inner).poll_frame(context);
        }
        self.stop = None;
        let status =
            Status::unavailable("this replica is stopping; resume the stream on another replica");
        let mut trailers = HeaderMap::new();
        // A status code and a plain message always convert to valid headers.
        let _ = status.add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.stop.is_none() || self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        // The inner body's size hint does not apply, because shutdown can cut the body short.
        SizeHint::new()
    }
}
