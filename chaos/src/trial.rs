//! The trial of the two invariants about a replica that half works. They cannot be checked from a
//! history, because one of them is checked by stopping a replica.
//!
//! | invariant | claim |
//! |---|---|
//! | `majority-serves` | a healthy, connected majority accepts writes within a bound |
//! | `redundancy-is-true` | a group that reports that a replica may fail survives that failure |

use std::{future::ready, sync::Arc, time::Duration};

use navarch_api::redundancy::{Outlook, Redundancy};
use navarch_client::{CallOptions, Client, rpc::ListReplicas};
use navarch_proto::api::{ListReplicasRequest, ListReplicasResponse};

use crate::{
    checkers::Findings, error::ChaosError, host::Host, load::History, record::InvariantRecord,
    wait::until,
};

/// How long the group has to detect a partial fault, and to replace a leader that has one.
const DETECTION_LIMIT: Duration = Duration::from_secs(10);
/// How long a group with a healthy majority may then take for its writes. It includes an election on
/// slow disks, and the clients' timeouts at a replica that has failed.
pub(crate) const WRITE_LIMIT: Duration = Duration::from_secs(15);
/// Timeout for all replicas to be live after a fault.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// Checks a group that is under load, one fault at a time.
pub(crate) struct Trial {
    host: Host,
    client: Client,
    history: Arc<History>,
    writers: u64,
    serves: Findings,
    is_true: Findings,
}

impl Trial {
    /// Creates a trial that observes the `history` of `writers` clients.
    pub(crate) fn new(host: &Host, client: Client, history: Arc<History>, writers: usize) -> Self {
        let (serves, is_true) = Default::default();
        Self { host: host.clone(), client, history, writers: writers as u64, serves, is_true }
    }

    /// Checks that all replicas become live after the end of `fault`.
    pub(crate) async fn expect_recovery(&mut self, fault: &str) {
        let recovered = until(&self.host, "recovery of all replicas", RECOVERY_LIMIT, || async {
            let group = self.list().await?;
            let redundancy = Redundancy::of(&group);
            redundancy.is_complete().then_some(()).ok_or(redundancy.to_string())
        });
        if let Err(error) = recovered.await {
            self.is_true.violated(format!("after the end of {fault}: {error}"));
        }
    }

    /// Checks both invariants during `fault`, which has just begun. `crash` stops a replica that
    /// does not have the fault, preferably the leader.
    pub(crate) async fn check(
        &mut self,
        fault: &str,
        crash: impl Future<Output = Result<(), ChaosError>>,
    ) -> Result<(), ChaosError> {
        self.host.clock.sleep(DETECTION_LIMIT).await;
        let serves = self.accepts_writes().await;
        self.serves.checked(1);
        self.serves.expect(serves, || format!("no writes after {fault}"));

        let listed =
            until(&self.host, "the leader's list of replicas", WRITE_LIMIT, || self.list()).await;
        self.is_true.checked(1);
        match listed.as_ref().map(|group| Redundancy::of(group).outlook()) {
            Ok(Outlook::Tolerates(1..)) => {
                crash.await?;
                let survives = self.accepts_writes().await;
                self.is_true.expect(survives, || {
                    format!("one replica may fail after {fault}, but a crash stopped the writes")
                });
            }
            Ok(Outlook::Tolerates(0)) => {}
            other => self.is_true.violated(format!(
                "a majority is healthy after {fault}, but the group reports {other:?}"
            )),
        }
        Ok(())
    }

    pub(crate) fn records(&self) -> [InvariantRecord; 2] {
        [self.serves.record("majority-serves"), self.is_true.record("redundancy-is-true")]
    }

    /// Waits for more writes than can be in flight, so that one was sent after the wait began.
    async fn accepts_writes(&self) -> bool {
        let earlier = self.history.counts().writes + self.writers;
        let written = until(&self.host, "writes", WRITE_LIMIT, || {
            ready((self.history.counts().writes > earlier).then_some(()).ok_or(String::new()))
        });
        written.await.is_ok()
    }

    /// Returns the leader's view of the replicas.
    async fn list(&self) -> Result<ListReplicasResponse, String> {
        let options = CallOptions::within(WRITE_LIMIT);
        let answer = self.client.call::<ListReplicas>(ListReplicasRequest {}, &options).await;
        let group = answer.map_err(|error| error.to_string())?.message;
        let is_from_leader = group.leader_id == group.answered_by;
        is_from_leader.then_some(group).ok_or_else(|| "a follower answered".to_owned())
    }
}
