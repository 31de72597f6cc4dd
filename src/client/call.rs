use std::{collections::BTreeSet, future::Future, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Request};
use navarch_host::{ClientKind, Instant};
use navarch_util::doubled;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{
    Balance, CallError, CallOptions, Rpc as _,
    backoff::Backoff,
    connection::Connection,
    error::TryError,
    exchange::Reply,
    metadata::{self, Metadata},
    picker::ReplicaRotation,
    rpc::RegisterNode,
    shared::Inner,
};

/// Extra wait after an attempt's timeout, so that a replica that times out too can still return its
/// error.
const GRACE: Duration = Duration::from_millis(100);

/// The retry delay for a registration whose TLS handshake was refused. An alert cannot name one.
const DELAY_AFTER_REFUSAL: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(30);

/// The properties of an RPC method that the retry loop needs.
#[derive(Clone, Copy)]
pub(super) struct Method {
    pub(super) path: &'static str,
    pub(super) writes: bool,
    pub(super) long_running: bool,
    /// Whether the response is a stream. If so, timeouts cover only the response headers, and no
    /// `grpc-timeout` is sent.
    pub(super) streaming: bool,
}

/// The retry state of one call: the replicas tried so far and their errors.
pub(super) struct Call<'a> {
    inner: &'a Inner,
    authorization: Option<&'a HeaderValue>,
    method: Method,
    options: &'a CallOptions,
    request_id: Option<HeaderValue>,
    started: Instant,
    deadline: Instant,
    round: ReplicaRotation,
    backoff: Backoff,
    rounds: u32,
    attempts: u32,
    /// Whether a replica may have executed the call even though no response arrived.
    unknown: bool,
    /// When the call began or last waited for DNS, unless an attempt has obtained a connection.
    unreachable_since: Option<Instant>,
    /// Replicas that failed permanently because of an untrusted certificate or a TLS mismatch.
    untrusted: BTreeSet<usize>,
    last: Option<(usize, TryError)>,
}

impl<'a> Call<'a> {
    pub(super) fn new(
        inner: &'a Inner,
        authorization: Option<&'a HeaderValue>,
        method: Method,
        options: &'a CallOptions,
    ) -> Result<Self, CallError> {
        let request_id = match &options.request_id {
            Some(id) => Some(
                HeaderValue::try_from(id.as_str())
                    .map_err(|_| CallError::BadRequestId(id.clone()))?,
            ),
            None if method.writes => {
                HeaderValue::try_from(metadata::mint_request_id(&inner.dialler.clock)).ok()
            }
            None => None,
        };
        let started = inner.dialler.clock.now();
        Ok(Self {
            inner,
            authorization,
            method,
            options,
            request_id,
            started,
            deadline: started + options.timeout,
            round: inner.picker.round(method.writes, options.prefer_leader),
            backoff: inner.picker.backoff(),
            rounds: 0,
            attempts: 0,
            unknown: false,
            unreachable_since: Some(started),
            untrusted: BTreeSet::new(),
            last: None,
        })
    }

    /// Tries one replica after another until one returns a success or a non-retryable error.
    /// Returns the replica's index and its reply.
    pub(super) async fn run<B, F>(
        mut self,
        exchange: impl Fn(Connection, Request<()>) -> F,
    ) -> Result<(usize, Reply<B>), CallError>
    where
        F: Future<Output = Result<Reply<B>, TryError>>,
    {
        loop {
            let now = self.inner.dialler.clock.now();
            let Some(index) = self.inner.picker.next(&mut self.round, now) else {
                self.pause().await?;
                continue;
            };
            self.attempts = self.attempts.saturating_add(1);
            let result = self.attempt(index, now, &exchange).await;
            match result.and_then(|reply| self.accept(index, reply)) {
                Ok(reply) => return Ok((index, reply)),
                Err(TryError::Silent) if self.was_cut_short(now) => {
                    return Err(
                        self.final_error(self.inner.dialler.clock.now().since(self.started))
                    );
                }
                Err(error) => self.failed(index, error)?,
            }
        }
    }

