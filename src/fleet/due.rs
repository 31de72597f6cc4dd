//! Computes when the leader must next expire node commands or delete old records.

use crate::{
    limits::{LONGEST_BACKOFF_MS, RETAIN_COMMANDS_MS, RETAIN_RULE_REMARKS_MS},
    model::{Liveness, PoolMetrics},
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns the next time at which `ExpireCommands` has a command to expire.
    pub fn next_command_deadline(&self) -> Option<LogTime> {
        self.commands.deadlines().next().map(|(deadline, _)| deadline)
    }

    /// Returns the next time at which `DropExpired` has a record to drop.
    pub fn next_drop(&self) -> Option<LogTime> {
        let retain_ms = self.settings.retain_terminated_ms;
        let instance = self.instances.finished().next().map(|(at, _)| at.plus_ms(retain_ms));
        let command = self.commands.ends().next().map(|(at, _)| at.plus_ms(RETAIN_COMMANDS_MS));
        let backoff =
            self.backoffs.values().map(|backoff| backoff.until.plus_ms(LONGEST_BACKOFF_MS)).min();
        let gpu = self.given_up_gpus.values().map(|known| known.gpu.until).min();
        let request = self.requests.next_expiry();
        let metrics = self.pool_metrics.values().filter_map(PoolMetrics::next_expiry).min();
        let breaker = self.breakers.values().filter_map(|breaker| breaker.forgotten_at()).min();
        let history = self.histories.next_expiry();
        let gpu_record = self.gpu_records.next_expiry();
        let remark = self.rule_remarks.values().map(|made| made.at.plus_ms(RETAIN_RULE_REMARKS_MS));
        let lost = self.nodes.inactive().filter_map(|node| match &node.liveness {
            Liveness::Lost(loss) if node.instance_id.is_none() => Some(loss.at.plus_ms(retain_ms)),
            Liveness::Lost(_) | Liveness::Beating => None,
        });
        let lost = lost.min().filter(|_| self.level() > 0);
        [
            instance,
            command,
            backoff,
            gpu,
            breaker,
            request,
            metrics,
            history,
            gpu_record,
            remark.min(),
            lost,
        ]
        .into_iter()
        .flatten()
        .min()
    }
}
