//! Computes when the leader must next expire node commands or delete old records.

use crate::{
    limits::{LONGEST_BACKOFF_MS, RETAIN_COMMANDS_MS, RETAIN_RULE_NOTICES_MS},
    node::{liveness::Liveness, model::Node},
    operation::model::Cause,
    pool::metrics::PoolMetrics,
    replay::feature::Feature,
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
        let gpu = self.quarantined_gpus.values().map(|known| known.gpu.until).min();
        let request = self.requests.next_expiry();
        let metrics = self.pool_metrics.values().filter_map(PoolMetrics::next_expiry).min();
        let breaker = self.breakers.values().filter_map(|breaker| breaker.forgotten_at()).min();
        let history = self.histories.next_expiry();
        let gpu_record = self.gpu_records.next_expiry();
        let notice = self.rule_notices.values().map(|made| made.at.plus_ms(RETAIN_RULE_NOTICES_MS));
        let lost = self.nodes.inactive().filter_map(|node| self.drop_time(node)).min();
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
            self.incidents.next_expiry(),
            notice.min(),
            lost,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns when `DropExpired` deletes the record of a lost standalone node, if it ever does.
    pub(crate) fn drop_time(&self, node: &Node) -> Option<LogTime> {
        let Liveness::Lost(loss) = &node.liveness else { return None };
        let is_notice = |one: &crate::Condition| one.interrupts_at().is_some();
        let is_kept = node.instance_id.is_some()
            // The outage lasts while the scheduler lists the machine as down.
            || self.is_confirmed_down(node)
            || !self.supports(Feature::LostNodeExpiry)
            || (self.supports(Feature::LastingHolds) && node.must_stay_out())
            // The leader drops the notice when it expires.
            || (self.supports(Feature::LeaderPlans) && node.conditions().iter().any(is_notice));
        (!is_kept).then(|| loss.at.plus_ms(self.settings.retain_terminated_ms))
    }
}

impl Node {
    /// Returns whether the node has an operator's cordon, drain or repair, or a fault that was not
    /// repaired. Without its record, the node would return to service.
    pub(crate) fn must_stay_out(&self) -> bool {
        self.operator_hold().is_some()
            || self.operation().is_some_and(|one| one.cause == Cause::Operator)
            || self.hand_over().is_some()
            || self.faults().next().is_some()
    }
}
