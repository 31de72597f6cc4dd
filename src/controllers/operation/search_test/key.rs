//! Reduces a state to what decides its future, so that the search ends. Times become past or future,
//! and IDs are left out.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use navarch_analysis::needs_refresh;
use navarch_fleet::{DrainRequest, FRESH_MS, HOUR_MS, SchedulingState, Step};
use navarch_proto::fleet::proposal::Kind;

use super::moves::{Agent, State};
use crate::testing::fixture::NODE;

impl State {
    pub(super) fn key(&self) -> u64 {
        let (node, now, mut hasher) = (self.node(), self.time(), DefaultHasher::new());
        let hasher = &mut hasher;
        (self.instance.events, self.has_job, self.is_faulty, self.saw_job, self.owes_record)
            .hash(hasher);
        (self.has_bystander, self.has_reset, self.fleet.has_outgrown_scope(node)).hash(hasher);
        node.scheduler.as_ref().map(|status| status.spares_jobs_outside).hash(hasher);
        self.counted.map(|ms| ms >= HOUR_MS).hash(hasher);
        self.report.map(|(in_use, at)| (in_use, self.now <= at + FRESH_MS)).hash(hasher);
        self.observed().occupancy.name().hash(hasher);
        (self.fleet.is_paused("a"), node.is_lost(), node.operator_hold().is_some()).hash(hasher);
        let is_drained =
            matches!(node.scheduling_state, SchedulingState::Draining(one) if one.drained);
        (std::mem::discriminant(&node.scheduling_state), is_drained).hash(hasher);
        needs_refresh(&self.fleet, node, now).hash(hasher);
        for one in node.conditions() {
            (self.fleet.is_confirmed(node, one, now), one.tried.map(|one| one.name())).hash(hasher);
        }
        // A clock is stopped or running, and has time left or not.
        let clock = |one: DrainRequest| {
            (
                one.suspended_at.is_some(),
                one.deadline.map(|at| at <= one.suspended_at.unwrap_or(now)),
            )
        };
        if let Some(one) = node.operation() {
            (one.cause.name(), one.state.name(), one.step().map(Step::name), one.plan.len())
                .hash(hasher);
            (one.started_at.is_some(), one.attempts.min(1), one.retry_at > Some(now)).hash(hasher);
            (one.is_confirmed, one.has_done(Step::Drain), one.has_tried_repair()).hash(hasher);
            (one.drain.map(clock), one.goal.name()).hash(hasher);
        }
        let open = self.fleet.commands_for_agent(NODE).next();
        open.map(|one| one.parameters.contains_key("at_deadline")).hash(hasher);
        let is_open = |id: &String| open.is_some_and(|one| one.id.as_str() == id);
        match &self.agent {
            Agent::Idle => {}
            Agent::Polled { command, permit, at, was_allowed, had_waited } => {
                (is_open(command), permit, *at == self.now, was_allowed, had_waited).hash(hasher);
            }
            Agent::Done { command, has_rebooted } => (is_open(command), has_rebooted).hash(hasher),
        }
        std::mem::discriminant(&self.agent).hash(hasher);
        self.proposal.as_ref().map(std::mem::discriminant).hash(hasher);
        let is_current = |revision: u64| revision == node.revision.0;
        match &self.proposal {
            Some(Kind::ChangeOperations(plan)) => {
                let entry = &plan.nodes[0];
                let kinds: Vec<_> = entry.transitions.iter().map(|one| one.kind).collect();
                (is_current(entry.node_revision), kinds).hash(hasher);
            }
            Some(Kind::AdvanceOperation(one)) => {
                (is_current(one.node_revision), &one.step, one.change, one.witness).hash(hasher);
            }
            Some(Kind::FinishDrain(one)) => is_current(one.node_revision).hash(hasher),
            Some(Kind::ReopenDrain(one)) => is_current(one.node_revision).hash(hasher),
            Some(Kind::RecordSchedulerNodes(one)) => one.nodes[0].spares_jobs_outside.hash(hasher),
            _ => {}
        }
        hasher.finish()
    }
}
