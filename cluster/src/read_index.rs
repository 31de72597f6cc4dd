use std::{sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use navarch_host::Instant;
use navarch_proto::peer::{self, read_index_reply};
use openraft::ReadPolicy;
use tokio::sync::mpsc;

use crate::{
    context::Context, replica_error::ReadError, responder::Responder, transport::Lane, types::LogId,
};

/// The maximum number of concurrent quorum checks for linearizable reads. With several, a new read
/// need not wait for a running check.
const ROUNDS: usize = 4;
/// The maximum number of linearizable reads that share one quorum check.
const READS_PER_ROUND: usize = 4_096;
/// The retry interval while no leader confirms the read.
const RETRY: Duration = Duration::from_millis(25);

/// A queued read, which receives the read index or an error message.
type Read = Responder<Result<u64, String>>;

/// Implements linearizable reads by confirming the commit index with a quorum. All reads that are
/// queued when a round starts share that round, on a follower and again on the leader.
pub(crate) struct ReadIndexer {
    context: Arc<Context>,
    queue: mpsc::Sender<Read>,
}

impl ReadIndexer {
    /// Starts a read indexer whose task runs until the replica stops.
    pub(crate) fn start(context: Arc<Context>) -> Self {
        let (queue, reads) = mpsc::channel(context.config.limits.queued_reads);
        let task = run_rounds(Arc::clone(&context), reads);
        context.raft_tasks.spawn("read index", task);
        Self { context, queue }
    }

    /// Waits until this replica has applied every entry committed before the call, and returns the
    /// read index. Without a leader, the call fails after the leader wait limit, even if `deadline`
    /// is later. A leader that lost its quorum fails without retrying.
    pub(crate) async fn read(&self, deadline: Instant) -> Result<u64, ReadError> {
        let Context { clock, .. } = &*self.context;
        let limit = deadline.min(clock.now() + self.context.leader_wait_limit());
        loop {
            let reason = match self.confirm(limit).await? {
                Ok(index) => return self.wait_applied(index, deadline).await,
                Err(reason) => reason,
            };
            let cut_off = self.context.leadership.borrow().cut_off;
            let wait = self.wait_for_change();
            if cut_off || clock.timeout_at(limit, wait).await.is_err() {
                return Err(ReadError::NoLeader { reason });
            }
        }
    }

    /// Returns the read index that the next quorum check confirms, or the reason why that check
    /// failed.
    pub(crate) async fn confirm(
        &self,
        deadline: Instant,
    ) -> Result<Result<u64, String>, ReadError> {
        if self.context.stop.is_cancelled() {
            return Err(ReadError::Stopping);
        }
        let (answer, answered) = Responder::channel();
        self.queue.try_send(answer).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                ReadError::Overloaded { limit: self.context.config.limits.queued_reads }
            }
            mpsc::error::TrySendError::Closed(_) => ReadError::Stopping,
        })?;
        match self.context.clock.timeout_at(deadline, answered).await {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(_)) => Err(ReadError::Stopping),
            Err(_) => Err(ReadError::NoLeader { reason: "the deadline expired".to_owned() }),
        }
    }

    async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<u64, ReadError> {
        let running = self.context.running().ok_or(ReadError::Stopping)?;
        let mut progress = running.raft.watch_apply_progress();
        let reached =
            |applied: &Option<LogId>| applied.is_some_and(|applied| applied.index >= index);
        let applied = progress.wait_until(reached);
        match self.context.clock.timeout_at(deadline, applied).await {
            Ok(Ok(_)) => Ok(index),
            Ok(Err(_)) => Err(ReadError::Stopping),
            Err(_) => Err(ReadError::Behind { index }),
        }
    }

    /// Waits for the retry interval or a leadership change, whichever is first.
    async fn wait_for_change(&self) {
        let mut leadership = self.context.leadership.subscribe();
        leadership.mark_unchanged();
        tokio::select! {
            _ = leadership.changed() => {}
            () = self.context.clock.sleep(RETRY) => {}
        }
    }
}

async fn run_rounds(context: Arc<Context>, mut reads: mpsc::Receiver<Read>) {
    let mut rounds = FuturesUnordered::new();
    loop {
        let mut batch = Vec::new();
        tokio::select! {
            () = context.stop.cancelled() => return,
            Some(()) = rounds.next() => {}
            count = reads.recv_many(&mut batch, READS_PER_ROUND), if rounds.len() < ROUNDS => {
                if count == 0 {
                    return;
                }
                batch.retain(|read| !read.is_closed());
                if !batch.is_empty() {
                    rounds.push(round(Arc::clone(&context), batch));
                }
            }
        }
    }
}

/// Runs one quorum check for all linearizable reads in `batch`, which arrived before the check
/// started.
async fn round(context: Arc<Context>, batch: Vec<Read>) {
    let limit = context.config.timings.peer_call;
    let confirmed = match context.clock.timeout(limit, request_read_index(&context)).await {
        Ok(confirmed) => confirmed,
        Err(_) => Err("the leader did not respond in time".to_owned()),
    };
    Responder::send_all(batch.into_iter().map(|read| (read, confirmed.clone())));
}

async fn request_read_index(context: &Context) -> Result<u64, String> {
    let running = context.running().ok_or("this replica belongs to no group yet")?;
    let leadership = *context.leadership.borrow();
    if leadership.local {
        let linearizer = running.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        let linearizer = linearizer.map_err(|error| error.to_string())?;
        return Ok(linearizer.read_log_id().index());
    }
    let leader = leadership.leader.ok_or("no leader is known")?;
    let info = context
        .member(leader.0)
        .ok_or_else(|| format!("leader {leader} is not in this replica's list of Raft members"))?;
    let client = context.channels.client(&info.address, Lane::Urgent);
    let call = peer::ReadIndexCall { envelope: Some(context.envelope(leader.0, &info.store_id)) };
    let reply = match client {
        Ok(mut client) => client.read_index(call).await,
        Err(status) => Err(status),
    };
    let reply = reply
        .map_err(|status| format!("leader {leader} at {}: {}", info.address, status.message()))?;
    match reply.into_inner().result {
        Some(read_index_reply::Result::Index(index)) => Ok(index),
        Some(read_index_reply::Result::NotLeader(_)) => {
            Err(format!("replica {leader} is no longer the leader"))
        }
        None => Err(format!("leader {leader} sent an empty response")),
    }
}
