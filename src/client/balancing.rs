use std::{pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use http::HeaderValue;
use navarch_proto::{api, frame};
use secrecy::SecretString;
use tonic::Streaming;
use tonic_prost::ProstCodec;

use super::{
    Answer, CallError, CallOptions, ClientError, ClientOptions, Rpc,
    address::Address,
    call::{Call, Method},
    exchange::{self, Reply},
    latest_restore::LatestRestore,
    metadata,
    picker::{MAX_REPLICAS, Picker},
    replica::Replica,
    shared::Inner,
    slot::Dialler,
    tls,
};

const WATCH_EVENTS: Method = Method {
    path: "/navarch.OperatorService/WatchEvents",
    writes: false,
    long_running: false,
    streaming: true,
};

const SAVE_SNAPSHOT: Method = Method {
    path: "/navarch.ReplicaService/SaveSnapshot",
    writes: false,
    // The response can be slow, because the replica writes the snapshot to disk before it sends the
    // first byte.
    long_running: true,
    streaming: true,
};

const READINESS: Method =
    Method { path: "/readyz", writes: false, long_running: false, streaming: false };

/// A client for the whole replica group. It tries one replica after another until one responds or
/// the deadline passes. Clones are cheap and share connections, which are opened on first use.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    authorization: Option<HeaderValue>,
}

impl Client {
    /// Creates a client for the replicas at `endpoints`. Each is `host:port`, `host`,
    /// `http://host:port` or `https://host:port`. The default port is 50051.
    ///
    /// # Errors
    /// Fails if an endpoint, the token or the CA file is invalid. No connection is attempted until
    /// the first call.
    pub fn new(endpoints: &[String], options: ClientOptions) -> Result<Self, ClientError> {
        let addresses = addresses(endpoints, options.ca_file.is_some())?;
        let tls = match addresses.iter().find(|address| address.tls) {
            Some(address) => Some(tls::ClientTls::new(&options, &address.name)?),
            None => None,
        };
        let exposed = addresses.iter().find(|address| !address.takes_tokens);
        let exposed = exposed.map(|address| Arc::clone(&address.name));
        let names: Vec<_> = addresses.iter().map(|address| &*address.name).collect();
        let endpoints = names.join(",");
        let (now, cooldown) = (options.clock.now(), options.balance.failure_cooldown());
        let replicas = addresses
            .into_iter()
            .map(|address| Replica::new(address, options.connections_per_replica, now, cooldown))
            .collect();
        let random: u32 = rand::random();
        let inner = Inner {
            picker: Picker::new(replicas, options.balance, random as usize),
            dialler: Arc::new(Dialler {
                tls,
                clock: options.clock,
                spawner: options.spawner,
                network: options.network,
                connect_timeout: options.connect_timeout,
                keepalive: options.keepalive,
                balance: options.balance,
            }),
            unreachable_after: options.unreachable_after,
            latest_restore: LatestRestore::default(),
            endpoints,
            exposed,
        };
        let client = Self { inner: Arc::new(inner), authorization: None };
        match &options.token {
            Some(token) => client.with_token(token),
            None => Ok(client),
        }
    }

    /// Returns a client that shares this client's connections but uses another token.
    ///
    /// # Errors
    /// Fails if the token is not a valid header value, or would leave this machine unencrypted
    /// although its endpoint has no `http://`.
    pub fn with_token(&self, token: &SecretString) -> Result<Self, ClientError> {
        self.check_takes_tokens()?;
        let authorization = Some(metadata::bearer(token)?);
        Ok(Self { inner: Arc::clone(&self.inner), authorization })
    }

    /// Checks that every endpoint has TLS, is on loopback, or is written with `http://`.
    #[doc(hidden)]
    pub fn check_takes_tokens(&self) -> Result<(), ClientError> {
        match &self.inner.exposed {
            Some(endpoint) => Err(ClientError::Plaintext { endpoint: Arc::clone(endpoint) }),
            None => Ok(()),
        }
    }

    /// Calls a unary method: `client.call::<rpc::GetNode>(request, &CallOptions::default())`. A
    /// write whose response was lost is retried with the same request ID, so it takes effect once.
    ///
    /// # Errors
    /// Fails if a replica rejects the call or none responds in time. [`CallError::failure`]
    /// classifies the error.
    pub async fn call<R: Rpc>(
        &self,
        request: R::Request,
        options: &CallOptions,
    ) -> Result<Answer<R::Response>, CallError> {
        let method =
            Method { path: R::PATH, writes: R::WRITES, long_running: R::PATIENT, streaming: false };
        let reply = self.unary(method, framed(&request)?, options).await?;
        let Answer { message, applied_index, leader, endpoint } = reply;
        match frame::decode(message) {
            Ok(message) => Ok(Answer { message, applied_index, leader, endpoint }),
            Err(problem) => Err(CallError::BadAnswer { endpoint, problem }),
        }
    }

