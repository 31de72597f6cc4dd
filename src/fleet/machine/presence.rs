//! Whether a machine is there. Budgets, load, costs, breakers and scale-downs all ask here.

use navarch_proto::fleet::{MachineActivity, listing::State};

use crate::{instance::model::Instance, node::model::Node, state::FleetState};

/// Whether a node's machine is there. Only one that is up is capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Its agent sends heartbeats, which outweighs every other source.
    Up,
    /// Its agent is silent, and nothing says why.
    Silent,
    /// Its provider lists it as stopped.
    Off,
    /// It is terminated, or its provider or its owner no longer lists it.
    Gone,
}

impl Instance {
    /// Returns whether the provider lists the machine as stopped.
    #[doc(hidden)]
    pub fn is_stopped(&self) -> bool {
        self.may_have_machine() && self.listing.is_some_and(|one| one.state() == State::Stopped)
    }
}

impl FleetState {
    /// Returns whether the node's machine is there. `is_overdue` is whether the leader misses a
    /// heartbeat, which the log shows only later.
    #[doc(hidden)]
    pub fn presence(&self, node: &Node, is_overdue: bool) -> Presence {
        // The silence of a node that its scheduler has dropped is expected, and therefore not recorded.
        let is_dropped = node.instance_id.is_none() && node.activity() == MachineActivity::Unlisted;
        let is_silent = is_overdue
            || node.is_lost()
            || self.is_in_outage(node)
            || self.recorded_silence(node.id.as_str()).is_some()
            || (is_dropped && self.has_missed_heartbeat(node));
        let listed = || Some(self.instance_of(node)?.listing?.state());
        match is_silent {
            _ if node.is_gone() => Presence::Gone,
            false => Presence::Up,
            true if is_dropped || listed() == Some(State::Missing) => Presence::Gone,
            true if listed() == Some(State::Stopped) => Presence::Off,
            true => Presence::Silent,
        }
    }

    /// Returns how many machines an external pool is known to have, or `None` for another pool. A
    /// node that is lost or in maintenance keeps its record when its machine is gone.
    #[doc(hidden)]
    pub fn present_members(&self, pool: &str) -> Option<u32> {
        let members = self.member_count(pool)?;
        let is_gone = |node: &Node| {
            self.records_machines()
                && (node.is_lost() || self.presence(node, false) == Presence::Gone)
        };
        let gone = self.inactive_in(pool).filter(|node| is_gone(node)).count();
        Some(members.saturating_sub(u32::try_from(gone).unwrap_or(u32::MAX)))
    }
}