    async fn attempt<B, F>(
        &mut self,
        index: usize,
        now: Instant,
        exchange: impl Fn(Connection, Request<()>) -> F,
    ) -> Result<Reply<B>, TryError>
    where
        F: Future<Output = Result<Reply<B>, TryError>>,
    {
        let dialler = &self.inner.dialler;
        let limit = if self.method.long_running {
            self.deadline
        } else {
            self.deadline.min(now + self.attempt_timeout())
        };
        let replica = &self.inner.picker.replicas()[index];
        let (kind, mut used) = (self.kind(), None);
        let work = async {
            let connection = replica.connection(dialler, kind).await?;
            used = Some(connection.activity_probe(now));
            let timeout = limit.since(dialler.clock.now());
            let metadata = Metadata {
                authorization: self.authorization,
                request_id: self.request_id.as_ref(),
                restored: self.inner.latest_restore.get(),
                kind,
                stale: self.options.stale,
                timeout: (!self.method.streaming).then_some(timeout),
                servers: self.inner.picker.replicas().len(),
            };
            let request = metadata::request(&replica.address, self.method.path, &metadata);
            exchange(connection, request).await
        };
        let until = self.deadline.min(limit + GRACE);
        let result = dialler.clock.timeout_at(until, work).await;
        if used.is_some() {
            self.unreachable_since = None;
        }
        match (result, used) {
            (_, None) if dialler.network.is_resolving(replica.address.host()) => {
                self.unreachable_since = self.unreachable_since.map(|_| dialler.clock.now());
                Err(TryError::Dns("DNS has not answered".into()))
            }
            (Ok(result), _) => result,
            (Err(_), None) => Err(TryError::Connect("connection timed out".into())),
            (Err(_), Some(activity_probe)) => {
                // Send a ping, so that the next call knows whether the replica is slow or down.
                if !self.method.long_running {
                    activity_probe.ping_if_silent();
                }
                Err(TryError::Silent)
            }
        }
    }

    /// Returns whether an attempt to read began too close to the deadline for its timeout to replace
    /// a replica's earlier explanation.
    fn was_cut_short(&self, began: Instant) -> bool {
        !self.method.writes
            && self.deadline <= began + GRACE
            && matches!(self.last, Some((_, TryError::Unavailable(_))))
    }

    fn kind(&self) -> ClientKind {
        match self.inner.dialler.balance {
            Balance::EachCall => ClientKind::Operator,
            Balance::Sticky if self.method.path == RegisterNode::PATH => ClientKind::NewAgent,
            Balance::Sticky => ClientKind::Other,
        }
    }

    /// Returns the timeout for one attempt. The timeout doubles each time that all replicas have
    /// been tried, so that a slow request can eventually finish.
    fn attempt_timeout(&self) -> Duration {
        doubled(self.options.attempt_timeout, self.rounds.min(8))
    }

