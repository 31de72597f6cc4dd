use std::{path::PathBuf, time::Duration};

use navarch_host::SharedRng;

use crate::{
    error::ChaosError,
    host::Host,
    proc::{Group, links::LinkEndpoint},
    shim::{Counter, FaultControls, FaultSwitch},
};

/// How long a fault that targets the leader waits for one to be elected. A partitioned group may
/// have no leader.
const LEADER_LIMIT: Duration = Duration::from_secs(10);

/// The cluster that faults are injected into.
pub struct TestCluster {
    /// The clock, task spawner and network.
    pub host: Host,
    /// The replica processes.
    pub group: Group,
    /// The random number generator that faults use.
    pub rng: SharedRng,
    /// The other build of a mixed-version group.
    pub other_program: Option<PathBuf>,
    /// The binary that the group started with.
    pub program: PathBuf,
    /// The directory whose files determine at which controller steps a replica crashes, or `None`
    /// if crash injection is disabled.
    pub crash_points: Option<PathBuf>,
    /// Whether a fake cloud with pools is running.
    pub has_cloud: bool,
    /// Violations that were detected while injecting or healing a fault, before the final checks.
    pub violations: Vec<String>,
    /// The reason why the preloaded fault injection library (the shim) is unavailable, or empty if
    /// it is available.
    pub no_shim: String,
}

impl TestCluster {
    /// Returns the index of the leader.
    ///
    /// # Errors
    ///
    /// Fails if no leader is elected in time.
    pub async fn leader(&self) -> Result<usize, ChaosError> {
        self.group.leader(LEADER_LIMIT).await
    }

    /// Returns the index of the leader and the shuffled indices of the other replicas.
    ///
    /// # Errors
    ///
    /// Fails if no leader is elected in time.
    pub async fn leader_and_others(&self) -> Result<(usize, Vec<usize>), ChaosError> {
        let leader = self.leader().await?;
        let mut others: Vec<_> = self.indices().filter(|&index| index != leader).collect();
        for last in (1..others.len()).rev() {
            others.swap(last, self.rng.below(last + 1));
        }
        Ok((leader, others))
    }

    /// Returns the indices of all replicas.
    pub fn indices(&self) -> impl Iterator<Item = usize> + use<> {
        0..self.group.len()
    }

    /// Filters `indices` to the replicas that are running.
    pub fn running(&self, indices: &[usize]) -> Vec<usize> {
        let runs = |index: &&usize| self.group.process_id(**index).is_some();
        indices.iter().filter(runs).copied().collect()
    }

    /// Returns the names of the replicas at `indices`.
    pub fn names(&self, indices: &[usize]) -> Vec<String> {
        indices.iter().map(|&index| self.group.name(index).to_owned()).collect()
    }

    /// Converts replica indices to network endpoints.
    pub fn endpoints(indices: &[usize]) -> Vec<LinkEndpoint> {
        indices.iter().map(|&index| LinkEndpoint::Replica(index)).collect()
    }

    /// Starts the replicas in `indices` that have exited or were killed.
    ///
    /// # Errors
    ///
    /// Fails if a replica cannot be started.
    pub fn revive(&mut self, indices: &[usize]) -> Result<(), ChaosError> {
        for &index in indices {
            self.group.check_exited(index);
            if self.group.process_id(index).is_none() {
                self.group.start_replica(index)?;
            }
        }
        Ok(())
    }

    /// Returns the disk and clock fault controls of replica `index`, or the reason why they are
    /// unavailable.
    pub fn controls(&self, index: usize) -> Result<&FaultControls, String> {
        self.group.controls(index).ok_or_else(|| self.no_shim.clone())
    }

    /// Changes the disk and clock fault settings of replica `index`.
    ///
    /// # Errors
    ///
    /// Fails if the control file cannot be written.
    pub fn set_switches(
        &self,
        index: usize,
        switches: &[(FaultSwitch, i64)],
    ) -> Result<(), ChaosError> {
        let Some(controls) = self.group.controls(index) else { return Ok(()) };
        let result = switches.iter().try_for_each(|&(switch, value)| controls.set(switch, value));
        result.map_err(ChaosError::system(format!(
            "set fault switches of {}",
            self.group.name(index)
        )))
    }

    /// Reads a counter from the fault injection library in replica `index`.
    ///
    /// # Errors
    ///
    /// Fails if the counter cannot be read.
    pub fn count(&self, index: usize, counter: Counter) -> Result<u64, ChaosError> {
        let Some(controls) = self.group.controls(index) else { return Ok(0) };
        let what = format!("read counters of {}", self.group.name(index));
        controls.count(counter).map_err(ChaosError::system(what))
    }
}
