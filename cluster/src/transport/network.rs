use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::{Stream, StreamExt as _};
use navarch_proto::peer::{self, peer_service_client::PeerServiceClient};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    base::BoxFuture,
    errors::{NetworkError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, stream_append_sequential},
    raft::{
        SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tonic::{Status, transport::Channel};

use super::{
    append_stream,
    channels::Lane,
    lost_entries,
    messages::{
        AppendRequest, AppendResult, decode_append_result, decode_vote_response, encode_append,
        encode_vote_request,
    },
    rpc::{AppendResults, Peer, RpcError, codec_error, rpc_error},
    snapshots,
};
use crate::{
    codec::{encode_log_id, encode_vote},
    context::Context,
    elections::{VOTE_TIMEOUT, may_campaign},
    group::Snapshot,
    snapshot_store::SnapshotFile,
    types::{ReplicaInfo, TypeConfig, Vote},
};

/// Creates openraft's network clients. They are cheap, because connections are cached.
pub(crate) struct NetworkFactory {
    context: Arc<Context>,
}

impl NetworkFactory {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context }
    }

    fn network(&self, id: u64, info: &ReplicaInfo, lane: Lane) -> PeerNetwork {
        PeerNetwork {
            context: Arc::clone(&self.context),
            peer: Peer { id, info: info.clone() },
            lane,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: u64, node: &ReplicaInfo) -> PeerNetwork {
        self.network(target, node, Lane::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &ReplicaInfo) -> PeerNetwork {
        self.network(target, node, Lane::Urgent)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &ReplicaInfo) -> PeerNetwork {
        self.network(target, node, Lane::Snapshot)
    }
}

/// openraft's network client for one replica.
pub(crate) struct PeerNetwork {
    context: Arc<Context>,
    peer: Peer,
    lane: Lane,
}

impl PeerNetwork {
    /// Sends one append request, and returns the peer's response unchanged.
    pub(crate) async fn append(&self, request: &AppendRequest) -> Result<AppendResult, RpcError> {
        let mut client = self.client(self.lane)?;
        let call = encode_append(request, Some(self.envelope()));
        // AppendEntries times out after the duration of the leader's lease, because even a slow
        // response renews the lease. openraft's suggested timeout is only one heartbeat interval.
        let reply = self.call(self.context.lease(), client.append(call)).await?;
        decode_append_result(&reply).map_err(|error| codec_error(&error))
    }

    fn client(&self, lane: Lane) -> Result<PeerServiceClient<Channel>, RpcError> {
        let client = self.context.channels.client(&self.peer.info.address, lane);
        client.map_err(|status| self.rpc_error(&status))
    }

    fn envelope(&self) -> peer::Envelope {
        self.context.envelope(self.peer.id, &self.peer.info.store_id)
    }

    fn rpc_error(&self, status: &Status) -> RpcError {
        self.context.health.record_raft_error(self.peer.id, status);
        rpc_error(&self.peer, status)
    }

    /// Logs why a snapshot's transfer has ended, unless the peer could not be reached at all.
    fn transfer_error(&self, status: &Status, sent: &AtomicU64) -> RpcError {
        let sent_bytes = sent.load(Ordering::Relaxed);
        if sent_bytes > 0 {
            let (replica, reason) = (&self.peer.info.name, crate::tls::describe(status));
            tracing::warn!(%replica, sent_bytes, %reason, "a snapshot's transfer failed, and starts again");
        }
        self.rpc_error(status)
    }

    async fn call<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, RpcError> {
        match self.context.clock.timeout(timeout, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(self.rpc_error(&status)),
            Err(_) => Err(self.rpc_error(&Status::deadline_exceeded("the request timed out"))),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendRequest,
        _: RPCOption,
    ) -> Result<AppendResult, RpcError> {
        let result = self.append(&request).await?;
        lost_entries::check(&self.context, &self.peer, result)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        // Heartbeats use unary calls, which are cheaper than opening a stream for a single request.
        if self.lane == Lane::Urgent {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            // Wait for openraft's first AppendEntries request before connecting, because openraft
            // backs off by delaying that request. Connecting first would retry a peer that refuses
            // connections in a tight loop.
            let Some(first) = input.next().await else {
                return Ok(futures::stream::empty().boxed());
            };
            let client = self.client(self.lane)?;
            let (peer, clock) = (self.peer.clone(), self.context.clock.clone());
            let opened = append_stream::open(client, self.envelope(), peer, clock, first, input);
            match self.context.clock.timeout(self.context.config.timings.peer_call, opened).await {
                Ok(results) => {
                    let check = |result| lost_entries::check(&self.context, &self.peer, result);
                    Ok(results?.map(move |result| result.and_then(check)).boxed())
                }
                Err(_) => Err(self.rpc_error(&Status::unavailable(
                    "the log replication stream did not open in time",
                ))),
            }
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let mut client = self.client(Lane::Urgent)?;
        let call = encode_vote_request(&request, self.envelope());
        let reply = self.call(VOTE_TIMEOUT, client.vote(call)).await?;
        decode_vote_response(&reply).map_err(|error| codec_error(&error))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        if !may_campaign(&self.context) {
            return Err(Unreachable::from_string("this replica does not campaign now").into());
        }
        let mut client = self.client(Lane::Urgent)?;
        let call = encode_vote_request(&request, self.envelope());
        let reply = self.call(VOTE_TIMEOUT, client.pre_vote(call)).await?;
        decode_vote_response(&reply).map_err(|error| codec_error(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (context, mut client) = (&self.context, self.client(Lane::Snapshot)?);
        let (spawner, sent) = (context.raft_tasks.as_ref(), Arc::<AtomicU64>::default());
        let file = &snapshot.snapshot;
        let chunks = snapshots::outbound(self.envelope(), &vote, file, spawner, Arc::clone(&sent))
            .map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
        // Megabytes can wait in buffers, so on a slow link only the receiver sees the progress.
        let progress =
            || (sent.load(Ordering::Relaxed), context.health.snapshot_bytes_of(self.peer.id));
        let limit = context.config.timings.snapshot_transfer;
        let reply = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            reply = client.install_snapshot(chunks) => reply,
            () = snapshots::stalled(&context.clock, limit, progress) => {
                context.channels.forget(&self.peer.info.address, Lane::Snapshot);
                Err(Status::deadline_exceeded(format!("it has made no progress for {limit:?}")))
            }
        };
        let reply = reply.map_err(|status| self.transfer_error(&status, &sent))?;
        snapshots::decode_reply(reply.get_ref()).map_err(|error| codec_error(&error).into())
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let mut client = self.client(Lane::Urgent)?;
        let call = peer::TransferLeaderCall {
            envelope: Some(self.envelope()),
            from_leader: Some(encode_vote(request.from_leader())),
            to_replica_id: *request.to_node_id(),
            last_log_id: request.last_log_id().map(encode_log_id),
        };
        let reply = self.call(option.hard_ttl(), client.transfer_leader(call)).await?;
        match reply.refusal.as_str() {
            "" => Ok(Ok(())),
            refusal => Err(NetworkError::from_string(refusal).into()),
        }
    }
}
