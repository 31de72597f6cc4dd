use std::time::Duration;

use navarch_cluster::{ReplicaId, ReplicaStatus};
use navarch_proto::api::{ListReplicasRequest, ListReplicasResponse, ReplicaInfo};
use tonic::Status;

use crate::call::{Answer, Api, Call};

/// Lists the group's replicas as seen by this replica. Only the leader knows their replication
/// progress.
pub(crate) async fn list_replicas(
    call: Call,
    _: ListReplicasRequest,
) -> Result<Answer<ListReplicasResponse>, Status> {
    call.require_member()?;
    let message = call.api.replica_list();
    if message.replicas.is_empty() && !message.cluster_id.is_empty() {
        return Err(Status::unavailable(
            "this replica is joining, and does not know its group yet",
        ));
    }
    Ok(Answer { message, index: call.api.store.view().index })
}

impl Api {
    /// Returns the replicas and their states as seen by this replica.
    pub(crate) fn replica_list(&self) -> ListReplicasResponse {
        let status = self.replica().status();
        let info = |one: &ReplicaStatus| ReplicaInfo {
            cannot_reach: self.replica().unreached_by(one.id).iter().map(|id| id.0).collect(),
            ..info(one, status.term, self.replica().round_trip(one.id))
        };
        let replicas: Vec<_> = status.replicas.iter().map(info).collect();
        let warning = timing_warning(&status.name, &replicas, self.replica().heartbeat_interval());
        ListReplicasResponse {
            replicas,
            clock_warnings: super::clocks::warnings(self, &status),
            timing_warning: warning.unwrap_or_default(),
            cluster_id: status.cluster_id.unwrap_or_default(),
            leader_id: status.leader.map_or(0, |id| id.0),
            answered_by: status.local.map_or(0, |id| id.0),
            state_mismatch: status.state_mismatch.unwrap_or_default(),
        }
    }
}

/// Returns a warning if the longest round trip between replicas exceeds half of the heartbeat
/// interval. Each Raft heartbeat waits for the response to the previous one, so such a round trip
/// leaves little margin for delays.
fn timing_warning(from: &str, replicas: &[ReplicaInfo], heartbeat: Duration) -> Option<String> {
    let farthest = replicas.iter().max_by_key(|replica| replica.round_trip_us)?;
    let (to, ms) = (&farthest.name, u128::from(farthest.round_trip_us?) / 1_000);
    let (current, advised) = (heartbeat.as_millis(), (2 * ms).next_multiple_of(200));
    (2 * ms > current).then(|| {
        format!(
            "a round trip from {from} to {to} takes {ms} ms, more than half of the heartbeat \
             interval of {current} ms, so a short delay may trigger a leader election; on every \
             replica, set cluster.timings to {{heartbeat: {advised}ms, election_min: {}ms, \
             election_max: {}ms}}",
            advised * 5 / 2,
            advised * 5
        )
    })
}

/// Converts a replica's status to its API message.
fn info(replica: &ReplicaStatus, term: u64, round_trip: Option<Duration>) -> ReplicaInfo {
    let vitals = replica.vitals.unwrap_or_default();
    ReplicaInfo {
        id: replica.id.0,
        name: replica.name.clone(),
        address: replica.address.clone(),
        role: replica.role.to_string(),
        voter: replica.voter,
        term,
        applied_index: replica.matched.unwrap_or(0),
        lag: replica.lag.unwrap_or(0),
        last_contact_ms: replica
            .last_contact
            .map(|ago| u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)),
        public_address: replica.public_address.clone(),
        version: replica.build.as_ref().map(|build| build.version.clone()).unwrap_or_default(),
        disk_free_bytes: vitals.disk_free_bytes,
        disk_size_bytes: vitals.disk_size_bytes,
        certificate_ends: vitals.certificate_ends,
        state: replica.state.as_str().to_owned(),
        problem: replica.problem.clone(),
        cannot_reach: Vec::new(),
        round_trip_us: round_trip.and_then(|took| took.as_micros().try_into().ok()),
    }
}

/// Returns the API message for the replica with `id`, if it is a member.
pub(super) fn replica(api: &Api, id: ReplicaId) -> Option<ReplicaInfo> {
    api.replica_list().replicas.into_iter().find(|replica| replica.id == id.0)
}
