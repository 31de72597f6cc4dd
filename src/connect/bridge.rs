use std::{fmt, sync::Arc, time::Duration};

use axum::{Router, body::Body};
use bytes::Bytes;
use futures::FutureExt as _;
use http::{
    HeaderValue, Method as HttpMethod, Request, StatusCode, Version, header::CONTENT_TYPE,
    request::Parts,
};
use http_body::Body as HttpBody;
use navarch_host::{Clock, Spawner};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_web::GrpcWebLayer;
use tower::{Layer as _, Service as _, service_fn};

use super::{
    CallAuthorizer, Limits, MethodTable,
    backend::Backend,
    body::{Budget, Framing},
    core::Core,
    error::{Failure, negotiation_failure},
    get::GetCall,
    media::{Codec, Media},
    methods::{Method, Shape},
    offload::Offload,
    reply::{Answer, no_such_path, not_found, refuse, wrong_media, wrong_method},
    stream,
    unary::Source,
};

/// The dependencies of a [`Bridge`].
pub struct BridgeParts {
    /// The methods that Connect clients can call.
    pub methods: MethodTable,
    /// The gRPC services. Set their `max_decoding_message_size` to [`Limits::request_bytes`],
    /// because tonic's default limit is 4 MiB.
    pub routes: Routes,
    /// The plain HTTP routes, such as `/healthz`, `/readyz` and `/metrics`. They bypass `gate`, and
    /// the router's fallback is replaced.
    pub plain: Router,
    /// Authorizes each call.
    pub gate: Arc<dyn CallAuthorizer>,
    /// Size, time and memory limits for calls.
    pub limits: Limits,
    /// The clock for deadlines and idle timeouts.
    pub clock: Clock,
    /// Starts threads for slow message conversions.
    pub spawner: Arc<dyn Spawner>,
    /// Canceling this token ends every stream with `unavailable` and stops the listener.
    pub stopping: CancellationToken,
}

/// Serves Connect, gRPC and gRPC-Web with the same handlers, selecting the protocol by path and
/// content type. Cheap to clone.
#[derive(Clone)]
pub struct Bridge(Arc<Core>);

impl fmt::Debug for Bridge {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Bridge")
            .field("methods", &self.0.methods)
            .field("limits", &self.0.limits)
            .finish_non_exhaustive()
    }
}

impl Bridge {
    /// Creates a bridge from `parts`.
    pub fn new(parts: BridgeParts) -> Self {
        let router = parts.routes.prepare().into_axum_router();
        Self(Arc::new(Core {
            methods: parts.methods,
            backend: Backend::new(router, parts.stopping.clone()),
            plain: parts.plain.fallback(no_such_path),
            gate: parts.gate,
            limits: parts.limits,
            clock: parts.clock,
            budget: Budget::new(parts.limits.buffered_bytes),
            offload: Offload::new(parts.spawner, parts.limits.conversions),
            stopping: parts.stopping,
        }))
    }

    /// Returns the cancellation token that ends streams and stops the listener.
    pub fn stopping(&self) -> &CancellationToken {
        &self.0.stopping
    }

