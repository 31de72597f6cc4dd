use navarch_cluster::{ReplicaId, ReplicaStatus};
use navarch_proto::api::{ListReplicasRequest, ListReplicasResponse, ReplicaInfo};
use tonic::Status;

use crate::{
    call::{Answer, Api, Call},
    redundancy,
};

/// Lists the group's replicas as seen by this replica. Only the leader knows their replication
/// progress.
pub(crate) async fn list_replicas(
    call: Call,
    _: ListReplicasRequest,
) -> Result<Answer<ListReplicasResponse>, Status> {
    call.require_member()?;
    Ok(Answer { message: call.api.replica_list(), index: call.api.store.view().index })
}

impl Api {
    /// Returns the replicas and their states as seen by this replica.
    pub(crate) fn replica_list(&self) -> ListReplicasResponse {
        let status = self.replica().status();
        let mut group = ListReplicasResponse {
            replicas: status.replicas.iter().map(|replica| info(replica, status.term)).collect(),
            cluster_id: status.cluster_id.unwrap_or_default(),
            leader_id: status.leader.map_or(0, |id| id.0),
            answered_by: status.local.map_or(0, |id| id.0),
        };
        redundancy::set_states(&mut group, self.replica().contact_limit());
        group
    }
}

/// Converts a replica's status to its API message.
fn info(replica: &ReplicaStatus, term: u64) -> ReplicaInfo {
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
        state: String::new(),
    }
}

/// Returns the API message for the replica with `id`, if it is a member.
pub(super) fn replica(api: &Api, id: ReplicaId) -> Option<ReplicaInfo> {
    api.replica_list().replicas.into_iter().find(|replica| replica.id == id.0)
}
