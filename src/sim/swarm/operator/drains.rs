//! `navarch drain --wait` and `navarch instance terminate`, as the command line runs them.

use navarch_fleet::SchedulingState;
use navarch_proto::api::{GetOccupancyRequest, NodeCommandType, TerminateInstanceRequest};

use super::{Context, Operator, REASON};
use crate::swarm::{
    control_plane::ControlPlane,
    time::after,
    world::{Drain, Hold, Machine, World},
};

impl Operator {
    /// Asks the leader about each node that an operator is draining.
    pub(crate) fn watch_drains(&mut self, world: &mut World, plane: &mut ControlPlane) {
        let is_watched = |one: &&Machine| drain_of(one).is_some() && !one.is_given_up;
        let draining: Vec<usize> = world.live().filter(is_watched).map(|one| one.number).collect();
        let mut context = Context { world, plane, plans: &mut self.plans };
        for number in draining.into_iter().filter(|_| !self.is_restoring) {
            context.watch(number);
        }
    }
}

impl Context<'_> {
    /// Drains a node, and uncordons it after `lasts` unless it has been terminated.
    pub(super) fn drain(
        &mut self,
        number: usize,
        lasts: u32,
        deadline: Option<u32>,
        terminates: bool,
    ) -> bool {
        let at = self.world.now;
        let until = deadline.map(|seconds| after(at, seconds));
        let drain = Some(Drain { at, deadline: until, terminates, succeeded_at: 0 });
        self.issue(number, NodeCommandType::Drain, deadline.or(Some(0)))
            && self.hold(number, Hold { since: at, is_in_scheduler: false, drain }, lasts, None)
    }

    /// Repeats a drain. Without a new deadline, it keeps its own.
    pub(super) fn repeat_drain(&mut self, number: usize, deadline: Option<u32>) -> bool {
        let (now, is_done) = (self.world.now, self.issue(number, NodeCommandType::Drain, deadline));
        let hold = self.world.machines[number].hold.as_mut().filter(|_| is_done);
        if let Some(drain) = hold.and_then(|hold| hold.drain.as_mut()) {
            drain.at = now;
            drain.deadline = deadline.map(|seconds| after(now, seconds)).or(drain.deadline);
        }
        is_done
    }

    fn watch(&mut self, number: usize) -> Option<()> {
        let (fleet, now) = (self.plane.fleet(), self.world.now);
        let node = fleet.node(&self.world.machines[number].id)?;
        let SchedulingState::Draining(shown) = node.scheduling_state else { return None };
        let request = GetOccupancyRequest { node_ids: vec![node.id.to_string()] };
        let seen = self.plane.finish(self.plane.api().get_occupancy(request)).ok()?.nodes.pop()?;
        let is_free = shown.drained && seen.state == "free";
        let drain = self.world.machines[number].hold.as_mut()?.drain.as_mut()?;
        let deadline = drain.deadline;
        if is_free {
            (drain.succeeded_at, drain.deadline) = (now, deadline.filter(|_| drain.terminates));
        }
        if drain.terminates && (is_free || seen.overdue) {
            let request = TerminateInstanceRequest {
                instance_id: node.instance_id.as_ref()?.to_string(),
                reason: REASON.to_owned(),
                after_deadline: !is_free,
                force: false,
                deadline_ms: deadline.map_or(0, |at| at.saturating_sub(now).max(1)),
            };
            let is_accepted = self.accepts(self.plane.api().terminate_instance(request));
            self.world.machines[number].is_given_up = is_accepted;
        }
        Some(())
    }
}

fn drain_of(machine: &Machine) -> Option<Drain> {
    machine.hold?.drain
}
