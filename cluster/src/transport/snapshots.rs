use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::{Stream, StreamExt as _};
use navarch_host::{Clock, Spawner};
use navarch_proto::peer;
use openraft::raft::SnapshotResponse;
use tonic::{Status, Streaming};

use super::messages::required_vote;
use crate::{
    codec::{CodecError, encode_vote},
    context::Context,
    group::{Group, Snapshot},
    snapshot_store::{SnapshotFile, SnapshotStore},
    types::{TypeConfig, Vote},
};

/// The size of a message's data. The receiver sees progress only in whole messages.
const MESSAGE_BYTES: usize = 32 * 1024;
/// The interval between two looks at a transfer's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Streams the snapshot `file` as chunks, after an opening chunk with the sender and recipient IDs
/// and the leader's vote. `sent` counts the bytes that the connection has taken.
pub(crate) fn outbound(
    envelope: peer::Envelope,
    vote: &Vote,
    file: &SnapshotFile,
    spawner: &dyn Spawner,
    sent: Arc<AtomicU64>,
) -> std::io::Result<impl Stream<Item = peer::SnapshotChunk> + Send + 'static> {
    let opening = peer::SnapshotChunk {
        envelope: Some(envelope),
        vote: Some(encode_vote(vote)),
        ..peer::SnapshotChunk::default()
    };
    let chunks = file.chunks(spawner)?.scan((), |(), chunk| {
        // A read error ends the stream, and the receiver rejects the truncated snapshot.
        let chunk = chunk
            .inspect_err(|error| tracing::error!(%error, "cannot read the snapshot to send it"))
            .ok();
        futures::future::ready(chunk)
    });
    let chunks = chunks.flat_map(|mut rest| {
        futures::stream::iter(std::iter::from_fn(move || {
            (!rest.is_empty()).then(|| rest.split_to(rest.len().min(MESSAGE_BYTES)))
        }))
    });
    let chunks = chunks.map(move |data| {
        sent.fetch_add(data.len() as u64, Ordering::Relaxed);
        peer::SnapshotChunk { data, ..peer::SnapshotChunk::default() }
    });
    let opening = futures::stream::once(futures::future::ready(opening));
    Ok(opening.chain(chunks))
}

/// Returns once `progress` has had the same value for `limit`.
pub(super) async fn stalled<T: PartialEq>(
    clock: &Clock,
    limit: Duration,
    progress: impl Fn() -> T,
) {
    let (mut last, mut since) = (progress(), clock.now());
    while clock.now().since(since) < limit {
        clock.sleep(PROGRESS_INTERVAL).await;
        let now = progress();
        if now != last {
            (last, since) = (now, clock.now());
        }
    }
}

pub(crate) fn decode_reply(
    reply: &peer::SnapshotReply,
) -> Result<SnapshotResponse<TypeConfig>, CodecError> {
    required_vote(reply.vote.as_ref(), "snapshot reply").map(SnapshotResponse::new)
}

/// Receives snapshots from the leader.
pub(crate) struct Inbox {
    store: Arc<SnapshotStore>,
    spawner: Arc<dyn Spawner>,
}

impl Inbox {
    pub(crate) fn new(store: Arc<SnapshotStore>, spawner: Arc<dyn Spawner>) -> Self {
        Self { store, spawner }
    }

    /// Receives and verifies a snapshot, then passes it to Raft to install.
    pub(crate) async fn receive(
        &self,
        context: &Context,
        raft: &Group,
        opening: peer::SnapshotChunk,
        mut chunks: Streaming<peer::SnapshotChunk>,
    ) -> Result<peer::SnapshotReply, Status> {
        let vote = required_vote(opening.vote.as_ref(), "snapshot")
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let refused = |error: crate::error::StoreError| Status::internal(error.to_string());
        let mut receiver = self.store.receive(self.spawner.as_ref()).map_err(refused)?;
        let limit = context.config.timings.snapshot_transfer;
        let silent = |_| Status::deadline_exceeded(format!("no data has arrived for {limit:?}"));
        while let Some(chunk) = context.clock.timeout(limit, chunks.next()).await.map_err(silent)? {
            let data = chunk?.data;
            context.health.snapshot_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
            receiver.write(data).await.map_err(refused)?;
        }
        let file = receiver.finish().await.map_err(refused)?;
        let snapshot = Snapshot { meta: file.meta().clone(), snapshot: file };
        let response = raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        Ok(peer::SnapshotReply { vote: Some(encode_vote(&response.vote)) })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;
    use navarch_host::FakeClock;

    use super::*;

    #[tokio::test]
    async fn transfer_may_take_any_time_while_it_makes_progress() {
        let (fake, bytes) = (FakeClock::new(0), AtomicU64::new(0));
        let clock = Clock::fake(Arc::clone(&fake));
        let progress = || bytes.load(Ordering::Relaxed);
        let mut stall = pin!(stalled(&clock, Duration::from_secs(60), progress));
        for second in 1..=3_660 {
            assert!((&mut stall).now_or_never().is_none(), "after {second} s");
            bytes.store(second.min(3_600) / 50, Ordering::Relaxed);
            fake.advance(Duration::from_secs(1)).await;
        }
        assert!(stall.now_or_never().is_some());
    }
}
