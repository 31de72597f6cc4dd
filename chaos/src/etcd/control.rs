use std::time::Duration;

use http::uri::PathAndQuery;
use tonic::{Request, client::Grpc};
use tonic_prost::ProstCodec;

use super::{
    EtcdGroup,
    group::connect,
    hedging::anywhere,
    messages::{MoveLeaderRequest, MoveLeaderResponse},
};
use crate::{error::ChaosError, load::Stream, proc::links::LinkEndpoint, wait::until};

const MOVE_LEADER: &str = "/etcdserverpb.Maintenance/MoveLeader";

/// Timeout for a replica to become ready, or to exit after SIGTERM.
const LIMIT: Duration = Duration::from_secs(60);

impl EtcdGroup {
    /// Returns the number of replicas, including stopped ones.
    pub fn len(&self) -> usize {
        self.processes.len()
    }

    /// Returns whether the cluster has no replicas.
    pub fn is_empty(&self) -> bool {
        self.processes.is_empty()
    }

    /// Returns the name of replica `index`.
    pub fn name(&self, index: usize) -> &str {
        self.processes[index].name()
    }

    /// Returns the index of the leader.
    ///
    /// # Errors
    ///
    /// Fails if no leader is elected within a minute.
    pub async fn leader_index(&self) -> Result<usize, ChaosError> {
        self.leading().await.map(|(index, _)| index)
    }

    /// Starts `clients` writers, each of which hedges its puts across all replicas.
    ///
    /// # Errors
    ///
    /// Fails if a replica address is invalid.
    pub fn stream(&self, clients: usize) -> Result<Stream, ChaosError> {
        Ok(Stream::of(&self.host, clients, anywhere(&self.host, &self.addresses)?))
    }

    /// Kills replica `index` with SIGKILL.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not running.
    pub async fn kill(&mut self, index: usize) -> Result<(), ChaosError> {
        self.processes[index].kill().await
    }

    /// Stops replica `index` with SIGTERM. A leader transfers leadership before it exits.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not running or does not exit in time.
    pub async fn terminate(&mut self, index: usize) -> Result<(), ChaosError> {
        let host = self.host.clone();
        self.processes[index].terminate(&host, LIMIT).await.map(drop)
    }

    /// Pauses replica `index` until [`EtcdGroup::resume`] is called.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not running.
    pub fn pause(&self, index: usize) -> Result<(), ChaosError> {
        self.processes[index].pause()
    }

    /// Resumes the paused replica `index`.
    ///
    /// # Errors
    ///
    /// Fails if the replica is not running.
    pub fn resume(&self, index: usize) -> Result<(), ChaosError> {
        self.processes[index].resume()
    }

    /// Transfers leadership from replica `leader` to the next replica by index.
    ///
    /// # Errors
    ///
    /// Fails if etcd rejects the transfer.
    pub async fn transfer(&self, leader: usize) -> Result<(), ChaosError> {
        let failed = |problem| ChaosError::Tool { program: "etcd".to_owned(), problem };
        let to = self.status((leader + 1) % self.len()).await.map_err(failed)?;
        let target_id = to.header.map_or(0, |header| header.member_id);
        let mut grpc = Grpc::new(connect(&self.addresses[leader]).await.map_err(failed)?);
        let ready = grpc.ready().await;
        ready.map_err(|error| failed(error.to_string()))?;
        let codec = ProstCodec::<MoveLeaderRequest, MoveLeaderResponse>::default();
        let path = PathAndQuery::from_static(MOVE_LEADER);
        let answer = grpc.unary(Request::new(MoveLeaderRequest { target_id }), path, codec).await;
        answer.map(drop).map_err(|status| failed(status.to_string()))
    }

    /// Starts the stopped replica `index`.
    ///
    /// # Errors
    ///
    /// Fails if the replica is already running or cannot be started.
    pub fn start_replica(&mut self, index: usize) -> Result<(), ChaosError> {
        self.processes[index].start()?;
        if let (Some(links), Some(id)) = (&self.links, self.processes[index].id()) {
            links.enter(id, LinkEndpoint::Replica(index));
        }
        Ok(())
    }

    /// Waits until replica `index` reports a leader.
    ///
    /// # Errors
    ///
    /// Fails if the replica has exited or is not ready within a minute.
    pub async fn wait_ready(&mut self, index: usize) -> Result<(), ChaosError> {
        self.processes[index].check_running()?;
        until(&self.host, "etcd replica startup", LIMIT, || async {
            let status = self.status(index).await?;
            if status.leader == 0 {
                Err("the replica reports no leader".to_owned())
            } else {
                Ok(())
            }
        })
        .await
    }
}
