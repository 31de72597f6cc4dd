//! Queries for verdicts, conditions, health events and GPU records.

use std::sync::Arc;

use navarch_proto::fleet::Settings;

use super::{
    condition::{Condition, ConditionClass, ConditionSource},
    gpu_record::GpuRecord,
    node_history::NodeHistory,
    quarantined_gpu::QuarantinedGpu,
    rule_notice::{RuleNotice, RuleNoticeKey},
};
use crate::{limits::RETAIN_RULE_NOTICES_MS, node::model::Node, state::FleetState, time::LogTime};

impl FleetState {
    /// Returns the non-terminated nodes with an active unhealthy verdict that involves `rule`. An
    /// empty `pool` means all pools.
    pub fn standing_verdicts<'a>(
        &'a self,
        rule: &'a str,
        pool: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Node>> {
        self.nodes.inactive().filter(move |node| {
            let of_pool = node.pool.as_ref().is_some_and(|name| name.as_str() == pool);
            node.has_unhealthy_verdict()
                && node.health.is_found_by(rule)
                && (pool.is_empty() || of_pool)
        })
    }

    /// Returns a node's recent health events, if it reported any.
    pub fn history(&self, node: &str) -> Option<&Arc<NodeHistory>> {
        self.histories.get(node)
    }

    /// Returns the number of retained health events across all nodes.
    pub fn remembered_events(&self) -> usize {
        self.histories.events()
    }

    /// Returns the number of health events dropped or evicted for lack of space.
    pub fn displaced_events(&self) -> u64 {
        self.histories.displaced()
    }

    /// Returns whether this health rule error or dry-run match was already logged recently.
    pub fn has_rule_notice(&self, key: &RuleNoticeKey, now: LogTime) -> bool {
        let made = self.rule_notices.get(key);
        made.is_some_and(|notice| notice.at.plus_ms(RETAIN_RULE_NOTICES_MS) > now)
    }

    /// Returns the errors and dry-run matches of health rules from roughly the last hour.
    pub fn rule_notices(&self) -> impl Iterator<Item = (&RuleNoticeKey, &RuleNotice)> {
        self.rule_notices.iter()
    }

    /// Returns the currently quarantined GPUs, sorted by UUID.
    pub fn quarantined_gpus(&self) -> impl Iterator<Item = (&str, &QuarantinedGpu)> {
        let known = self.quarantined_gpus.iter().map(|(uuid, known)| (&**uuid, &known.gpu));
        known.filter(|(_, gpu)| gpu.until > self.log_time)
    }

    /// Returns a GPU's quarantine record, if the quarantine is active.
    pub fn quarantined_gpu(&self, uuid: &str) -> Option<&QuarantinedGpu> {
        let known = self.quarantined_gpus.get(uuid).map(|known| &known.gpu);
        known.filter(|gpu| gpu.until > self.log_time)
    }

    /// Returns the part of a GPU's history that belongs to no incident. [`FleetState::gpu_history`]
    /// returns all of it.
    pub fn gpu_record(&self, gpu: &str) -> Option<&Arc<GpuRecord>> {
        self.gpu_records.get(gpu)
    }
}

impl Node {
    /// Returns whether the node's most severe condition, ignoring overridden ones, only blocks new
    /// jobs (class `Hold`). Such a node's machine is not replaced.
    pub fn is_only_held(&self) -> bool {
        let is_worse =
            |one: &Condition| one.class > ConditionClass::Hold && one.overridden_at.is_none();
        self.conditions().iter().any(Condition::is_hold) && !self.conditions().iter().any(is_worse)
    }

    /// Returns when the provider will reclaim the node's machine, if its capacity is time-limited.
    pub fn machine_end(&self) -> Option<LogTime> {
        let end = self.conditions().iter().find(|one| one.source == ConditionSource::Provider);
        end?.interrupts_at()
    }

    /// Returns the earliest of the interruptions that currently keep new work off the node.
    pub fn interruption(&self, settings: &Settings, now: LogTime) -> Option<&Condition> {
        let notices = self.conditions().iter().filter(|one| one.interrupts_at().is_some());
        notices
            .filter(|one| one.holds(settings, now))
            .min_by_key(|one| (one.interrupts_at(), one.is_reboot))
    }

    /// Returns whether a cloud interruption of the node is imminent or in progress.
    pub fn is_interruption_near(&self, settings: &Settings, now: LogTime) -> bool {
        self.interruption(settings, now).and_then(Condition::near_at).is_some_and(|at| at <= now)
    }
}
