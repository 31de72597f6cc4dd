//! Safety rules for terminating machines that have no active instance record, and possibly no node.

use navarch_proto::fleet::Witness;

use super::{Denial, Gate, GateRule, Permit};
use crate::{
    node::model::Node,
    operation::model::{Cause, Step},
};

impl Node {
    /// Returns whether an operation is removing this node's machine, which has no instance record.
    #[doc(hidden)]
    pub fn is_orphan_being_removed(&self) -> bool {
        self.instance_id.is_none() && self.operation().is_some_and(|one| one.cause == Cause::Orphan)
    }
}

impl Gate<'_> {
    /// Decides whether an orphaned machine may be terminated now. `pool` is the machine's pool
    /// label. From level 2 on, an operation must have drained its `node`.
    ///
    /// # Errors
    ///
    /// Fails with the first rule that denies the termination.
    pub fn check_orphan(
        &mut self,
        provider: &str,
        pool: &str,
        node: Option<&Node>,
    ) -> Result<Permit, Denial> {
        self.orphan_denial(provider, pool, node).map_or(Ok(()), Err)?;
        let Some(node) = node.filter(|_| self.fleet.has_operations()) else {
            return Ok(Permit(()));
        };
        let step = node.operation().and_then(|operation| operation.step());
        if node.is_orphan_being_removed() && step == Some(Step::Terminate) {
            // The leader checks the node's work, and a `Clearance` is needed to call the provider.
            return self.check(node, Step::Terminate, Witness::Idle);
        }
        let reason = format!("the machine's node {} is not drained", node.id);
        Err(Denial { rule: GateRule::NotDrained, reason, until: None })
    }

    /// Returns the rule that denies both draining and terminating an orphaned machine, at any
    /// feature level.
    pub fn orphan_denial(&self, provider: &str, pool: &str, node: Option<&Node>) -> Option<Denial> {
        let (fleet, now) = (self.fleet, self.now);
        let restriction = fleet.machine_restriction(pool, provider);
        let restriction = restriction
            .or_else(|| fleet.restriction(node.filter(|one| one.instance_id.is_none())?));
        let is_external = node.is_some_and(|node| fleet.external_pool_of(node).is_some());
        let external = is_external.then(|| "the machine belongs to an external pool".to_owned());
        if let Some(reason) = restriction.map(|one| one.to_string()).or(external) {
            return Some(Denial { rule: GateRule::Observe, reason, until: None });
        }
        if let Some(pause) = fleet.pause_of(pool).or_else(|| fleet.pause_of_node(node?)) {
            let reason = pause.to_string();
            return Some(Denial { rule: GateRule::Pause, reason, until: pause.until });
        }
        let of_node = node.and_then(|node| fleet.stopped_by(node, now));
        let (key, _) = of_node.or_else(|| fleet.pool_stopped_by(pool, now))?;
        let reason = format!("the circuit breaker of {key} is open");
        Some(Denial { rule: GateRule::Breaker, reason, until: None })
    }
}