    /// Records the reply's leader hint, and converts a retryable reply into an error.
    fn accept<B>(&self, index: usize, reply: Reply<B>) -> Result<Reply<B>, TryError> {
        let hint = metadata::leader(&reply.headers).or_else(|| {
            let status = reply.refusal.as_ref()?;
            metadata::leader(status.metadata().as_ref())
        });
        if let Some(leader) = hint {
            self.inner.picker.leader_is(leader);
        }
        match &reply.refusal {
            Some(status) if status.code() == Code::Unavailable => {
                let message = status.message().into();
                return Err(match may_have_been_executed(status) {
                    true => TryError::Unsure(message),
                    false => TryError::Unavailable(message),
                });
            }
            // Some gRPC servers, including tonic, return `cancelled` when the attempt's timeout
            // expires.
            Some(status) if matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) => {
                return Err(TryError::Silent);
            }
            // Retry an unimplemented method on the other replicas, which may be newer during a
            // rolling upgrade.
            Some(status) if status.code() == Code::Unimplemented && self.rounds == 0 => {
                return Err(TryError::Unavailable(status.message().into()));
            }
            Some(_) | None => {}
        }
        self.inner.picker.succeeded(index, self.inner.dialler.clock.now());
        self.inner.latest_restore.observe(&reply.headers);
        Ok(reply)
    }

    /// Records a failed attempt. Returns an error if the call should not be retried.
    fn failed(&mut self, index: usize, error: TryError) -> Result<(), CallError> {
        let now = self.inner.dialler.clock.now();
        tracing::debug!(
            replica = %self.inner.picker.replicas()[index].address.name,
            path = self.method.path,
            %error,
            "attempt failed"
        );
        self.inner.picker.replicas()[index].failed(now);
        self.inner.picker.not_leader(index);
        self.unknown |=
            matches!(error, TryError::Broken(_) | TryError::Unsure(_) | TryError::Silent);
        if matches!(error, TryError::Untrusted(_) | TryError::WrongScheme(_)) {
            self.untrusted.insert(index);
        }
        // If every new agent tried every replica, they would multiply the overload.
        if matches!(error, TryError::Overloaded)
            && self.kind() == ClientKind::NewAgent
            && !self.unknown
        {
            return Err(retry_later(&error, &self.inner.picker.replicas()[index].address.name));
        }
        // One replica's explanation is more useful than the fact that another is down.
        let is_explained =
            matches!(self.last, Some((other, TryError::Unavailable(_))) if other != index);
        if !(is_explained && matches!(error, TryError::Connect(_) | TryError::Dns(_))) {
            self.last = Some((index, error));
        }
        let waited = now.since(self.started);
        let unreachable = self.unreachable_since.zip(self.inner.unreachable_after);
        let hopeless = self.untrusted.len() == self.inner.picker.replicas().len()
            || unreachable.is_some_and(|(since, limit)| now.since(since) >= limit);
        if hopeless || now >= self.deadline || self.attempts >= self.options.tries {
            return Err(self.final_error(waited));
        }
        Ok(())
    }

    async fn pause(&mut self) -> Result<(), CallError> {
        self.rounds = self.rounds.saturating_add(1);
        let clock = &self.inner.dialler.clock;
        let pause = self.backoff.next_delay(rand::random());
        clock.sleep_until(self.deadline.min(clock.now() + pause)).await;
        let now = clock.now();
        if now >= self.deadline {
            return Err(self.final_error(now.since(self.started)));
        }
        Ok(())
    }

    fn final_error(&mut self, waited: Duration) -> CallError {
        let endpoints = self.inner.endpoints.clone();
        let attempts = self.attempts;
        let repeat_as = self
            .request_id
            .as_ref()
            .filter(|_| self.unknown && self.method.writes)
            .and_then(|id| id.to_str().ok().map(str::to_owned));
        let last = self.last.take();
        let last_error = match &last {
            Some((index, error)) => {
                let advice = match error {
                    TryError::Connect(_) => "; check that a replica is running at that address",
                    _ => "",
                };
                format!("{}: {error}{advice}", self.inner.picker.replicas()[*index].address.name)
            }
            None => "no attempt was made to call a replica".to_owned(),
        };
        match last {
            Some((
                _,
                TryError::Connect(_)
                | TryError::Dns(_)
                | TryError::Overloaded
                | TryError::Untrusted(_)
                | TryError::WrongScheme(_)
                | TryError::Unavailable(_)
                | TryError::Unsure(_),
            )) => {
                CallError::Unreachable { waited, endpoints, attempts, last: last_error, repeat_as }
            }
            Some((_, TryError::Broken(_) | TryError::Silent)) | None => {
                CallError::TimedOut { waited, endpoints, attempts, last: last_error, repeat_as }
            }
        }
    }
}

/// Returns the error with which a replica defers a registration.
fn retry_later(error: &TryError, endpoint: &Arc<str>) -> CallError {
    let (code, message) = (Code::ResourceExhausted, error.to_string());
    let delay = ErrorDetails::with_retry_info(Some(rand::random_range(DELAY_AFTER_REFUSAL)));
    let details = Bytes::copy_from_slice(Status::with_error_details(code, "", delay).details());
    CallError::Refused { code, message, details, endpoint: Arc::clone(endpoint) }
}

/// Returns whether an `unavailable` status indicates that the call was forwarded to a leader and
/// may have been executed.
fn may_have_been_executed(status: &Status) -> bool {
    let info = status.get_details_error_info();
    info.is_some_and(|info| info.metadata.get("effect").is_some_and(|effect| effect == "unknown"))
}

#[cfg(test)]
#[path = "call_test.rs"]
mod tests;
