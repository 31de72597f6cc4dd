//! Safety rules that decide when a rollout may start on a node.

use navarch_proto::fleet::Witness;

use super::{Denial, Gate, GateRule, Planned, Request, Strictness, rules};
use crate::{
    node::model::Node,
    operation::model::{Operation, Step},
    replay::feature::Feature,
    rollout::{
        load::RolloutLoad,
        model::{MemberState, Rollout, RolloutState},
    },
    state::FleetState,
};

impl Gate<'_> {
    /// Decides whether a rollout may start on a ready node now, and if so counts the node as in
    /// progress. Use a separate `Gate` for each rollout.
    ///
    /// # Errors
    ///
    /// Fails with the first rule that keeps the rollout from starting on the node.
    pub fn take_turn(&mut self, rollout: &Rollout, node: &Node) -> Result<(), Denial> {
        self.turn(rollout, node, Strictness::Enforced)
    }

    /// Like [`Self::take_turn`], for the leader, which also counts silent nodes behind breakers.
    ///
    /// # Errors
    ///
    /// Fails with the first rule that keeps the rollout from starting on the node.
    #[doc(hidden)]
    pub fn plan_turn(&mut self, rollout: &Rollout, node: &Node) -> Result<(), Denial> {
        self.turn(rollout, node, Strictness::Planned)
    }

    fn turn(
        &mut self,
        rollout: &Rollout,
        node: &Node,
        strictness: Strictness,
    ) -> Result<(), Denial> {
        let (fleet, now, step, witness) = (self.fleet, self.now, Step::Drain, Witness::Unspecified);
        let operation = &FleetState::planned_need(rollout).to_operation(node, now);
        let usage = self.usage_of(node).copied();
        let ahead = Some(rollout.count(MemberState::InProgress) + self.turns);
        // The cordon that this rollout set when it failed on the node must not block the retry.
        let is_retry = fleet.is_held_by_rollout(node, rollout);
        let mut own = self.load_for(rollout, strictness);
        own.others.retain(|id| *id != node.id);
        let planned = Some(Planned { rollout, load: &own, ahead });
        let request = Request { fleet, now, node, operation, step, witness, usage, planned };
        let rules =
            GateRule::ALL.iter().filter(|rule| !is_retry || **rule != GateRule::Maintenance);
        rules.copied().find_map(|rule| rules::check(rule, &request)).map_or(Ok(()), Err)?;
        let load = self.load_of(rollout);
        load.others.retain(|id| *id != node.id);
        (load.in_progress, load.waiting) = (load.in_progress + 1, load.waiting + 1);
        self.turns += 1;
        if let Some(usage) = self.usage_of(node) {
            usage.planned += 1;
        }
        Ok(())
    }

    /// Returns the unavailable nodes and machines that count against a rollout's `max_unavailable`.
    fn load_of(&mut self, rollout: &Rollout) -> &mut RolloutLoad {
        self.loads.entry(rollout.id).or_insert_with(|| self.fleet.enforced_load(rollout))
    }

    /// Returns a copy of the rollout's load, as the state machine or the leader counts it.
    pub(super) fn load_for(&mut self, rollout: &Rollout, strictness: Strictness) -> RolloutLoad {
        let (fleet, mut load) = (self.fleet, self.load_of(rollout).clone());
        if strictness == Strictness::Planned {
            let silent = self.silent.entry(rollout.id);
            let silent = silent.or_insert_with(|| fleet.silent_behind_breakers(rollout, &load));
            load.others.extend_from_slice(silent);
        }
        load
    }

    /// Counts a node that a rollout is about to drain against the rollout's `max_unavailable`.
    pub(super) fn charge_drain(&mut self, operation: &Operation) {
        let begins = operation.step() == Some(Step::Drain) && !operation.holds_node();
        if let Some(rollout) = self.fleet.rollout_of(operation).filter(|_| begins) {
            let load = self.load_of(rollout);
            load.waiting = load.waiting.saturating_sub(1);
        }
    }
}

impl Request<'_> {
    /// Returns why the node's rollout denies the step.
    pub(super) fn rollout_objection(&self) -> Option<String> {
        let Planned { rollout, load, ahead } = self.planned?;
        let (id, limit) = (rollout.id, rollout.spec.max_unavailable as usize);
        let remedy = match load.in_progress == load.waiting && !load.others.is_empty() {
            true => format!(
                "; return nodes to service, or run `navarch rollout resume {id} --max-unavailable {}`",
                load.total() - load.waiting + 1
            ),
            false => String::new(),
        };
        let at_limit = || format!("max-unavailable is {limit}, with {}{remedy}", load.describe());
        if rollout.state != RolloutState::Running {
            // A paused or canceled rollout still finishes a node that it has begun to change.
            let reason = format!("rollout {id} is {}", rollout.state);
            let may_have_begun =
                !rollout.is_open() && self.fleet.may_have_asked_provider(self.operation);
            return (!self.operation.has_acted() && !may_have_begun).then_some(reason);
        }
        // Work on a node that its scheduler has long been unable to use takes nothing more out of
        // service.
        let wait_ms = self.fleet.scheduler_wait_ms(self.node);
        let is_useless = self.fleet.supports(Feature::Serving)
            && self
                .node
                .unusable()
                .is_some_and(|one| one.since_ms.saturating_add(wait_ms) <= self.now.as_ms());
        let Some(ahead) = ahead else {
            // `max_unavailable` is checked again before the drain, because other nodes may have
            // failed meanwhile. Spares are exempt, because they are already out of service.
            let takes_out = self.step == Step::Drain
                && !self.operation.holds_node()
                && self.node.spare_since.is_none()
                && !is_useless;
            return (takes_out && load.total() - load.waiting >= limit).then(at_limit);
        };
        match rollout.spec.max_surge {
            _ if ahead > 0 && !rollout.has_passed_canary => {
                Some("waiting for the rollout's first node (the canary) to be verified".to_owned())
            }
            Some(surge @ 1..) if ahead >= surge as usize => Some(format!("max-surge is {surge}")),
            _ if is_useless => (load.in_progress >= limit).then(at_limit),
            _ => (load.total() >= limit).then(at_limit),
        }
    }
}
