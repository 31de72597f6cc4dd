use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt as _;
use navarch_host::Instant;
use openraft::{errors::ClientWriteError, raft::WriteOption};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use crate::{
    config::Limits,
    context::Context,
    leadership::Leadership,
    replica_error::ProposeError,
    replica_id::ReplicaId,
    responder::Responder,
    types::{Payload, TypeConfig},
};

/// The timeout for submitting a batch. Raft accepts a batch immediately unless its queue is full,
/// so a longer wait means that Raft is stuck.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a proposal that was committed and applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The proposal's log index.
    pub index: u64,
    /// The state machine's response.
    pub answer: Bytes,
}

/// How long a new batch waits to collect as many proposals as the previous batch had.
const BATCH_WAIT: Duration = Duration::from_millis(1);

type Answer = Result<Applied, ProposeError>;

/// Batches proposals, so that each batch costs one Raft wakeup and one append on a quorum's disks.
///
/// While a batch is in flight, the next batch collects proposals, so batches grow with the load. If
/// a batch takes longer than `proposal_linger`, several batches run concurrently.
///
/// When no batch is in flight, a new batch waits up to `BATCH_WAIT` to reach the previous batch's
/// size, because clients that got their responses together send their next requests together. If
/// the previous batch had a single proposal, the new batch is submitted immediately.
pub(crate) struct Proposer {
    context: Arc<Context>,
    queue: mpsc::Sender<Proposal>,
    in_flight: watch::Sender<usize>,
}

/// Counts one proposal as in flight until the guard is dropped.
struct InFlightGuard<'a>(&'a watch::Sender<usize>);

impl<'a> InFlightGuard<'a> {
    fn new(in_flight: &'a watch::Sender<usize>) -> Self {
        in_flight.send_modify(|count| *count += 1);
        Self(in_flight)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

struct Proposal {
    payload: Payload,
    answer: Responder<Answer>,
}

impl Proposer {
    /// Starts a proposer whose task runs until the replica stops.
    pub(crate) fn start(context: Arc<Context>) -> Self {
        let (queue, proposals) = mpsc::channel(context.config.limits.queued_proposals);
        let task = run_batcher(Arc::clone(&context), proposals);
        context.raft_tasks.spawn("proposer", task);
        Self { context, queue, in_flight: watch::Sender::new(0) }
    }

    /// Proposes `payload` and waits for the result until `deadline`.
    pub(crate) async fn propose(&self, payload: Bytes, deadline: Instant) -> Answer {
        let Limits { proposal_bytes, queued_proposals, .. } = self.context.config.limits;
        if self.context.stop.is_cancelled() {
            return Err(ProposeError::Stopping);
        }
        if payload.len() > proposal_bytes {
            return Err(ProposeError::TooLarge { bytes: payload.len(), limit: proposal_bytes });
        }
        // A leadership transfer sets its flag and then reads the in-flight count. To avoid a race,
        // a proposal increments the count first and checks the flag second.
        let _counted = InFlightGuard::new(&self.in_flight);
        let leadership = *self.context.leadership.borrow();
        let is_leaving = *self.context.handing_over.borrow() || self.context.withdrawal().is_some();
        if !leadership.local || is_leaving {
            return Err(ProposeError::NotLeader {
                leader: leadership.leader.filter(|_| !leadership.local),
            });
        }
        let (answer, answered) = Responder::channel();
        let proposal = Proposal { payload: Payload(payload), answer };
        self.queue.try_send(proposal).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                ProposeError::Overloaded { limit: queued_proposals }
            }
            mpsc::error::TrySendError::Closed(_) => ProposeError::Stopping,
        })?;
        match self.context.clock.timeout_at(deadline, answered).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(unknown("this replica stopped")),
            Err(_) => Err(unknown("the proposal was not committed before the deadline")),
        }
    }

    /// Waits until no proposal is in flight.
    pub(crate) async fn drained(&self) {
        // The wait cannot fail, because `self` keeps the watch channel open.
        let _ = self.in_flight.subscribe().wait_for(|&count| count == 0).await;
    }
}

async fn run_batcher(context: Arc<Context>, mut proposals: mpsc::Receiver<Proposal>) {
    let slots = Arc::new(Semaphore::new(context.config.limits.proposal_batches));
    let mut last = 1;
    loop {
        let next = next_batch(&context, &mut proposals, &slots, last);
        let Some(Some((batch, slot))) = context.stop.run_until_cancelled(next).await else {
            return;
        };
        last = batch.len();
        submit(&context, batch, slot).await;
    }
}