    /// Sends an encoded request. This is not generic, so that it is compiled once for all methods.
    fn unary<'a>(
        &'a self,
        method: Method,
        body: Bytes,
        options: &'a CallOptions,
    ) -> Pin<Box<dyn Future<Output = Result<Answer<Bytes>, CallError>> + Send + 'a>> {
        Box::pin(async move {
            let call = Call::new(&self.inner, self.authorization.as_ref(), method, options)?;
            let (index, reply) = call
                .run(|connection, request| exchange::unary(connection, request, body.clone()))
                .await?;
            let endpoint = self.endpoint(index);
            let reply = accepted(reply, &endpoint)?;
            Ok(Answer {
                message: reply.body,
                applied_index: metadata::applied_index(&reply.headers),
                leader: metadata::leader(&reply.headers).map(|leader| self.shared_name(leader)),
                endpoint,
            })
        })
    }

    /// Streams the event log from any replica. If the stream breaks, call this again with the last
    /// index received.
    ///
    /// # Errors
    /// Fails like [`Client::call`] if the stream cannot be started.
    pub async fn watch_events(
        &self,
        request: api::WatchEventsRequest,
    ) -> Result<Streaming<api::FleetEvent>, CallError> {
        self.stream(WATCH_EVENTS, &request, &CallOptions::default()).await
    }

    /// Streams a snapshot file, in chunks, from any replica.
    ///
    /// # Errors
    /// Fails like [`Client::call`] if the stream cannot be started.
    pub async fn save_snapshot(
        &self,
        request: api::SaveSnapshotRequest,
        options: &CallOptions,
    ) -> Result<Streaming<api::SaveSnapshotResponse>, CallError> {
        self.stream(SAVE_SNAPSHOT, &request, options).await
    }

    async fn stream<Q, R>(
        &self,
        method: Method,
        request: &Q,
        options: &CallOptions,
    ) -> Result<Streaming<R>, CallError>
    where
        Q: prost::Message + Send + 'static,
        R: prost::Message + Default + Send + 'static,
    {
        let body = framed(request)?;
        let (index, reply) = Call::new(&self.inner, self.authorization.as_ref(), method, options)?
            .run(|connection, request| exchange::streaming(connection, request, body.clone()))
            .await?;
        let reply = accepted(reply, &self.endpoint(index))?;
        let settings = tonic::codec::BufferSettings::default();
        let decoder = ProstCodec::<Q, R>::raw_decoder(settings);
        let limit = Some(frame::MAX_MESSAGE);
        let status = http::StatusCode::OK;
        Ok(Streaming::new_response(decoder, reply.body, status, None, limit))
    }

    /// Tries up to three replicas in turn, and returns whether one is ready. Each gets `timeout` to
    /// respond. Replicas that fail are tried last by later calls.
    pub async fn find_ready_replica(&self, timeout: Duration) -> bool {
        let options = CallOptions {
            attempt_timeout: timeout,
            tries: self
                .inner
                .picker
                .replicas()
                .len()
                .try_into()
                .map_or(3, |count: u32| count.min(3)),
            ..CallOptions::within(timeout.saturating_mul(3))
        };
        let Ok(call) = Call::new(&self.inner, None, READINESS, &options) else { return false };
        call.run(exchange::readiness).await.is_ok()
    }

    /// Makes later calls use new connections, which a load balancer may pass to other replicas. Calls
    /// in flight are not affected.
    pub fn reconnect(&self) {
        self.inner.picker.replicas().iter().for_each(Replica::disconnect);
    }

    /// Subscribes to the latest restore from a snapshot that a replica has named. Groups from before
    /// that restore refuse this client.
    #[doc(hidden)]
    pub fn restores(&self) -> tokio::sync::watch::Receiver<Option<HeaderValue>> {
        self.inner.latest_restore.subscribe()
    }

    /// Records a value that [`Client::restores`] returned in an earlier process.
    #[doc(hidden)]
    pub fn remember_restore(&self, value: &[u8]) {
        self.inner.latest_restore.record(value);
    }

    /// Returns the `host:port` of each configured replica, in the configured order.
    pub fn endpoints(&self) -> Vec<Arc<str>> {
        let replicas = self.inner.picker.replicas();
        replicas.iter().map(|replica| Arc::clone(&replica.address.name)).collect()
    }

    /// Returns the `host:port` of the presumed leader, or `None` if no response has named a
    /// configured replica as leader.
    pub fn leader_hint(&self) -> Option<Arc<str>> {
        self.inner.picker.leader().map(|index| self.endpoint(index))
    }

    fn endpoint(&self, index: usize) -> Arc<str> {
        Arc::clone(&self.inner.picker.replicas()[index].address.name)
    }

    /// Returns `name` as a shared string, reusing the allocation if it names a configured replica.
    fn shared_name(&self, name: &str) -> Arc<str> {
        let replicas = self.inner.picker.replicas();
        let known = replicas.iter().find(|replica| *replica.address.name == *name);
        known.map_or_else(|| name.into(), |replica| Arc::clone(&replica.address.name))
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Client({})", self.inner.endpoints)
    }
}

fn addresses(endpoints: &[String], tls_by_default: bool) -> Result<Vec<Address>, ClientError> {
    if endpoints.is_empty() {
        return Err(ClientError::NoEndpoints);
    }
    if endpoints.len() > MAX_REPLICAS {
        return Err(ClientError::TooManyEndpoints { given: endpoints.len(), limit: MAX_REPLICAS });
    }
    endpoints.iter().map(|endpoint| Address::parse(endpoint, tls_by_default)).collect()
}

fn framed<M: prost::Message>(request: &M) -> Result<Bytes, CallError> {
    frame::encode(request).map_err(|size| CallError::TooLarge { size, limit: frame::MAX_MESSAGE })
}

fn accepted<B>(reply: Reply<B>, endpoint: &Arc<str>) -> Result<Reply<B>, CallError> {
    match &reply.refusal {
        None => Ok(reply),
        Some(status) => Err(CallError::Refused {
            code: status.code(),
            message: status.message().to_owned(),
            details: bytes::Bytes::copy_from_slice(status.details()),
            endpoint: Arc::clone(endpoint),
        }),
    }
}
