//! Acknowledges the leader's heartbeats while the disk is slow.
//!
//! openraft responds to a heartbeat only after every earlier append is synced, so one slow sync
//! would cost the leader its lease. An acknowledgment promises only that this replica follows the
//! leader and has the entry that the heartbeat names. Neither depends on later entries.

use std::{
    future::pending,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_host::Instant;
use openraft::errors::RaftError;

use super::messages::{AppendRequest, AppendResponse};
use crate::{
    context::Context,
    group::Group,
    types::{LogId, TypeConfig, Vote},
};

/// After this long without a finished sync, the replica stops responding, so that the leader does
/// not count a replica with a hung disk as live.
const LONGEST_SYNC: Duration = Duration::from_secs(3);

/// Passes appends to Raft, and tracks for how long the disk has made no progress.
#[derive(Default)]
pub(super) struct Heartbeats {
    /// The last synced entry when a heartbeat first had to wait, and that time.
    stall: Mutex<Option<(Option<LogId>, Instant)>>,
}

impl Heartbeats {
    /// Returns Raft's response, or an earlier acknowledgment if a heartbeat waits only for the disk.
    pub(super) async fn append(
        &self,
        context: &Context,
        raft: &Group,
        request: AppendRequest,
    ) -> Result<AppendResponse, RaftError<TypeConfig>> {
        let (vote, previous) = (request.vote, request.prev_log_id);
        let is_heartbeat = request.entries.is_empty();
        let acknowledged = async {
            context.clock.sleep(context.config.timings.heartbeat / 8).await;
            if !self.is_accepted(context, raft, vote, previous).await {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            response = raft.append_entries(request) => {
                *self.stall.lock().unwrap_or_else(PoisonError::into_inner) = None;
                response
            }
            () = acknowledged, if is_heartbeat => Ok(AppendResponse::Success),
        }
    }

    /// Returns whether Raft has accepted a heartbeat whose vote and entry are on disk. Raft handles
    /// requests in order, so it has renewed the leader's lease before it answers the query.
    async fn is_accepted(
        &self,
        context: &Context,
        raft: &Group,
        vote: Vote,
        previous: Option<LogId>,
    ) -> bool {
        let Some(synced) = raft.watch_log_progress().get() else { return false };
        if synced.vote != vote
            || synced.last_log_id < previous
            || self.stalled_for(synced.last_log_id, context.clock.now()) > LONGEST_SYNC
        {
            return false;
        }
        let follows = raft.with_raft_state(move |state| {
            *state.vote_ref() == vote
                && previous.is_none_or(|entry| state.log_ids.get(entry.index) == previous)
        });
        follows.await.unwrap_or(false)
    }

    fn stalled_for(&self, synced: Option<LogId>, now: Instant) -> Duration {
        let mut stall = self.stall.lock().unwrap_or_else(PoisonError::into_inner);
        stall.take_if(|(before, _)| *before != synced);
        now.since(stall.get_or_insert((synced, now)).1)
    }
}
