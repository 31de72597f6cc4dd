use std::{future, path::Path, process, time::Duration};

use navarch_config::Yaml;
use tokio_util::sync::CancellationToken;

use super::{group::Group, plan::Plan, ports, view::event_line, write_configurations};
use crate::{failure::Failure, invocation::Invocation, output::message};

/// The smallest group that tolerates one replica failure.
const REPLICAS: u16 = 3;

/// Delay before restarting a replica that exited.
const RESTART_AFTER: Duration = Duration::from_secs(5);

/// Start of the search for free ports. Each candidate group uses a block of `PORT_STEP` ports.
const FIRST_PORT: u16 = 20_051;
const PORT_STEP: u16 = 200;
const PORT_STEPS: u16 = 60;

/// A temporary local group without a fleet or a fake cloud.
pub(crate) struct TemporaryGroup {
    group: Group,
    replicas: Vec<String>,
}

impl TemporaryGroup {
    /// Starts the group in `directory`, creating it if needed, and waits until every replica is
    /// ready. On failure, stops the processes that were started.
    pub(crate) async fn start(
        directory: &Path,
        stop: &CancellationToken,
        invocation: &Invocation,
    ) -> Result<Self, Failure> {
        let plan = free_plan(directory)?;
        plan.claim_directory()?;
        write_configurations(&plan, &Yaml::Null, Path::new(""))?;
        // The replicas are not tied to the `stop` token, so that their clients can shut down before
        // them.
        let mut group = Group::start(&plan, RESTART_AFTER, &CancellationToken::new(), invocation)?;
        let mut quiet = |line: String| {
            tracing::debug!(line, "group");
            Ok(())
        };
        let serving = tokio::select! {
            serving = group.until_serving(&invocation.clock, &mut quiet) => serving,
            () = stop.cancelled() => Err(Failure::refused("interrupted before the replica group became ready")),
        };
        if let Err(failure) = serving {
            group.stop_all(invocation).await;
            return Err(failure);
        }
        let replicas = plan.replicas.iter().map(|replica| replica.address()).collect();
        Ok(Self { group, replicas })
    }

    /// Returns the replicas' API addresses.
    pub(crate) fn replicas(&self) -> &[String] {
        &self.replicas
    }

    /// Prints process exits and restarts until the future is dropped.
    pub(crate) async fn watch(&mut self) -> ! {
        while let Some(event) = self.group.event().await {
            message(&event_line(&event));
        }
        future::pending().await
    }

    /// Stops all replicas.
    pub(crate) async fn stop(self, invocation: &Invocation) {
        self.group.stop_all(invocation).await;
    }
}

/// Finds a plan whose ports are free. The search starts at an offset derived from the process ID,
/// so that concurrent runs rarely collide.
fn free_plan(directory: &Path) -> Result<Plan, Failure> {
    let begin = u16::try_from(process::id() % u32::from(PORT_STEPS)).unwrap_or(0);
    let mut refused = None;
    for step in 0..PORT_STEPS {
        let port = FIRST_PORT + (begin + step) % PORT_STEPS * PORT_STEP;
        let plan = Plan { has_cloud: false, ..Plan::new(directory, REPLICAS, port)? };
        match ports::check_free(&plan.ports()) {
            Ok(()) => return Ok(plan),
            Err(failure) => refused = Some(failure),
        }
    }
    Err(refused.unwrap_or_else(|| Failure::refused("no free ports found")))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn temporary_raft_group_uses_free_ports_below_the_ephemeral_port_range() {
        let plan = free_plan(Path::new("/tmp/group")).unwrap();
        let ports: Vec<_> = plan.ports().into_iter().map(|(port, _)| port).collect();
        assert_eq!(ports.len(), 2 * usize::from(REPLICAS));
        let last = FIRST_PORT + PORT_STEPS * PORT_STEP;
        assert!(last < 32_768 && ports.iter().all(|port| (FIRST_PORT..last).contains(port)));
        let _taken = TcpListener::bind(("127.0.0.1", ports[0])).unwrap();
        let other = free_plan(Path::new("/tmp/group")).unwrap();
        assert_ne!(other.replicas[0].port, ports[0]);
    }
}
