//! Faults that come from a replica's host, and that it must survive or answer with an exit.

use std::{fs, time::Duration};

use async_trait::async_trait;
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, prlimit};
use tokio::net::TcpStream;

use super::{EffectCheck, Fault, InjectOutcome, KillTarget, TestCluster};
use crate::error::ChaosError;

/// How long a replica has to react.
const REACTION: Duration = Duration::from_secs(4);
/// The replica's limit of open files during a flood, and the number of idle connections.
const OPEN_FILES: u64 = 256;
const FLOOD: usize = 600;

/// What happens to the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Incident {
    /// It gets SIGHUP, and must keep running.
    Hangup,
    /// A background task panics, and the replica must exit.
    TaskPanic,
    /// Its peer port gets more idle connections than it has file descriptors. It must keep running.
    PeerFlood,
}

pub(super) struct HostFault {
    incident: Incident,
    target: KillTarget,
    victims: Vec<usize>,
    connections: Vec<TcpStream>,
}

impl HostFault {
    pub(super) fn new(incident: Incident, target: KillTarget) -> Self {
        Self { incident, target, victims: Vec::new(), connections: Vec::new() }
    }

    async fn flood(&mut self, cluster: &TestCluster, victim: usize) -> Result<(), ChaosError> {
        navarch_host::raise_open_files().map_err(ChaosError::system("raise the limit of files"))?;
        set_open_files(cluster, victim, Some(OPEN_FILES))?;
        for _ in 0..FLOOD {
            // A replica that has exited refuses the connection.
            let address = cluster.group.peer_listen_address(victim);
            self.connections.extend(TcpStream::connect(address).await);
        }
        // An operator's call makes the replica accept a connection, and its log opens a file.
        if let Err(problem) = cluster.group.readiness(victim, REACTION).await {
            let program = cluster.group.name(victim).to_owned();
            return Err(ChaosError::Tool { program, problem });
        }
        Ok(())
    }
}

fn set_open_files(
    cluster: &TestCluster,
    index: usize,
    limit: Option<u64>,
) -> Result<(), ChaosError> {
    let id = cluster.group.process_id(index).and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let Some(id) = id else { return Ok(()) };
    let limit = Rlimit { current: limit, maximum: getrlimit(Resource::Nofile).maximum };
    let set = prlimit(Some(id), Resource::Nofile, limit);
    set.map(drop).map_err(|error| ChaosError::system("limit a replica's open files")(error.into()))
}

#[async_trait(?Send)]
impl Fault for HostFault {
    fn name(&self) -> String {
        let incident = match self.incident {
            Incident::Hangup => "hangup",
            Incident::TaskPanic => "task-panic",
            Incident::PeerFlood => "peer-flood",
        };
        format!("{incident}-{}", self.target.word())
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        self.victims = self.target.of(cluster).await?;
        for victim in self.victims.clone() {
            let name = cluster.group.name(victim).to_owned();
            match (self.incident, &cluster.crash_points) {
                (Incident::Hangup, _) => cluster.group.process(victim).signal(Signal::HUP)?,
                (Incident::PeerFlood, _) => {
                    if let Err(error) = self.flood(cluster, victim).await {
                        cluster.violations.push(format!("during {}: {error}", self.name()));
                    }
                }
                (Incident::TaskPanic, None) => {
                    return Ok(InjectOutcome::Skipped("crash points are disabled".to_owned()));
                }
                (Incident::TaskPanic, Some(folder)) => {
                    let armed = folder.join(format!("{name}.panics"));
                    fs::write(&armed, "").map_err(ChaosError::system("enable a crash point"))?;
                    cluster.host.clock.sleep(REACTION).await;
                    if fs::remove_file(armed).is_ok() {
                        return Ok(InjectOutcome::Skipped(
                            "this build has no such point".to_owned(),
                        ));
                    }
                }
            }
            cluster.host.clock.sleep(REACTION).await;
            match (cluster.group.check_exited(victim), self.incident == Incident::TaskPanic) {
                (None, true) => cluster.violations.push(format!("{name} ran on without a task")),
                (Some(end), false) => {
                    cluster.violations.push(format!("after {}, {end}", self.name()))
                }
                (None, false) | (Some(_), true) => {}
            }
            // A service manager would do that.
            cluster.revive(&[victim])?;
        }
        Ok(InjectOutcome::Injected(cluster.names(&self.victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        self.connections.clear();
        for &victim in self.victims.iter().filter(|_| self.incident == Incident::PeerFlood) {
            set_open_files(cluster, victim, getrlimit(Resource::Nofile).maximum)?;
        }
        Ok(EffectCheck::when(!self.victims.is_empty(), "any running replica"))
    }
}
