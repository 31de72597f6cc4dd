use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::{
    measured_fault::MeasuredFault,
    navarch_subject::cut_off,
    subject::{Phases, Subject},
};
use crate::{
    error::ChaosError,
    etcd::EtcdGroup,
    host::Host,
    load::Stream,
    proc::links::{Effect, Rule, RuleId},
};

/// Number of etcd members, equal to Navarch's default group size.
const REPLICAS: usize = 3;

/// An etcd cluster as the system under test, measured only from the client side.
pub(super) struct EtcdSubject {
    group: EtcdGroup,
    /// The network rule that currently isolates a replica, if any.
    cut: Option<RuleId>,
    /// The temporary data directory, if none was given.
    _directory: Option<TempDir>,
}

impl EtcdSubject {
    /// Starts a three-member etcd cluster in `directory` or a temporary directory. If `linked` is
    /// set, peer traffic passes through proxies.
    pub(super) async fn start(
        host: &Host,
        program: &Path,
        directory: Option<PathBuf>,
        linked: bool,
    ) -> Result<Self, ChaosError> {
        let (path, temporary) = match directory {
            Some(given) => (given, None),
            None => {
                let made = tempfile::Builder::new().prefix("navarch-chaos-etcd-").tempdir();
                let made = made.map_err(ChaosError::system("create the etcd data directory"))?;
                (made.path().to_owned(), Some(made))
            }
        };
        let group = EtcdGroup::start(host, program, &path, REPLICAS, linked).await?;
        Ok(Self { group, cut: None, _directory: temporary })
    }
}

impl Subject for EtcdSubject {
    const SYSTEM: &'static str = "etcd";

    fn replicas(&self) -> usize {
        self.group.len()
    }

    fn name(&self, index: usize) -> String {
        self.group.name(index).to_owned()
    }

    fn stream(&self, clients: usize) -> Result<Stream, ChaosError> {
        self.group.stream(clients)
    }

    async fn leader(&self) -> Result<usize, ChaosError> {
        self.group.leader_index().await
    }

    fn skip_reason(&self, kind: MeasuredFault) -> Option<String> {
        match kind {
            MeasuredFault::RollingUpgrade => Some("only one build of etcd is available".to_owned()),
            MeasuredFault::Kill
            | MeasuredFault::Pause
            | MeasuredFault::Isolate
            | MeasuredFault::Transfer
            | MeasuredFault::RollingRestart => None,
        }
    }

    async fn kill(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.kill(index).await
    }

    fn pause(&mut self, index: usize, paused: bool) -> Result<(), ChaosError> {
        if paused { self.group.pause(index) } else { self.group.resume(index) }
    }

    fn isolate(&mut self, index: usize, cut: bool) -> Result<(), ChaosError> {
        let replicas = self.group.len();
        let links = self.group.links().ok_or_else(|| ChaosError::Tool {
            program: "the network proxies".to_owned(),
            problem: "this etcd cluster was started without proxies".to_owned(),
        })?;
        if let Some(rule) = self.cut.take() {
            links.remove(rule);
        }
        if cut {
            let rule = Rule { routes: cut_off(index, replicas), effect: Effect::Stall };
            self.cut = Some(links.add(rule).0);
        }
        Ok(())
    }

    async fn transfer(&mut self, leader: usize) -> Result<(), ChaosError> {
        self.group.transfer(leader).await
    }

    async fn terminate(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.terminate(index).await
    }

    fn start(&mut self, index: usize, _program: Option<&Path>) -> Result<(), ChaosError> {
        self.group.start_replica(index)
    }

    async fn ready(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.wait_ready(index).await
    }

    fn mark(&mut self) {}

    async fn phases(&self, _wall_ms: u64, _old: usize) -> Result<Phases, ChaosError> {
        Ok(Phases::default())
    }
}
