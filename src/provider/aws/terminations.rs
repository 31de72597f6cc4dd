//! Sends terminations in batches, because EC2's API rate limit is shared by the whole account
//! ("Request throttling for the Amazon EC2 API").

use navarch_host::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::{
    ec2::{Ec2, Purpose},
    wire::Changed,
};
use crate::{MachineState, ProviderError, Termination};

/// Maximum number of instance IDs per call. EC2 recommends smaller batches than its limit of 1,000.
const BATCH: usize = 100;

type Outcome = Result<Termination, ProviderError>;

/// Batches termination requests. Requests that arrive during an EC2 call are sent together in the
/// next call.
#[derive(Default)]
pub(super) struct Terminations {
    waiting: Mutex<Vec<Waiting>>,
    calling: tokio::sync::Mutex<()>,
}

struct Waiting {
    /// The region and the requesting leader's session ID. Terminations are batched into one EC2
    /// call only if both match.
    group: (String, u64),
    id: String,
    outcome: oneshot::Sender<Outcome>,
}

impl Terminations {
    pub(super) async fn terminate(
        &self,
        ec2: &Ec2,
        region: &str,
        id: &str,
        session: u64,
    ) -> Outcome {
        let (outcome, mut shared) = oneshot::channel();
        let group = (region.to_owned(), session);
        self.waiting().push(Waiting { group: group.clone(), id: id.to_owned(), outcome });
        {
            let _calling = self.calling.lock().await;
            if shared.is_empty() {
                self.send_batch(ec2, &group).await;
            }
        }
        match shared.try_recv() {
            Ok(outcome) => outcome,
            // One unknown or termination-protected instance fails the whole batch, so each instance
            // is then retried in a separate call.
            Err(_) => {
                drop(shared);
                Ok(outcome_of(&send(ec2, &group, &[id]).await?, id))
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<Waiting>> {
        self.waiting.lock()
    }

    async fn send_batch(&self, ec2: &Ec2, group: &(String, u64)) {
        let batch: Vec<Waiting> = {
            let mut waiting = self.waiting();
            // A termination whose caller has stopped waiting is not sent, because this replica may
            // have lost leadership.
            waiting.retain(|one| !one.outcome.is_closed());
            waiting.extract_if(.., |one| one.group == *group).take(BATCH).collect()
        };
        let ids: Vec<&str> = batch.iter().map(|one| one.id.as_str()).collect();
        if ids.is_empty() {
            return;
        }
        let answer = send(ec2, group, &ids).await;
        let may_be_one =
            matches!(answer, Err(ProviderError::Invalid(_) | ProviderError::Unauthorized(_)));
        if may_be_one && batch.len() > 1 {
            return;
        }
        for Waiting { id, outcome, .. } in batch {
            let result = answer.as_ref().map(|changed| outcome_of(changed, &id));
            let _ = outcome.send(result.map_err(Clone::clone));
        }
    }
}

async fn send(
    ec2: &Ec2,
    (region, session): &(String, u64),
    ids: &[&str],
) -> Result<Changed, ProviderError> {
    let named =
        (1..).zip(ids).map(|(number, id)| (format!("InstanceId.{number}"), (*id).to_owned()));
    let change = Purpose::Change { session: *session };
    ec2.call(region, "TerminateInstances", &named.collect(), change).await
}

fn outcome_of(changed: &Changed, id: &str) -> Termination {
    let own = changed.instances_set.items.iter().find(|one| one.instance_id == id);
    match own.map(|one| one.current_state.state()) {
        Some(MachineState::Terminated) => Termination::Gone,
        _ => Termination::Accepted,
    }
}
