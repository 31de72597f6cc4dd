//! Launch groups: the machines that a pool collects for one multi-node job.

use navarch_proto::fleet::{LaunchGroup, PoolSpec};

use super::model::Pool;
use crate::{cost::model::cost_by_day, instance::model::Instance, time::LogTime};

/// The default of `workload.gang_timeout`.
pub const GANG_TIMEOUT_MS: u64 = 600_000;

/// Returns how long a pool keeps an incomplete launch group, or `None` if there is no limit.
pub fn gang_timeout_ms(spec: &PoolSpec) -> Option<u64> {
    match &spec.workload {
        Some(one) if one.keeps_partial_gangs => None,
        Some(one) if one.gang_timeout_ms > 0 => Some(one.gang_timeout_ms),
        _ => Some(GANG_TIMEOUT_MS),
    }
}

/// Returns when a launch group is released, or `None` if it is complete or no timeout is running.
pub fn launch_group_deadline(group: &LaunchGroup, spec: &PoolSpec) -> Option<LogTime> {
    Some(incomplete_since(group)?.plus_ms(gang_timeout_ms(spec)?))
}

/// Returns since when a launch group that lacks machines has been paying for the others.
pub fn incomplete_since(group: &LaunchGroup) -> Option<LogTime> {
    LogTime::optional(group.billed_since_ms).filter(|_| group.members.len() < group.nodes as usize)
}

/// Returns what the members of a launch group have cost in all attempts, in nanodollars (USD).
pub fn launch_group_cost(group: &LaunchGroup, now: LogTime) -> u64 {
    let days = cost_by_day(group.dollars_an_hour, (LogTime::from_ms(group.counted_ms), now));
    days.map(|(_, nano_dollars)| nano_dollars).fold(group.nano_dollars, u64::saturating_add)
}

impl Pool {
    /// Returns the launch group that the pool is filling, or moving to another zone.
    pub fn active_group(&self) -> Option<&LaunchGroup> {
        self.launch_groups.as_ref()?.active.as_ref()
    }

    /// Returns the launch group that timed out, and waits for its next attempt.
    pub fn deferred_group(&self) -> Option<&LaunchGroup> {
        self.launch_groups.as_ref()?.deferred.as_ref()
    }

    fn released_groups(&self) -> impl Iterator<Item = &LaunchGroup> {
        let all = self.active_group().into_iter().chain(self.deferred_group());
        all.filter(|group| group.release.is_some())
    }

    /// Returns the most machines that a multi-node job may need in order to count toward the pool's
    /// demand. There is a limit only while a launch group is released.
    pub fn gang_limit(&self) -> Option<u32> {
        self.released_groups().filter_map(|group| Some(group.release.as_ref()?.gang_limit)).min()
    }

    /// Returns whether an instance belongs to a launch group that is being released.
    pub fn has_released(&self, instance_id: &str) -> bool {
        self.released_groups().any(|group| group.members.iter().any(|id| id == instance_id))
    }

    /// Returns whether a member of a released launch group stays, because its reservation is paid
    /// for with or without it.
    pub fn keeps_prepaid(&self, instance: &Instance) -> bool {
        !instance.reservation.is_empty()
            && instance.is_live()
            && self.has_released(instance.id.as_str())
    }
}
