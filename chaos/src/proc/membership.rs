use std::time::Duration;

use navarch_client::{
    CallOptions,
    rpc::{AddReplica, RemoveReplica},
};
use navarch_proto::api;

use super::Group;
use crate::{error::ChaosError, wait::until};

/// Timeout for each attempt at a membership change.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

impl Group {
    /// Adds the running replica `index` to the group as a voter, and waits until it is ready.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not added and ready within `limit`.
    pub async fn add_voter(&mut self, index: usize, limit: Duration) -> Result<(), ChaosError> {
        let client = self.client()?;
        let request = api::AddReplicaRequest {
            name: self.name(index).to_owned(),
            address: self.peer_address(index).to_owned(),
            voter: true,
        };
        until(
            &self.host,
            &format!("addition of {} to the group", self.name(index)),
            limit,
            || async {
                // An earlier attempt to add the replica may have succeeded even though its response
                // was lost.
                if self.voters().await?.iter().any(|(_, name)| *name == request.name) {
                    return Ok(());
                }
                let options = CallOptions::within(ATTEMPT_TIMEOUT);
                let answer = client.call::<AddReplica>(request.clone(), &options).await;
                answer.map(drop).map_err(|error| error.to_string())
            },
        )
        .await?;
        self.wait_ready(index, limit).await
    }

    /// Removes replica `index` from the group, whether or not it is running.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not removed within `limit`.
    pub async fn remove_member(&mut self, index: usize, limit: Duration) -> Result<(), ChaosError> {
        let client = self.client()?;
        let name = self.name(index).to_owned();
        until(&self.host, &format!("removal of {name} from the group"), limit, || async {
            let known = self.replicas().await?;
            let Some((id, ..)) = known.into_iter().find(|(_, known, _)| *known == name) else {
                return Ok(());
            };
            let request = api::RemoveReplicaRequest { id };
            let answer =
                client.call::<RemoveReplica>(request, &CallOptions::within(ATTEMPT_TIMEOUT)).await;
            Err(answer
                .map_or_else(|error| error.to_string(), |_| "removal was accepted".to_owned()))
        })
        .await
    }

    /// Returns the ID and name of each voter, according to the leader.
    async fn voters(&self) -> Result<Vec<(u64, String)>, String> {
        let known = self.replicas().await?.into_iter();
        Ok(known.filter(|(.., voter)| *voter).map(|(id, name, _)| (id, name)).collect())
    }

    async fn replicas(&self) -> Result<Vec<(u64, String, bool)>, String> {
        let leader = self.leader(ATTEMPT_TIMEOUT).await.map_err(|error| error.to_string())?;
        Ok(self.view(leader).await?.replicas)
    }
}
