//! Gets a healthy node's device plugin to offer all of its GPUs.
//!
//! NVIDIA's plugin withholds a GPU after most XIDs until it restarts (`ListAndWatch` in
//! NVIDIA/k8s-device-plugin). Only a Pod that is older than the shortage is restarted, so each
//! shortage gets one restart, whichever replica leads.

use std::collections::BTreeMap;

use futures::future::join_all;
use navarch_analysis::awaits_only_scheduler;
use navarch_fleet::{ConditionSource, FleetState, LogTime, Mode, Node};
use navarch_proto::fleet::not_ready::Verdict;
use navarch_scheduler::{Scheduler, SchedulerNode};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    pass::CALLS,
    view::{PluginState, SchedulerView},
};

/// How long a plugin must stay as it is before Navarch reacts. The kubelet reports its devices
/// every 10 seconds (`nodeStatusUpdateFrequency`), and the agent may be about to report a fault.
const SETTLE_MS: u64 = 15_000;
/// The maximum number of restarts of one node's plugin within `PERIOD_MS`.
const MAX_RESTARTS: usize = 3;
const PERIOD_MS: u64 = 3_600_000;

/// What the leader remembers about device plugins, by node ID.
#[derive(Default)]
pub(super) struct DevicePlugins {
    /// The UID of the ready Pod, if there is one, and since when that has been so.
    watched: BTreeMap<String, (Option<String>, u64)>,
    /// The times of recent restarts.
    restarts: BTreeMap<String, Vec<u64>>,
}

impl DevicePlugins {
    /// Decides what the plugin of each node needs that lacks GPUs or is being verified.
    pub(super) fn assess(&mut self, fleet: &FleetState, view: &mut SchedulerView) {
        let (mut before, now) = (std::mem::take(&mut self.watched), LogTime::from_ms(view.at_ms));
        self.restarts.retain(|_, times| {
            times.retain(|at_ms| now.as_ms() < at_ms.saturating_add(PERIOD_MS));
            !times.is_empty()
        });
        for (id, index) in &view.indexes {
            let Some(seen) = view.snapshot.nodes.get(*index) else { continue };
            let Some(node) = fleet.node(id).filter(|_| seen.not_ready.is_none()) else { continue };
            let subject = Subject { fleet, node, seen, now };
            if seen.gpu_clients.paused_by.is_some() {
                view.plugins
                    .extend(node.is_being_verified().then(|| (id.clone(), PluginState::Starting)));
                continue;
            }
            if !node.is_being_verified() && !subject.lacks_gpus() {
                continue;
            }
            let ready = seen.gpu_clients.plugin.as_ref().filter(|one| !one.is_starting);
            let uid = ready.map(|one| one.pod.attempt.clone());
            let known = before.remove(id).filter(|(known, _)| *known == uid);
            let since_ms = known.map_or(now.as_ms(), |(_, since_ms)| since_ms);
            self.watched.insert(id.clone(), (uid, since_ms));
            let state = subject.state(since_ms.saturating_add(SETTLE_MS) <= now.as_ms());
            if state == Some(PluginState::AwaitsUncordon) || subject.stays_open() {
                view.opened.insert(id.clone());
            }
            view.plugins.extend(state.map(|state| (id.clone(), state)));
        }
    }

    /// Restarts the plugins that are due.
    pub(super) async fn restart(
        &mut self,
        leader: &LeaderSession,
        view: &SchedulerView,
        scheduler: &dyn Scheduler,
        report: &mut Report,
    ) {
        let mut due = Vec::new();
        for (id, state) in &view.plugins {
            let plugin = view.node(id).and_then(|seen| seen.gpu_clients.plugin.as_ref());
            if *state == PluginState::RestartDue
                && self.restarts.get(id).is_none_or(|times| times.len() < MAX_RESTARTS)
            {
                due.extend(plugin.map(|plugin| (id, &plugin.pod)));
            }
        }
        due.truncate(CALLS);
        if leader.check_lease().is_err() {
            return;
        }
        let calls: Vec<_> =
            due.iter().map(|(_, pod)| scheduler.restart_device_plugin(pod)).collect();
        let answers = join_all(calls).await;
        for ((id, pod), answer) in due.into_iter().zip(answers) {
            if let Err(why) = answer {
                report.fail(format!("cannot restart the device plugin of node {id}: {why}"));
                continue;
            }
            tracing::info!(node = %id, pod = %pod.id, "restarted a device plugin that withheld GPUs");
            self.restarts.entry(id.clone()).or_default().push(view.at_ms);
            self.watched.remove(id);
            report.steps += 1;
        }
    }
}

