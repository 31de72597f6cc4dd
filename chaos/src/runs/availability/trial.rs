use std::{ops::Range, path::Path, time::Duration};

use navarch_host::Instant;

use super::{
    measured_fault::{Load, MeasuredFault},
    subject::{Phases, Subject},
    tally::{Sample, Tally},
};
use crate::{
    error::ChaosError,
    host::Host,
    load::{Acknowledged, Curve, Stream},
    record::{FaultRecord, Injection},
    report::millis_of,
};

/// Steady-state period before each fault, in which clients rediscover the leader and the baseline
/// is measured.
const STEADY_STATE: Duration = Duration::from_millis(700);

/// How long writes are still measured after a graceful leadership transfer, or after a fault on an
/// idle group.
const MEASURE_AFTER_FAULT: Duration = Duration::from_millis(500);

/// How long acknowledgments are collected after an unplanned failover under load, so that
/// throughput can recover.
const RECOVERY: Duration = Duration::from_millis(1_500);

/// Minimum duration of a leader pause, more than twice its lease.
const PAUSED: Duration = Duration::from_millis(1_500);

/// The parameters shared by all trials of one fault.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan<'a> {
    pub(super) kind: MeasuredFault,
    pub(super) load: Load,
    /// The number of writing clients when measuring under load.
    pub(super) many: usize,
    /// The binary with which to restart stopped replicas, or `None` to keep the current one.
    pub(super) program: Option<&'a Path>,
    /// The start time of the run.
    pub(super) started: Instant,
}

/// One system under test, with its accumulated measurements.
pub(super) struct Arm<S> {
    host: Host,
    pub(super) subject: S,
    pub(super) tally: Tally,
    pub(super) curve: Curve,
    /// The time up to which client results have been added to the throughput curve.
    recorded_until: Instant,
}

/// A fault that has been injected but not yet healed.
struct ActiveFault {
    victim: usize,
    /// Whether the affected replica was the leader.
    led: bool,
    at: Instant,
    wall_ms: u64,
    /// The time from the fault until a new write was acknowledged. `None` for a graceful leadership
    /// transfer, whose downtime is the longest gap between acknowledged writes.
    first_write: Option<Duration>,
}

impl<S: Subject> Arm<S> {
    /// Prepares to measure `subject`, starting with empty results.
    pub(super) fn new(host: &Host, subject: S, started: Instant) -> Self {
        let (host, tally, curve) = (host.clone(), Tally::default(), Curve::new(started));
        Self { host, subject, tally, curve, recorded_until: started }
    }

    /// Injects, measures and heals the fault once for each number in `turns`, while clients write.
    pub(super) async fn run_trials(
        &mut self,
        plan: Plan<'_>,
        turns: Range<usize>,
    ) -> Result<(), ChaosError> {
        let stream = self.subject.stream(plan.load.clients(plan.kind, plan.many))?;
        // Navarch and etcd are measured in turn, and the time spent measuring the other system must
        // not count as downtime.
        self.recorded_until = self.host.clock.now();
        for turn in turns {
            self.run_trial(plan, &stream, turn).await?;
        }
        let rest = stream.stop().await;
        self.add_results(plan, &rest);
        Ok(())
    }

    async fn run_trial(
        &mut self,
        plan: Plan<'_>,
        stream: &Stream,
        turn: usize,
    ) -> Result<(), ChaosError> {
        self.host.clock.sleep(STEADY_STATE).await;
        let leader = self.subject.leader().await?;
        let victim = if plan.kind.is_rolling() { turn % self.subject.replicas() } else { leader };
        let mut results = stream.take();
        self.add_results(plan, &results);
        self.subject.mark();
        let mut active = ActiveFault {
            victim,
            led: victim == leader,
            at: self.host.clock.now(),
            wall_ms: self.host.clock.wall_ms(),
            first_write: None,
        };
        let injected = self.inject(plan.kind, stream, &mut active).await?;
        let aftermath = match (plan.load, plan.kind.is_graceful()) {
            (Load::Loaded, false) => RECOVERY,
            _ => MEASURE_AFTER_FAULT,
        };
        self.host.clock.sleep(aftermath).await;
        let after = stream.take();
        self.add_results(plan, &after);
        results.extend(after);
        let phases = self.phases(&active, injected).await?;
        let healed = self.heal(plan, &active).await?;
        self.record_fault(plan, &active, injected, healed);
        let gap = active.first_write.or_else(|| gap_since(&results, active.at));
        if let (Injection::Injected, Some(first_write)) = (injected, gap) {
            let seen = plan.load == Load::Loaded && !plan.kind.is_graceful();
            let dip = if seen { self.curve.dip(active.at) } else { None };
            self.tally.samples.push(Sample { phases, first_write, dip });
        }
        Ok(())
    }