    /// Serves one request of any protocol.
    pub fn call<B>(&self, request: Request<B>) -> Answer
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let (parts, body) = request.into_parts();
        match Media::of(&parts.headers) {
            Media::Grpc => self.grpc(parts, body),
            Media::GrpcWeb(content_type) => self.grpc_web(parts, body, content_type),
            media @ (Media::Unary(_) | Media::Stream(_) | Media::Other) => {
                self.connect(parts, body, media)
            }
        }
    }

    /// Passes a gRPC call directly to the services. This is the hot path.
    fn grpc<B>(&self, mut parts: Parts, body: B) -> Answer
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let core = &self.0;
        if parts.method != HttpMethod::POST {
            return wrong_method("POST");
        }
        if parts.version != Version::HTTP_2 {
            let text = "gRPC needs HTTP/2; use Connect or gRPC-Web over HTTP/1.1";
            return negotiation_failure(StatusCode::HTTP_VERSION_NOT_SUPPORTED, text).into();
        }
        if let Err(status) = core.gate.admit(&mut parts) {
            let wait = core.gate.delay(&parts, &status);
            return Answer::from(status.into_http::<Body>()).after(wait, &core.clock);
        }
        match core.methods.get(parts.uri.path()).map(|method| method.shape) {
            Some(Shape::Unary) => {
                let body = core.guarded(body, Framing::Framed);
                core.backend.pass(Request::from_parts(parts, body)).into()
            }
            Some(Shape::ServerStreaming) => {
                let body = core.guarded(body, Framing::Framed);
                self.endless(Request::from_parts(parts, body))
            }
            // Client streams may be idle indefinitely, so their bodies get no idle timeout.
            Some(Shape::ClientStreaming) | None => self.endless(Request::from_parts(parts, body)),
        }
    }

    fn endless<B>(&self, request: Request<B>) -> Answer
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let backend = self.0.backend.clone();
        async move { backend.pass_streaming(request).await }.boxed().into()
    }

    fn grpc_web<B>(&self, mut parts: Parts, body: B, content_type: &'static str) -> Answer
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let core = &self.0;
        if parts.method != HttpMethod::POST {
            return wrong_method("POST");
        }
        let content_type = HeaderValue::from_static(content_type);
        if let Err(status) = core.gate.admit(&mut parts) {
            let wait = core.gate.delay(&parts, &status);
            let mut response = status.into_http::<Body>();
            response.headers_mut().insert(CONTENT_TYPE, content_type);
            return Answer::from(response).after(wait, &core.clock);
        }
        parts.headers.insert(CONTENT_TYPE, content_type);
        let backend = core.backend.clone();
        let body = core.guarded(body, Framing::Text);
        async move {
            let inner = service_fn(move |request: Request<tonic::body::Body>| {
                let backend = backend.clone();
                async move { Ok::<_, !>(backend.pass_streaming(request).await) }
            });
            let mut service = GrpcWebLayer::new().layer(inner);
            let Ok(response) = service.call(Request::from_parts(parts, body)).await;
            response.map(Body::new)
        }
        .boxed()
        .into()
    }

    fn connect<B>(&self, mut parts: Parts, body: B, media: Media) -> Answer
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        let core = &self.0;
        let path = parts.uri.path();
        let Some(method) = core.methods.get(path).cloned() else {
            if core.methods.covers(path) {
                return refuse(body, core.clock.clone(), not_found(&parts.uri));
            }
            let request = Request::from_parts(parts, body);
            return core.plain.clone().call(request).into();
        };
        let get = method.safe && parts.method == HttpMethod::GET;
        if !get && parts.method != HttpMethod::POST {
            return wrong_method(if method.safe { "GET, POST" } else { "POST" });
        }
        let admitted = core.gate.admit(&mut parts);
        let wait = match &admitted {
            Ok(()) => Duration::ZERO,
            Err(status) => core.gate.delay(&parts, status),
        };
        let refuse = |body, response| refuse(body, core.clock.clone(), response);
        let answer = match (media, method.shape) {
            _ if get && body.is_end_stream() => match admitted {
                Ok(()) => self.connect_get(method, parts),
                Err(status) => Failure::from(status).into_response().into(),
            },
            (Media::Unary(codec), Shape::Unary) if !get => match admitted {
                Ok(()) => self.connect_unary(method, codec, parts, Source::Body(Body::new(body))),
                Err(status) => refuse(body, Failure::from(status).into_response()),
            },
            (Media::Stream(codec), Shape::ServerStreaming) => match admitted {
                Ok(()) => self.connect_stream(method, codec, parts, Body::new(body)),
                Err(status) => refuse(body, stream::failed_stream(&status.into(), codec)),
            },
            (_, shape) => refuse(body, wrong_media(shape)),
        };
        answer.after(wait, &core.clock)
    }

    fn connect_get(&self, method: Arc<Method>, parts: Parts) -> Answer {
        let call = match GetCall::parse(parts.uri.query().unwrap_or_default()) {
            Ok(call) => call,
            Err(status) => return Failure::from(status).into_response().into(),
        };
        match call.codec {
            Some(codec) => self.connect_unary(method, codec, parts, Source::Query(call)),
            None => wrong_media(Shape::Unary).into(),
        }
    }

    fn connect_unary(
        &self,
        method: Arc<Method>,
        codec: Codec,
        parts: Parts,
        source: Source,
    ) -> Answer {
        let core = Arc::clone(&self.0);
        async move { core.unary(&method, codec, parts, source).await }.boxed().into()
    }

    fn connect_stream(
        &self,
        method: Arc<Method>,
        codec: Codec,
        parts: Parts,
        body: Body,
    ) -> Answer {
        let core = Arc::clone(&self.0);
        async move { core.stream(&method, codec, parts, body).await }.boxed().into()
    }
}