/// One node in one poll.
struct Subject<'a> {
    fleet: &'a FleetState,
    node: &'a Node,
    seen: &'a SchedulerNode,
    now: LogTime,
}

impl Subject<'_> {
    fn lacks_gpus(&self) -> bool {
        self.seen.gpu_clients.withheld > 0
            || self.seen.gpus.is_some_and(|gpus| gpus < self.fleet.expected_gpus(self.node))
    }

    fn state(&self, is_settled: bool) -> Option<PluginState> {
        let Self { node, seen, now, .. } = *self;
        let (clients, is_cordoned) = (&seen.gpu_clients, seen.cordoned_by_us.is_some());
        let starting = (node.is_being_verified() && !is_settled).then_some(PluginState::Starting);
        let Some(plugin) = &clients.plugin else {
            let is_kept_out =
                is_cordoned && self.lacks_gpus() && (is_settled || node.unusable().is_none());
            let state = starting.or_else(|| self.kept_out().filter(|_| is_kept_out));
            return state.filter(|_| clients.expects_plugin);
        };
        if plugin.is_starting {
            return starting;
        }
        let shortage_ms = node.unusable().map_or(0, |one| now.as_ms().saturating_sub(one.since_ms));
        if !self.lacks_gpus() || plugin.age_ms < shortage_ms {
            return None;
        }
        match (is_settled && self.may_restart(), is_cordoned && !plugin.tolerates_cordon) {
            (true, true) => self.kept_out(),
            (true, false) => Some(PluginState::RestartDue),
            (false, _) => Some(PluginState::AwaitsRestart),
        }
    }

    fn may_restart(&self) -> bool {
        let Self { fleet, node, seen, now } = *self;
        let is_healthy = match node.operation() {
            Some(_) => awaits_only_scheduler(fleet, node, now),
            None => {
                !node.is_lost()
                    && (node.unusable().is_some() || node.has_joined_scheduler())
                    && node.maintenance_since().is_none()
                    && node.conditions().iter().all(|one| {
                        one.source == ConditionSource::Scheduler
                            || !one.holds(fleet.settings(), now)
                    })
            }
        };
        is_healthy
            && !seen.gpu_clients.is_admitting
            && seen.ownership.driver_upgrade.is_none()
            && fleet.mode_of(node) == Mode::Repair
            && fleet.adoption().is_none()
            && fleet.stopped_by(node, now).is_none()
            && fleet.pause_of_node(node).is_none()
    }

    /// Returns the state of a plugin that cannot start while the node has Navarch's cordon.
    fn kept_out(&self) -> Option<PluginState> {
        let Self { fleet, node, now, .. } = *self;
        if self.may_open() {
            return Some(PluginState::AwaitsUncordon);
        }
        if node.is_being_verified() && !awaits_only_scheduler(fleet, node, now) {
            return Some(PluginState::Starting);
        }
        let has_verdict = node.unusable().is_some_and(|one| one.verdict() != Verdict::Unspecified);
        (!has_verdict).then_some(PluginState::KeptOut)
    }

    /// Returns whether the node would accept jobs as soon as it offers its GPUs.
    fn may_open(&self) -> bool {
        let Self { fleet, node, now, .. } = *self;
        awaits_only_scheduler(fleet, node, now)
            && node.operator_hold().is_none()
            && node.spare_since.is_none()
            && !node.health.latched
            && !node.awaits_preflight
    }

    /// Returns whether the cordon has already been removed for the plugin. A new one would evict
    /// the work that has started since.
    fn stays_open(&self) -> bool {
        let clients = &self.seen.gpu_clients;
        (clients.expects_plugin || clients.plugin.is_some() || clients.withheld > 0)
            && self.seen.cordoned_by_us.is_none()
            && self.node.scheduler.as_ref().is_none_or(|status| !status.cordoned_by_us)
            && self.may_open()
    }
}
