use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, kill::KillTarget};
use crate::{
    error::ChaosError,
    shim::{Counter, FaultSwitch},
};

/// Shifts the leader's wall clock until the fault is healed, optionally toggling the shift
/// periodically.
pub(super) struct ClockJump {
    name: &'static str,
    offset_ms: i64,
    strobe_ms: i64,
    affected: Option<(usize, u64)>,
}

impl ClockJump {
    /// Creates a fault that shifts the wall clock by `offset_ms`. The shift is switched on and off
    /// every `strobe_ms`, or stays on if `strobe_ms` is 0.
    pub(super) fn new(name: &'static str, offset_ms: i64, strobe_ms: i64) -> Self {
        Self { name, offset_ms, strobe_ms, affected: None }
    }
}

#[async_trait(?Send)]
impl Fault for ClockJump {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        // The fault shifts the leader's clock, because that clock timestamps the Raft log entries.
        let Some(&victim) = KillTarget::Leader.of(cluster).await?.first() else {
            return Ok(InjectOutcome::Skipped("no leader is running".to_owned()));
        };
        if let Err(why) = cluster.controls(victim) {
            return Ok(InjectOutcome::Skipped(why));
        }
        self.affected = Some((victim, cluster.count(victim, Counter::Shifted)?));
        let switches =
            [(FaultSwitch::StrobeMs, self.strobe_ms), (FaultSwitch::ClockOffsetMs, self.offset_ms)];
        cluster.set_switches(victim, &switches)?;
        Ok(InjectOutcome::Injected(cluster.names(&[victim])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some((victim, before)) = self.affected.take() else {
            return Ok(EffectCheck::No("a shifted clock".to_owned()));
        };
        let read = cluster.count(victim, Counter::Shifted)? > before;
        cluster
            .set_switches(victim, &[(FaultSwitch::ClockOffsetMs, 0), (FaultSwitch::StrobeMs, 0)])?;
        Ok(EffectCheck::when(read, "the replica reading its clock while the clock was shifted"))
    }
}