/// Returns the next batch and its in-flight permit, or `None` once the queue is closed. `last` is
/// the size of the previous batch.
async fn next_batch(
    context: &Context,
    proposals: &mut mpsc::Receiver<Proposal>,
    slots: &Arc<Semaphore>,
    last: usize,
) -> Option<(Vec<Proposal>, OwnedSemaphorePermit)> {
    let limits = &context.config.limits;
    let all = u32::try_from(limits.proposal_batches).unwrap_or(u32::MAX);
    loop {
        let mut batch = vec![proposals.recv().await?];
        if slots.available_permits() < limits.proposal_batches {
            // Wait briefly for in-flight proposals to finish. A timeout is not an error.
            let _ = context.clock.timeout(limits.proposal_linger, slots.acquire_many(all)).await;
        } else if last > 1 {
            let until = context.clock.now() + BATCH_WAIT;
            while batch.len() < last
                && let Ok(Some(proposal)) = context.clock.timeout_at(until, proposals.recv()).await
            {
                batch.push(proposal);
            }
        }
        let slot = Arc::clone(slots).acquire_owned().await.ok()?;
        while batch.len() < limits.proposal_batch
            && let Ok(proposal) = proposals.try_recv()
        {
            batch.push(proposal);
        }
        // Proposals whose callers have stopped waiting are not submitted.
        batch.retain(|proposal| !proposal.answer.is_closed());
        if !batch.is_empty() {
            return Some((batch, slot));
        }
    }
}

/// Submits a batch to Raft in order and spawns a task that delivers the results.
async fn submit(context: &Arc<Context>, batch: Vec<Proposal>, permit: OwnedSemaphorePermit) {
    let Some(running) = context.running() else {
        return;
    };
    let (payloads, answers): (Vec<_>, Vec<_>) =
        batch.into_iter().map(|proposal| (proposal.payload, proposal.answer)).unzip();
    let mut leadership = context.leadership.subscribe();
    // A leader that lost its quorum rejects queued proposals, so that callers can retry elsewhere.
    if leadership.borrow().cut_off {
        return answer_all(answers, &ProposeError::NotLeader { leader: None });
    }
    let written = running.raft.client_write_many(payloads, WriteOption::default());
    let mut results = match context.clock.timeout(SUBMIT_TIMEOUT, written).await {
        Ok(Ok(results)) => results.ready_chunks(answers.len()),
        Ok(Err(fatal)) => return answer_all(answers, &unknown(fatal.to_string())),
        Err(_) => return answer_all(answers, &unknown("Raft did not accept the proposal in time")),
    };
    context.raft_tasks.spawn("proposal batch", async move {
        let mut answers = answers.into_iter();
        let answering = async {
            while let Some(ready) = results.next().await {
                let ready = ready.into_iter().map(|result| match result {
                    Ok(Ok(written)) => {
                        Ok(Applied { index: written.log_id.index, answer: written.response.0 })
                    }
                    Ok(Err(refused)) => Err(to_propose_error(&refused)),
                    Err(fatal) => Err(unknown(fatal.to_string())),
                });
                Responder::send_all(answers.by_ref().take(ready.len()).zip(ready));
            }
        };
        // Raft responds to a proposal only once it reaches a quorum again, which may never happen,
        // so the wait also ends when the leader's lease expires.
        let why = tokio::select! {
            biased;
            () = answering => "Raft stopped",
            () = cut_off(&mut leadership) => "the leader lost contact with a quorum for longer than its lease",
        };
        answer_all(answers, &unknown(why));
        drop(permit);
    });
}

/// Waits until this replica is a leader whose lease has expired.
async fn cut_off(leadership: &mut watch::Receiver<Leadership>) {
    if leadership.wait_for(|seen| seen.cut_off).await.is_err() {
        // The replica is stopping, and Raft reports that to the pending proposals.
        std::future::pending::<()>().await;
    }
}

fn answer_all(answers: impl IntoIterator<Item = Responder<Answer>>, error: &ProposeError) {
    Responder::send_all(answers.into_iter().map(|answer| (answer, Err(error.clone()))));
}

fn to_propose_error(error: &ClientWriteError<TypeConfig>) -> ProposeError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => {
            ProposeError::NotLeader { leader: forward.leader_id.map(ReplicaId) }
        }
        ClientWriteError::LogEntryDiscarded(_) => {
            unknown("another leader took over before the proposal was committed")
        }
        // Raft returns these errors only for membership changes, which are submitted elsewhere.
        ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_) => {
            unknown(error.to_string())
        }
    }
}

fn unknown(reason: impl Into<String>) -> ProposeError {
    ProposeError::Unknown { reason: reason.into() }
}
