use std::{sync::Arc, time::Duration};

use openraft::{Instant as _, ServerState, async_runtime::watch::WatchReceiver as _};

use crate::{
    context::{Context, Running, StopReason},
    leadership::Leadership,
    replica_id::ReplicaId,
};

/// Keeps [`Context::leadership`] up to date until the replica stops, and detects fatal Raft errors.
///
/// Raft reports a change only when a vote changes, so a partitioned leader gets no notification.
/// This task therefore checks the age of the last quorum acknowledgment several times per lease.
pub(crate) async fn watch_leadership(context: Arc<Context>) {
    let Some(running) = context.running() else {
        return;
    };
    let mut server = running.raft.server_metrics();
    let mut all = running.raft.metrics();
    let mut handing_over = context.handing_over.subscribe();
    let mut leader_returns = context.leader_returns();
    loop {
        if let Err(fatal) = all.borrow_watched().running_state.clone() {
            return context.stop_with(StopReason::Failed(fatal.to_string()));
        }
        let now = current(&context, running);
        context.elections.observe(now.term, now.leader.is_some());
        if now.leader.is_some() {
            context.leader_known.send_replace(Some(context.clock.now()));
        }
        context.leadership.send_if_modified(|seen| {
            let changed = *seen != now;
            *seen = now;
            changed
        });
        let leads = server.borrow_watched().state == ServerState::Leader;
        if leads && context.elected.borrow().is_none_or(|(term, _)| term != now.term) {
            context.elected.send_replace(Some((now.term, context.clock.now())));
        }
        tokio::select! {
            () = context.stop.cancelled() => return,
            changed = server.changed() => if changed.is_err() {
                let fatal = all.borrow_watched().running_state.clone();
                let reason = fatal.err().map_or_else(String::new, |fatal| fatal.to_string());
                return context.stop_with(StopReason::Failed(reason));
            },
            _ = handing_over.changed() => {}
            _ = leader_returns.changed() => {}
            // A new leader must start serving at its first quorum acknowledgment, not at the next
            // timer tick.
            _ = all.changed(), if leads && !now.local => {}
            () = context.clock.sleep(check_interval(&context)) => {}
        }
    }
}

fn check_interval(context: &Context) -> Duration {
    context.lease() / 6
}

fn current(context: &Context, running: &Running) -> Leadership {
    let metrics = running.raft.server_metrics();
    let metrics = metrics.borrow_watched().clone();
    let own_id = running.identity.replica_id;
    let leads = metrics.state == ServerState::Leader
        && metrics.current_leader == Some(own_id)
        && !*context.handing_over.borrow();
    let age = quorum_age(running).filter(|_| leads);
    let cut_off =
        leads && (context.withdrawal().is_some() || age.is_some_and(|age| age > context.lease()));
    let local = age.is_some() && !cut_off;
    let just_elected = leads && age.is_none() && !cut_off;
    // Raft keeps reporting a dead leader until another replica starts an election, so a remote
    // leader is reported only if a message from it arrived within the last lease.
    let reachable = || {
        let contact = context.leader_contact();
        contact.is_some_and(|contact| contact <= context.lease())
    };
    let leader = metrics.current_leader.filter(|&id| match id == own_id {
        true => local,
        false => reachable(),
    });
    let term = metrics.vote.leader_id.term;
    Leadership { term, leader: leader.map(ReplicaId), local, just_elected, cut_off }
}

/// Returns whether this replica may be about to serve as the leader, although `published` does not
/// say so yet.
///
/// A follower can learn of the new leader before that leader's own watch task has run, and even
/// before Raft has reported the election's result. So this reads Raft's state too, in which a
/// candidate may already have won.
pub(crate) fn is_taking_office(context: &Context, published: &Leadership) -> bool {
    let Some(running) = context.running().filter(|_| !published.local) else { return false };
    let (state, term) = {
        let metrics = running.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        (metrics.state, metrics.vote.leader_id.term)
    };
    let has_lost_quorum = published.cut_off && published.term == term;
    matches!(state, ServerState::Candidate | ServerState::Leader)
        && !has_lost_quorum
        && !*context.handing_over.borrow()
}

/// Returns whether this replica is the leader and a quorum acknowledged a message sent within
/// `age`.
pub(crate) fn quorum_acknowledged_within(running: &Running, age: Duration) -> bool {
    quorum_age(running).is_some_and(|last| last <= age)
}

/// Returns the age of the last message that a quorum acknowledged. Returns `None` if this replica
/// is not the leader or has no acknowledgment in its term yet.
fn quorum_age(running: &Running) -> Option<Duration> {
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow_watched();
    if metrics.state != ServerState::Leader {
        return None;
    }
    let own_id = running.identity.replica_id;
    let mut voters = metrics.membership_config.voter_ids();
    if voters.next() == Some(own_id) && voters.next().is_none() {
        return Some(Duration::ZERO);
    }
    metrics.last_quorum_acked.map(|acknowledged| acknowledged.elapsed())
}
