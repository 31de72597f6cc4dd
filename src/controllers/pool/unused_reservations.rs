//! Reports the pools that pay for machines on demand while one of their reservations has room.

use std::{sync::Arc, time::Duration};

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::{FleetState, InstanceState, LogTime};
use navarch_proto::fleet::{PoolProvider, PoolSpec};
use navarch_provider::{drift::instance_type, launch::obstacle};

use crate::{alert::sources::ProblemSource, provider::providers::Providers};

/// How long a reservation may have room, which covers the replacement of one of its machines.
const UNUSED_FOR: Duration = Duration::from_mins(30);

pub(crate) struct UnusedReservations(pub(crate) Arc<Providers>);

impl UnusedReservations {
    /// Returns whether the provider has recently reported room that the pool could launch into.
    fn has_room(
        &self,
        fleet: &FleetState,
        pool: &PoolSpec,
        entry: &PoolProvider,
        now: LogTime,
    ) -> Option<bool> {
        let wanted = instance_type(pool, entry, fleet.provider_spec(&entry.name)?).ok()?;
        let cloud = self.0.get(fleet, &entry.name).ok()?;
        let reading = cloud.reservations.get(&entry.reservation, now)?;
        let mut with_room = reading.found.iter().filter(|one| one.free > Some(0));
        Some(with_room.any(|one| obstacle(one, entry, wanted, now).is_none()))
    }

    fn problem(&self, fleet: &FleetState, pool: &PoolSpec, now: LogTime) -> Option<Problem> {
        let mut entries = pool.providers.iter().filter(|entry| !entry.reservation.is_empty());
        let entry = entries.find(|entry| self.has_room(fleet, pool, entry, now) == Some(true))?;
        // The market of an adopted machine is not recorded.
        let on_demand = fleet.instances_in_pool(&pool.name).find(|one| {
            one.state == InstanceState::Running && !one.adopted && one.billed_as().1.is_empty()
        })?;
        let text = format!(
            "pool {} pays for machines on demand, such as instance {}, while its reservation {} \
             has room; terminate them, so that the pool launches their replacements",
            pool.name, on_demand.id, entry.reservation
        );
        let problem = Problem::of_pool(ProblemKind::UnusedReservation, &pool.name, text);
        Some(problem.confirm_after(UNUSED_FOR))
    }
}

impl ProblemSource for UnusedReservations {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
        let pools = pools.filter(|pool| !pool.retiring);
        pools.filter_map(|pool| self.problem(fleet, pool, LogTime::from_ms(now_ms))).collect()
    }
}
