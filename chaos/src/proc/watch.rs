use std::time::Duration;

use futures::future::join_all;
use navarch_client::{CallOptions, rpc::ListReplicas};
use navarch_proto::api;

use super::{Group, http};
use crate::{error::ChaosError, wait::until};

/// Timeout for a status request to one replica.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// One replica's view of its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// The cluster ID, or empty before the group has formed.
    pub cluster_id: String,
    /// The replica's ID, or 0 if it has none yet.
    pub id: u64,
    /// The replica's current Raft term.
    pub term: u64,
    /// The ID of the leader known to the replica, or 0 if there is none.
    pub leader_id: u64,
    /// The ID, name and voter flag of each known replica.
    pub replicas: Vec<(u64, String, bool)>,
}

impl GroupView {
    /// Returns whether the replica considers itself the leader.
    pub fn leads(&self) -> bool {
        self.leader_id != 0 && self.leader_id == self.id
    }
}

impl Group {
    /// Returns the local view of the group from replica `index`, without consulting the leader.
    ///
    /// # Errors
    ///
    /// Returns a message if the replica does not respond.
    pub async fn view(&self, index: usize) -> Result<GroupView, String> {
        let options = CallOptions { stale: true, ..CallOptions::within(STATUS_TIMEOUT) };
        let request = api::ListReplicasRequest {};
        let answer = self.members[index].probe.call::<ListReplicas>(request, &options).await;
        let response = answer.map_err(|error| error.to_string())?.message;
        let own = response.replicas.iter().find(|replica| replica.id == response.answered_by);
        Ok(GroupView {
            cluster_id: response.cluster_id,
            id: response.answered_by,
            term: own.map_or(0, |replica| replica.term),
            leader_id: response.leader_id,
            replicas: response
                .replicas
                .into_iter()
                .map(|replica| (replica.id, replica.name, replica.voter))
                .collect(),
        })
    }

    /// Returns the `/readyz` response of replica `index`.
    ///
    /// # Errors
    ///
    /// Returns a message if the replica does not respond.
    pub async fn readiness(&self, index: usize, limit: Duration) -> Result<http::Answer, String> {
        self.get(index, "/readyz", limit).await
    }

    /// Starts the stopped replica `index` and waits until it is ready.
    ///
    /// # Errors
    ///
    /// Fails if the replica cannot be started, exits, or is not ready within `limit`.
    pub async fn restart_and_wait(
        &mut self,
        index: usize,
        limit: Duration,
    ) -> Result<(), ChaosError> {
        self.start_replica(index)?;
        self.wait_ready(index, limit).await
    }

    /// Waits until replica `index` is ready to serve up-to-date reads.
    ///
    /// # Errors
    ///
    /// Fails if the replica exits or is not ready within `limit`.
    pub async fn wait_ready(&mut self, index: usize, limit: Duration) -> Result<(), ChaosError> {
        let deadline = self.host.clock.now() + limit;
        loop {
            self.members[index].process.check_running()?;
            let ready = self.readiness(index, STATUS_TIMEOUT).await;
            if matches!(&ready, Ok(answer) if answer.status == 200) {
                return Ok(());
            }
            if self.host.clock.now() >= deadline {
                let tail = self.members[index].process.log_tail();
                let what = format!("readiness of {}", self.name(index));
                let last =
                    format!("the readiness check returned {ready:?}; the end of its log:\n{tail}");
                return Err(ChaosError::Late { what, limit, last });
            }
            self.host.clock.sleep(Duration::from_millis(20)).await;
        }
    }

    /// Checks whether replica `index` has exited unexpectedly. If so, marks it as stopped and
    /// returns the error.
    pub fn check_exited(&mut self, index: usize) -> Option<ChaosError> {
        self.members[index].process.check_running().err()
    }

    /// Waits until every replica is ready to serve up-to-date reads.
    ///
    /// # Errors
    ///
    /// Fails if a replica exits or is not ready within `limit`.
    pub async fn wait_all_ready(&mut self, limit: Duration) -> Result<(), ChaosError> {
        for index in 0..self.len() {
            self.wait_ready(index, limit).await?;
        }
        Ok(())
    }

    /// Waits for a leader and returns its index. If several replicas claim leadership, the highest
    /// term wins.
    ///
    /// # Errors
    ///
    /// Fails if there is no leader within `limit`.
    pub async fn leader(&self, limit: Duration) -> Result<usize, ChaosError> {
        until(&self.host, "leader election", limit, || async {
            let running = (0..self.len()).filter(|&index| self.process_id(index).is_some());
            let views =
                join_all(running.map(|index| async move { (index, self.view(index).await) }));
            let views = views.await;
            let leaders = views
                .iter()
                .filter_map(|(index, view)| Some((*index, view.as_ref().ok()?)))
                .filter(|(_, view)| view.leads());
            let leader = leaders.max_by_key(|(_, view)| view.term);
            leader.map(|(index, _)| index).ok_or_else(|| format!("{views:?}"))
        })
        .await
    }
}
