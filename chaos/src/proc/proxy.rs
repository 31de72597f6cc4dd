use std::{
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, stream::FuturesUnordered};
use h2::{Reason, RecvStream, SendStream, client, server};
use http::{HeaderMap, Request, Response, Uri, response};
use navarch_host::{Mutex, TaskHandle};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};

use crate::{error::ChaosError, host::Host};

/// A call that passed through the proxy, with the replica's result, even if the response was then
/// dropped.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The gRPC method path.
    pub path: String,
    /// The request body, including its gRPC framing.
    pub request: Bytes,
    /// Whether the replica returned gRPC status 0 (OK).
    pub accepted: bool,
}

/// A callback that the proxy invokes for each call.
pub type CallObserver = Arc<dyn Fn(Exchange) + Send + Sync>;

/// An HTTP/2 proxy in front of one replica that can drop responses, block connections and observe
/// calls.
pub struct Proxy {
    address: String,
    shared: Arc<Shared>,
    task: TaskHandle,
}

struct Shared {
    target: String,
    cut: watch::Sender<bool>,
    /// The percentage of responses to drop.
    lost_percent: AtomicU64,
    passed: AtomicU64,
    lost: AtomicU64,
    observer: CallObserver,
    /// The most recent connection error, for debugging.
    last_error: Mutex<String>,
}

impl Proxy {
    /// Starts a proxy for the replica at `target`, given as `host:port`.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
    pub async fn start(
        host: &Host,
        target: &str,
        observer: CallObserver,
    ) -> Result<Self, ChaosError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.map_err(ChaosError::system("bind a proxy port"))?;
        let address = listener.local_addr().map_err(ChaosError::system("bind a proxy port"))?;
        let shared = Arc::new(Shared {
            target: target.to_owned(),
            cut: watch::Sender::new(false),
            lost_percent: AtomicU64::new(0),
            passed: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            observer,
            last_error: Mutex::default(),
        });
        let task = host.spawner.spawn("proxy", Arc::clone(&shared).serve(listener));
        Ok(Self { address: address.to_string(), shared, task })
    }

    /// Returns the proxy's listen address, as `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sets the percentage of responses to drop.
    pub fn lose(&self, percent: u64) {
        self.shared.lost_percent.store(percent, Ordering::Relaxed);
    }

    /// Closes all connections and rejects new ones, or accepts them again if `cut` is false.
    pub fn cut(&self, cut: bool) {
        self.shared.cut.send_replace(cut);
    }

    /// Returns the numbers of forwarded and dropped responses.
    pub fn answers(&self) -> (u64, u64) {
        let Shared { passed, lost, .. } = &*self.shared;
        (passed.load(Ordering::Relaxed), lost.load(Ordering::Relaxed))
    }

    /// Returns the most recent connection error, or an empty string if there was none.
    pub fn last_error(&self) -> String {
        self.shared.last_error.lock().clone()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    let Ok((socket, _)) = accepted else { continue };
                    if !*self.cut.borrow() {
                        connections.push(Arc::clone(&self).until_cut(socket));
                    }
                }
                Some(()) = connections.next() => {}
            }
        }
    }

    async fn until_cut(self: Arc<Self>, socket: TcpStream) {
        let mut cut = self.cut.subscribe();
        tokio::select! {
            _ = cut.wait_for(|cut| *cut) => {}
            ended = self.connection(socket) => if let Err(error) = ended {
                *self.last_error.lock() = error.to_string();
            }
        }
    }

    async fn connection(&self, socket: TcpStream) -> Result<(), h2::Error> {
        // If the replica is down, the client's connection is closed as well.
        let Ok(upstream) = TcpStream::connect(&self.target).await else { return Ok(()) };
        let mut inbound = server::handshake(socket).await?;
        let (calls, upstream) = client::handshake(upstream).await?;
        let mut upstream = std::pin::pin!(upstream);
        let mut streams = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = inbound.accept() => match accepted {
                    Some(call) => {
                        let (request, respond) = call?;
                        streams.push(self.exchange(request, respond, calls.clone()));
                    }
                    None => return Ok(()),
                },
                // The replica closed its connection, so the client's connection is closed too.
                ended = &mut upstream => return ended,
                Some(ended) = streams.next() => drop(ended),
            }
        }
    }

    /// Forwards one complete request, then either forwards or drops the complete response.
    async fn exchange(
        &self,
        request: Request<RecvStream>,
        mut respond: server::SendResponse<Bytes>,
        calls: client::SendRequest<Bytes>,
    ) -> Result<(), h2::Error> {
        let (mut parts, body) = request.into_parts();
        let path = parts.uri.path().to_owned();
        let (body, _) = gather(body).await?;
        // The request path and the replica's address come from valid URIs, so the combined URI
        // always parses.
        parts.uri = Uri::try_from(format!("http://{}{path}", self.target)).unwrap_or_default();
        let mut calls = calls.ready().await?;
        let (answer, mut sending) = calls.send_request(Request::from_parts(parts, ()), false)?;
        sending.send_data(body.clone(), true)?;
        let (head, answer) = answer.await?.into_parts();
        let (answer, trailers) = gather(answer).await?;
        let status = trailers.as_ref().unwrap_or(&head.headers).get("grpc-status");
        let accepted = status.is_some_and(|status| status == "0");
        (self.observer)(Exchange { path, request: body, accepted });
        if rand::random_range(0..100) < self.lost_percent.load(Ordering::Relaxed) {
            self.lost.fetch_add(1, Ordering::Relaxed);
            respond.send_reset(Reason::CANCEL);
            return Ok(());
        }
        self.passed.fetch_add(1, Ordering::Relaxed);
        pass_on(&mut respond, head, answer, trailers)
    }
}

fn pass_on(
    respond: &mut server::SendResponse<Bytes>,
    head: response::Parts,
    answer: Bytes,
    trailers: Option<HeaderMap>,
) -> Result<(), h2::Error> {
    let bare = answer.is_empty() && trailers.is_none();
    let mut sending: SendStream<Bytes> =
        respond.send_response(Response::from_parts(head, ()), bare)?;
    if bare {
        return Ok(());
    }
    sending.send_data(answer, trailers.is_none())?;
    trailers.map_or(Ok(()), |trailers| sending.send_trailers(trailers))
}

async fn gather(mut body: RecvStream) -> Result<(Bytes, Option<HeaderMap>), h2::Error> {
    let mut all = BytesMut::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk?;
        all.extend_from_slice(&chunk);
        body.flow_control().release_capacity(chunk.len())?;
    }
    Ok((all.freeze(), body.trailers().await?))
}
