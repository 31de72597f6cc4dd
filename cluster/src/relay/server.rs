use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _};
use navarch_proto::peer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::{Status, Streaming};

use super::{
    RelayHandler,
    batch::{BODY_BYTES_MAX, CALLS_PER_BATCH, fit},
};
use crate::{context::Context, replica_id::ReplicaId};

/// Serves one follower's relay stream. Each call runs in its own task, up to the concurrency limit.
pub(crate) async fn serve(
    context: Arc<Context>,
    handler: Arc<dyn RelayHandler>,
    mut batches: Streaming<peer::RelayBatch>,
) -> Result<impl Stream<Item = Result<peer::RelayReplyBatch, Status>> + Send + 'static, Status> {
    let first = batches.next().await.ok_or_else(|| {
        Status::invalid_argument("the relay stream ended before its first message")
    })??;
    let from = ReplicaId(context.admit(first.envelope.as_ref())?);
    let limit = context.config.limits.relayed_calls;
    let (replies, reply_queue) = mpsc::channel(limit);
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
struct Follower {
    from: ReplicaId,
    permits: Arc<Semaphore>,
    replies: mpsc::Sender<peer::RelayReply>,
    handler: Arc<dyn RelayHandler>,
    context: Arc<Context>,
}

impl Follower {
    async fn read(self, first: Vec<peer::RelayCall>, mut batches: Streaming<peer::RelayBatch>) {
        let mut calls = first;
        loop {
            self.wait_for_first_quorum().await;
            for call in calls {
                // Waiting for a permit applies backpressure to a follower that exceeds the limit.
                let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await else {
                    return;
                };
                self.start(call, permit).await;
            }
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
        if leadership.borrow().just_elected {
            let answered = leadership.wait_for(|leadership| !leadership.just_elected);
            // If no quorum responds in time, the calls are rejected.
            let _ = self.context.clock.timeout(self.context.lease(), answered).await;
        }
    }

    async fn start(&self, call: peer::RelayCall, permit: OwnedSemaphorePermit) {
        let replies = self.replies.clone();
        if !self.context.leadership.borrow().local {
            let refusal =
                peer::RelayReply { id: call.id, not_leader: true, body: bytes::Bytes::new() };
            // The send fails only if the stream has ended, which the follower detects itself.
            let _ = replies.send(refusal).await;
            return;
        }
        let (handler, from) = (Arc::clone(&self.handler), self.from);
        let clock = self.context.clock.clone();
        self.context.outer_tasks.spawn("relayed call", async move {
            let timeout = Duration::from_millis(call.timeout_ms.into());
            let answered = clock.timeout(timeout, handler.relayed(from, call.body, timeout));
            // A late response is dropped, because the caller has already timed out.
            if let Ok(body) = answered.await {
                if body.len() > BODY_BYTES_MAX {
                    tracing::error!(
                        bytes = body.len(),
                        "dropping the response to a relayed call because it is too large"
                    );
                    return;
                }
                let reply = peer::RelayReply { id: call.id, not_leader: false, body };
                let _ = replies.send(reply).await;
            }
            drop(permit);
        });
    }
}

/// Batches the replies that are ready into messages.
fn batch_replies(
    replies: mpsc::Receiver<peer::RelayReply>,
) -> impl Stream<Item = Result<peer::RelayReplyBatch, Status>> + Send + 'static {
    futures::stream::unfold((replies, Vec::new()), |(mut replies, mut waiting)| async move {
        if waiting.is_empty() {
            replies.recv_many(&mut waiting, CALLS_PER_BATCH).await;
        }
        let count = fit(waiting.iter().map(|reply: &peer::RelayReply| reply.body.len()));
        let rest = waiting.split_off(count);
        (count > 0).then(|| (Ok(peer::RelayReplyBatch { replies: waiting }), (replies, rest)))
    })
}
