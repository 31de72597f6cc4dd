use std::{path::Path, time::Duration};

use super::measured_fault::MeasuredFault;
use crate::{error::ChaosError, load::Stream};

/// A replicated system under test: Navarch or etcd.
pub(super) trait Subject {
    /// The system's name in result files: `navarch` or `etcd`.
    const SYSTEM: &'static str;

    /// Returns the number of replicas.
    fn replicas(&self) -> usize;

    /// Returns the name of replica `index`.
    fn name(&self, index: usize) -> String;

    /// Starts `clients` closed-loop writers.
    fn stream(&self, clients: usize) -> Result<Stream, ChaosError>;

    /// Returns the index of the leader.
    async fn leader(&self) -> Result<usize, ChaosError>;

    /// Returns the reason why this system cannot be tested with the fault, if any.
    fn skip_reason(&self, kind: MeasuredFault) -> Option<String>;

    /// Kills a replica with SIGKILL.
    async fn kill(&mut self, index: usize) -> Result<(), ChaosError>;

    /// Pauses or resumes a replica.
    fn pause(&mut self, index: usize, paused: bool) -> Result<(), ChaosError>;

    /// Partitions a replica from all others, or heals the partition.
    fn isolate(&mut self, index: usize, cut: bool) -> Result<(), ChaosError>;

    /// Makes the leader transfer leadership to another replica.
    async fn transfer(&mut self, leader: usize) -> Result<(), ChaosError>;

    /// Stops a replica with SIGTERM and waits for it to exit.
    async fn terminate(&mut self, index: usize) -> Result<(), ChaosError>;

    /// Starts a stopped replica, switching to the binary `program` if given.
    fn start(&mut self, index: usize, program: Option<&Path>) -> Result<(), ChaosError>;

    /// Waits until a replica is ready.
    async fn ready(&mut self, index: usize) -> Result<(), ChaosError>;

    /// Records the current end of the replicas' log files, so that `phases` searches only later
    /// lines.
    fn mark(&mut self);

    /// Returns the failover timings after a fault at `wall_ms` that deposed the leader `old`, using
    /// the logs since the last `mark`.
    async fn phases(&self, wall_ms: u64, old: usize) -> Result<Phases, ChaosError>;
}

/// The durations of the failover phases that can be observed externally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Phases {
    /// The time from the fault until a replica started an election.
    pub(super) detect: Option<Duration>,
    /// The time from the start of the election until a new leader was elected.
    pub(super) elect: Option<Duration>,
    /// The time from the fault until a controller on the new leader completed its first
    /// reconciliation.
    pub(super) first_act: Option<Duration>,
}
