//! Derives a node's scheduling state and health, which the API and the workload systems read, from
//! its conditions, holds and operation.

use std::sync::Arc;

use navarch_agent_protocol::driver_report::DRIVER_CLOSED;
use navarch_proto::api::HealthStatus;

use super::model::{Cause, Operation};
use crate::{
    health::{condition::Condition, model::Health},
    limits::MAX_FINDINGS,
    node::{
        model::Node,
        scheduling_state::{Drain, SchedulingState},
    },
    pool::mode::Mode,
    replay::{self, feature::Feature},
    state::FleetState,
    time::LogTime,
};

/// How long work may continue on a broken machine, unless its pool sets a limit: one hour.
pub const DRAIN_LIMIT_MS: u64 = 3_600_000;

/// A node's scheduling state and health, as computed from its lifecycle record.
pub(crate) struct Projection {
    pub(crate) scheduling_state: SchedulingState,
    /// The reason for the scheduling state, or `None` to keep the current one.
    pub(crate) reason: Option<Arc<str>>,
    pub(crate) health: Health,
}

impl Projection {
    /// Returns whether the node's stored fields already match these derived values.
    pub(crate) fn is_current(&self, node: &Node) -> bool {
        self.scheduling_state == node.scheduling_state
            && self.health == node.health
            && self.reason.as_ref().is_none_or(|reason| *reason == node.scheduling_reason)
    }
}

impl FleetState {
    /// Returns whether the node's scheduling state and health still follow from its conditions,
    /// holds and operation. Time alone can change that.
    pub fn is_status_current(&self, node: &Node, now: LogTime) -> bool {
        self.project(node, now).is_current(node)
    }

    pub(crate) fn project(&self, node: &Node, now: LogTime) -> Projection {
        if self.is_leaving(node) {
            let (scheduling_state, health) = (node.scheduling_state, node.health.clone());
            return Projection { scheduling_state, reason: None, health };
        }
        let health = self.health_of(node, now);
        let operation = node.operation().filter(|operation| operation.holds_node());
        let (scheduling_state, reason) = match (self.drain_of(node, now), node.operator_hold()) {
            _ if self.mode_of(node) == Mode::Observe => (SchedulingState::Active, None),
            // A finished drain keeps its stored reason, which also records how the drain ended.
            (Some((drain, reason)), _) => {
                let is_extended = drain.drained && node.scheduling_reason.starts_with(&**reason);
                (SchedulingState::Draining(drain), (!is_extended).then_some(reason))
            }
            (None, Some(hold)) => (SchedulingState::Cordoned, Some(&hold.reason)),
            (None, None) if node.spare_since.is_some() => (SchedulingState::Cordoned, None),
            (None, None) => {
                match operation.map(|one| &one.reason).or(health.latched.then_some(&health.reason))
                {
                    Some(reason) => (SchedulingState::Cordoned, Some(reason)),
                    None if node.awaits_preflight => (SchedulingState::Cordoned, None),
                    None if let Some(closed) = self.closed_driver(node) => {
                        (SchedulingState::Cordoned, Some(&closed.message))
                    }
                    None => (SchedulingState::Active, None),
                }
            }
        };
        Projection { scheduling_state, reason: reason.cloned(), health }
    }

    /// Returns the agent's note that it has closed the GPU driver. The operator may have unloaded that
    /// since, so the node waits for the next check.
    fn closed_driver<'a>(&self, node: &'a Node) -> Option<&'a Condition> {
        node.conditions().iter().find(|one| *one.rule == *DRIVER_CLOSED && self.tracks_parts())
    }

    /// Merges the drains that an operator and an operation requested. The earlier deadline applies.
    fn drain_of<'a>(&self, node: &'a Node, now: LogTime) -> Option<(Drain, &'a Arc<str>)> {
        let hold = node.operator_hold().filter(|hold| hold.drain.is_some());
        let operation = node.operation().filter(|operation| operation.drain.is_some());
        let reason = hold.map(|hold| &hold.reason).or(operation.map(|one| &one.reason))?;
        let deadlines = [
            hold.and_then(|hold| hold.drain?.deadline),
            operation.and_then(|operation| self.drain_deadline(node, operation, now)),
        ];
        let progress = match node.scheduling_state {
            SchedulingState::Draining(drain) => drain,
            _ => Drain::default(),
        };
        let is_removal = |one: &Operation| matches!(one.cause, Cause::ScaleDown | Cause::Orphan);
        let drain = Drain {
            deadline: deadlines.into_iter().flatten().min(),
            cordoned_before: node.operator_hold().is_some_and(|hold| hold.cordons),
            for_verdict: hold.is_none() && !operation.is_some_and(is_removal),
            ..progress
        };
        Some((drain, reason))
    }

    /// Returns the deadline of an operation's drain. Jobs are killed at the deadline, so it applies
    /// only while the reason for it, such as a fault, still exists and the operation may continue.
    pub fn drain_deadline(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<LogTime> {
        let drain = operation.drain?;
        match operation.cause {
            Cause::Interruption => node.interruption(&self.settings, now)?.interrupts_at(),
            _ if self.supports(Feature::LeaderPlans) => {
                drain.running_deadline().filter(|_| self.stop_reason(node, now).is_none())
            }
            _ if self.supports(Feature::Occupancy) => {
                replay::deadlines::countdown_ms(self, node, operation, now)
                    .and(drain.running_deadline())
            }
            _ => replay::deadlines::current(self, node, operation, now),
        }
    }

    /// Returns the deadline for a drain that starts now. A drain for a cloud interruption has a
    /// deadline only if the interruption is imminent.
    pub(crate) fn new_drain_deadline(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<LogTime> {
        match operation.cause {
            Cause::Interruption => {
                let is_near = node.is_interruption_near(&self.settings, now);
                node.interruption(&self.settings, now)?.interrupts_at().filter(|_| is_near)
            }
            // The countdown starts when the operation may run.
            _ if self.supports(Feature::Occupancy) => None,
            _ => replay::deadlines::initial(self, node, operation, now),
        }
    }

    /// Returns the `drain_deadline` of the node's pool, if it has one.
    pub(crate) fn drain_limit_ms(&self, node: &Node) -> Option<u64> {
        Some(self.spec_of(node)?.workload.as_ref()?.drain_deadline_ms).filter(|ms| *ms > 0)
    }

    /// Returns the node's health, with each condition that blocks new work as an unhealthy verdict.
    pub(crate) fn health_of(&self, node: &Node, now: LogTime) -> Health {
        let before = &node.health;
        let all = node.conditions().iter().filter(|one| one.holds(&self.settings, now));
        // The wait for a test is a reason only once nothing else is.
        let has_other = all.clone().any(|one| !one.is_untested());
        let holding = all.filter(|one| !has_other || !one.is_untested());
        let Some(first) = holding.clone().next() else {
            return if before.latched { Health::cleared() } else { before.clone() };
        };
        let event = holding.clone().find(|one| one.event.is_some());
        Health {
            verdict: if before.latched { before.verdict } else { HealthStatus::Unhealthy },
            latched: true,
            rule: Arc::clone(&first.rule),
            reason: Arc::clone(&first.message),
            event: first.event.clone(),
            also: holding.skip(1).take(MAX_FINDINGS).map(Condition::to_finding).collect(),
            unhealthy_reports: before.unhealthy_reports,
            unhealthy_event_at: event.map(|one| one.first_seen),
            latched_at: Some(first.first_seen),
        }
    }
}
