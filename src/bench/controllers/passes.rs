use std::time::Duration;

use futures::FutureExt as _;
use navarch_host::Clock;
use rustix::time::{ClockId, clock_gettime};

use super::{costs::Costs, fleet::BenchFleet};
use crate::error::Error;

/// Simulated time between two runs of a controller. It exceeds every controller's period and the
/// node timeout, so that each run does its full work.
const PASS_INTERVAL: Duration = Duration::from_secs(121);

impl BenchFleet {
    /// Runs each controller `passes` times and measures each run. Every node sends a heartbeat
    /// before each run.
    pub async fn passes(&mut self, passes: usize, clock: &Clock) -> Result<Costs, Error> {
        let mut costs = Costs::default();
        for _ in 0..passes {
            self.time.advance(PASS_INTERVAL).await;
            self.send_heartbeats();
            self.cloud.prepare();
            let fleet = self.leader.view().fleet;
            for controller in &mut self.controllers {
                let name = controller.name();
                let leader = self.leader.of(name);
                let (wall, processor) = (clock.now(), processor_time());
                let report = controller.reconcile(&leader).now_or_never();
                // Computing when the controller should run next counts toward its measured time.
                let _ = controller.period(&fleet, leader.now_ms());
                let processor = processor_time().saturating_sub(processor);
                costs.add(name, clock.now().since(wall), processor);
                let report = report.ok_or_else(|| {
                    Error::failed(format!(
                        "controller {name} did not complete its reconciliation pass synchronously"
                    ))
                })?;
                if report.failed > 0 {
                    return Err(Error::failed(format!("{name}: {}", report.last_error)));
                }
            }
        }
        Ok(costs)
    }
}

/// Returns this thread's CPU time, which other processes on the machine do not affect.
pub(crate) fn processor_time() -> Duration {
    let spent = clock_gettime(ClockId::ThreadCPUTime);
    let seconds = u64::try_from(spent.tv_sec).unwrap_or(0);
    Duration::from_secs(seconds) + Duration::from_nanos(u64::try_from(spent.tv_nsec).unwrap_or(0))
}