    /// Injects the fault. If it kills, pauses or isolates the leader, also waits for the first
    /// successful write.
    async fn inject(
        &mut self,
        kind: MeasuredFault,
        stream: &Stream,
        active: &mut ActiveFault,
    ) -> Result<Injection, ChaosError> {
        let victim = active.victim;
        match kind {
            MeasuredFault::Kill => {
                let (killing, probe) = futures::join!(self.subject.kill(victim), stream.probe());
                killing?;
                probe?;
            }
            MeasuredFault::Pause => {
                self.subject.pause(victim, true)?;
                stream.probe().await?;
            }
            MeasuredFault::Isolate => {
                self.subject.isolate(victim, true)?;
                stream.probe().await?;
            }
            MeasuredFault::Transfer => {
                self.subject.transfer(victim).await?;
                let moved = self.subject.leader().await? != victim;
                return Ok(if moved { Injection::Injected } else { Injection::Indeterminate });
            }
            MeasuredFault::RollingRestart | MeasuredFault::RollingUpgrade => {
                self.subject.terminate(victim).await?;
                return Ok(Injection::Injected);
            }
        }
        active.first_write = Some(self.host.clock.now().since(active.at));
        // The extra write that measures downtime is included in the count of acknowledged calls.
        self.tally.acknowledged += 1;
        Ok(Injection::Injected)
    }

    async fn phases(
        &self,
        active: &ActiveFault,
        injected: Injection,
    ) -> Result<Phases, ChaosError> {
        if active.led && injected == Injection::Injected {
            self.subject.phases(active.wall_ms, active.victim).await
        } else {
            Ok(Phases::default())
        }
    }

    /// Heals the fault and waits until the affected replica is ready. Returns the time at which the
    /// fault was healed.
    async fn heal(
        &mut self,
        plan: Plan<'_>,
        active: &ActiveFault,
    ) -> Result<Option<Instant>, ChaosError> {
        match plan.kind {
            MeasuredFault::Kill | MeasuredFault::RollingRestart | MeasuredFault::RollingUpgrade => {
                self.subject.start(active.victim, plan.program)?;
            }
            MeasuredFault::Pause => {
                self.host.clock.sleep_until(active.at + PAUSED).await;
                self.subject.pause(active.victim, false)?;
            }
            MeasuredFault::Isolate => self.subject.isolate(active.victim, false)?,
            MeasuredFault::Transfer => return Ok(None),
        }
        let healed = self.host.clock.now();
        self.subject.ready(active.victim).await?;
        Ok(Some(healed))
    }

    fn record_fault(
        &mut self,
        plan: Plan<'_>,
        active: &ActiveFault,
        injection: Injection,
        healed: Option<Instant>,
    ) {
        let since = |at: Instant| millis_of(at.since(plan.started));
        let why = match injection {
            Injection::Indeterminate => "leadership did not move to another replica".to_owned(),
            Injection::Injected | Injection::Skipped => String::new(),
        };
        self.tally.faults.push(FaultRecord {
            fault: plan.kind.fault().to_owned(),
            targets: vec![format!("{} {}", S::SYSTEM, self.subject.name(active.victim))],
            from_ms: since(active.at),
            until_ms: healed.map(since),
            injection,
            why,
        });
    }

    fn add_results(&mut self, plan: Plan<'_>, results: &Acknowledged) {
        self.tally.add_results(results);
        let now = self.host.clock.now();
        if plan.load == Load::Loaded {
            self.curve.add(results, (self.recorded_until, now));
        }
        self.recorded_until = now;
    }
}

/// Returns the longest gap between acknowledgments that ends after `fault`, or `None` if there is
/// none.
fn gap_since(results: &Acknowledged, fault: Instant) -> Option<Duration> {
    let pairs = results.writes.windows(2).filter(|pair| pair[1].at >= fault);
    pairs.map(|pair| pair[1].at.since(pair[0].at)).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Written;

    #[tokio::test]
    async fn downtime_includes_a_pause_in_writes_that_began_before_the_fault_was_injected() {
        let start = Host::system().clock.now();
        let took = Duration::from_millis(1);
        let writes = [0, 300, 310, 350, 352];
        let writes = writes.map(|ms| Written { at: start + Duration::from_millis(ms), took });
        let results = Acknowledged { writes: writes.into(), failures: Vec::new() };
        let after = |ms| gap_since(&results, start + Duration::from_millis(ms));
        assert_eq!(after(320), Some(Duration::from_millis(40)));
        assert_eq!(after(200), Some(Duration::from_millis(300)));
        assert_eq!(after(400), None);
    }
}
