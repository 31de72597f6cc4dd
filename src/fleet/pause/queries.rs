use navarch_proto::{api::FleetPause, timestamp::to_unix_ms};

use super::model::Pause;
use crate::{ids::PoolName, node::model::Node, state::FleetState, time::LogTime};

impl FleetState {
    /// Returns the pause of the whole fleet, if there is one.
    pub fn fleet_pause(&self) -> Option<&FleetPause> {
        self.pause.as_deref()
    }

    /// Returns when the pause of the whole fleet expires.
    pub fn fleet_pause_expiry(&self) -> Option<LogTime> {
        Some(LogTime::from_ms(to_unix_ms(self.fleet_pause()?.until.as_ref()?)))
    }

    /// Returns the pauses that apply to a pool, which need not be configured.
    pub fn pause_of(&self, pool: &str) -> Option<Pause<'_>> {
        let pool = self.pool(pool).filter(|pool| pool.paused);
        let of_fleet = self.fleet_pause().map(|_| self.fleet_pause_expiry());
        let expiries = pool.map(|pool| pool.paused_until).into_iter().chain(of_fleet);
        let until = expiries.reduce(|one, other| Some(one?.max(other?)))?;
        let (is_fleet_wide, is_automatic) = (of_fleet.is_some(), self.automatic_pause().is_some());
        Some(Pause { is_fleet_wide, is_automatic, pool: pool.map(|pool| &pool.name), until })
    }

    /// Returns the pause with which an empty group has reacted to an earlier cluster.
    pub fn automatic_pause(&self) -> Option<&FleetPause> {
        self.fleet_pause().filter(|pause| pause.actor.starts_with("controller:"))
    }

    /// Returns the pauses that apply to a node, with or without a pool.
    pub fn pause_of_node(&self, node: &Node) -> Option<Pause<'_>> {
        self.pause_of(node.pool.as_ref().map_or("", PoolName::as_str))
    }

    /// Returns whether the pool or the whole fleet is paused.
    pub fn is_paused(&self, pool: &str) -> bool {
        self.pause_of(pool).is_some()
    }
}
