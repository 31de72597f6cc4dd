use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, Stream, StreamExt as _, stream::FuturesUnordered};
use navarch_proto::peer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::{Status, Streaming};

use super::{
    RelayHandler,
    batch::{BODY_BYTES_MAX, CALLS_PER_BATCH, fit},
};
use crate::{context::Context, leader_watch::is_taking_office, replica_id::ReplicaId};

/// Serves one follower's relay stream. Its calls run concurrently, up to a limit.
pub(crate) async fn serve(
    context: Arc<Context>,
    handler: Arc<dyn RelayHandler>,
    mut batches: Streaming<peer::RelayBatch>,
) -> Result<impl Stream<Item = Result<peer::RelayReplyBatch, Status>> + Send + 'static, Status> {
    let first = batches.next().await.ok_or_else(|| {
        Status::invalid_argument("the stream of forwarded calls ended before its first message")
    })??;
    let from = ReplicaId(context.admit(first.envelope.as_ref())?);
    let limit = context.config.limits.relayed_calls;
    let (replies, reply_queue) = mpsc::channel(CALLS_PER_BATCH);
    let follower = Follower {
        from,
        permits: Arc::new(Semaphore::new(limit)),
        replies,
        handler,
        context: Arc::clone(&context),
    };
    context.raft_tasks.spawn("relay stream", follower.read(first.calls, batches));
    Ok(batch_replies(reply_queue))
}

/// The leader's state for one follower's relay stream.
#[derive(Clone)]
struct Follower {
    from: ReplicaId,
    permits: Arc<Semaphore>,
    replies: mpsc::Sender<Vec<peer::RelayReply>>,
    handler: Arc<dyn RelayHandler>,
    context: Arc<Context>,
}

impl Follower {
    async fn read(self, first: Vec<peer::RelayCall>, mut batches: Streaming<peer::RelayBatch>) {
        let mut calls = first;
        loop {
            self.wait_for_first_quorum().await;
            self.start(calls).await;
            let batch = tokio::select! {
                () = self.context.stop.cancelled() => return,
                () = self.replies.closed() => return,
                batch = batches.next() => batch,
            };
            match batch {
                Some(Ok(batch)) => calls = batch.calls,
                Some(Err(_)) | None => return,
            }
        }
    }

    /// Waits until a newly elected leader has its first quorum acknowledgment. Followers learn of
    /// the leader, and relay calls to it, before then. A call rejected that early would wait for a
    /// full retry backoff, because no further leader change would wake the follower.
    async fn wait_for_first_quorum(&self) {
        let mut leadership = self.context.leadership.subscribe();
        if !is_taking_office(&self.context, &leadership.borrow()) {
            return;
        }
        let answered = leadership.wait_for(|published| !is_taking_office(&self.context, published));
        // If no quorum acknowledges the new leader in time, the forwarded calls are rejected.
        let _ = self.context.clock.timeout(self.context.lease(), answered).await;
    }

    /// Starts handling a batch of calls that a follower has forwarded.
    async fn start(&self, calls: Vec<peer::RelayCall>) {
        let mut running = Vec::with_capacity(calls.len());
        for call in calls {
            if self.permits.available_permits() == 0 {
                self.spawn(std::mem::take(&mut running));
            }
            // A follower that forwards too many concurrent calls is slowed down by this wait for a
            // permit.
            let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else { return };
            running.push((call, permit));
        }
        self.spawn(running);
    }

    /// Runs calls concurrently in one task, so that replies that are ready at the same time are
    /// sent in one batch.
    fn spawn(&self, calls: Vec<(peer::RelayCall, OwnedSemaphorePermit)>) {
        let follower = self.clone();
        self.context.outer_tasks.spawn_request("relayed calls", async move {
            let running: FuturesUnordered<_> = calls
                .into_iter()
                .map(|(call, permit)| follower.answer(call).map(|reply| (reply, permit)))
                .collect();
            let mut finished = running.ready_chunks(CALLS_PER_BATCH);
            while let Some(ready) = finished.next().await {
                let (replies, _permits): (Vec<_>, Vec<_>) = ready.into_iter().unzip();
                // The send fails only if the stream has ended, which the follower detects itself.
                let _ = follower.replies.send(replies.into_iter().flatten().collect()).await;
            }
        });
    }

    /// Runs one call. A late response is dropped, because the caller has already timed out.
    async fn answer(&self, call: peer::RelayCall) -> Option<peer::RelayReply> {
        if !self.context.leadership.borrow().local {
            return Some(peer::RelayReply { id: call.id, not_leader: true, ..Default::default() });
        }
        let timeout = Duration::from_millis(call.timeout_ms.into());
        let answered = self.handler.relayed(self.from, call.body, timeout);
        let body = self.context.clock.timeout(timeout, answered).await.ok()?;
        if body.len() > BODY_BYTES_MAX {
            let bytes = body.len();
            tracing::error!(
                bytes,
                "dropping the response to a relayed call because it is too large"
            );
            return None;
        }
        Some(peer::RelayReply { id: call.id, not_leader: false, body })
    }
}

/// Batches the replies that are ready into messages.
fn batch_replies(
    replies: mpsc::Receiver<Vec<peer::RelayReply>>,
) -> impl Stream<Item = Result<peer::RelayReplyBatch, Status>> + Send + 'static {
    futures::stream::unfold((replies, Vec::new()), |(mut replies, mut waiting)| async move {
        while waiting.is_empty() {
            waiting = replies.recv().await?;
        }
        while waiting.len() < CALLS_PER_BATCH
            && let Ok(more) = replies.try_recv()
        {
            waiting.extend(more);
        }
        let count = fit(waiting.iter().map(|reply: &peer::RelayReply| reply.body.len()));
        let rest = waiting.split_off(count);
        Some((Ok(peer::RelayReplyBatch { replies: waiting }), (replies, rest)))
    })
}
