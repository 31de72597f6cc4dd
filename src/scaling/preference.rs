//! Ranks a pool's machines by how much the pool wants to keep paying for them. The order is the
//! reverse of that in which it launches them.

use std::{cmp::Reverse, collections::BTreeSet};

use navarch_fleet::{FleetState, Instance, InstanceId};
use navarch_proto::fleet::PoolSpec;
use navarch_provider::{
    drift::{Drift, is_spot},
    selection::Strategy,
};

/// The sort key of a machine. The least one is removed first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Preference {
    /// Whether the pool's configuration would still launch such a machine.
    is_configured: bool,
    /// A reservation is billed with or without its machines.
    is_prepaid: bool,
    /// Whether `on_demand_base` asks for the machine.
    is_base: bool,
    /// The position of the machine's provider entry in the order of the pool's `strategy`.
    choice: Reverse<(u64, i32, usize)>,
    is_spot: bool,
    price: Reverse<u64>,
}

/// The preferences of one pool.
pub(crate) struct Preferences<'a> {
    fleet: &'a FleetState,
    pool: &'a PoolSpec,
    drift: Drift<'a>,
    strategy: Strategy,
    base: BTreeSet<&'a InstanceId>,
}

impl<'a> Preferences<'a> {
    /// Returns `None` if the pool is not configured.
    pub(crate) fn new(fleet: &'a FleetState, name: &str) -> Option<Self> {
        let (pool, drift) = (fleet.pool_spec(name)?, Drift::current(fleet, name)?);
        let mut base = BTreeSet::new();
        for entry in pool.providers.iter().filter(|entry| entry.on_demand_base > 0) {
            let machines = fleet.instances_in_pool(name).filter(|one| {
                one.is_live() && one.provider.as_str() == entry.name && !is_spot(&one.instance_type)
            });
            let mut machines: Vec<_> = machines.collect();
            machines.sort_by_key(|one| (one.reservation.is_empty(), one.created_at));
            base.extend(
                machines.into_iter().take(entry.on_demand_base as usize).map(|one| &one.id),
            );
        }
        Some(Self { fleet, pool, drift, strategy: pool.strategy.parse().unwrap_or_default(), base })
    }

    pub(crate) fn of(&self, instance: &Instance) -> Preference {
        let Some(entry) = self.drift.entry_of(instance) else { return Preference::default() };
        let position = self.pool.providers.element_offset(entry).unwrap_or_default();
        // Positive numbers sort like their bits. An unknown price is the highest, as for launches.
        let price = self.fleet.price_of(instance).map_or(u64::MAX, |one| one.per_hour.to_bits());
        let (choice, price) = match self.strategy {
            Strategy::Priority | Strategy::Availability => ((0, entry.priority, position), price),
            Strategy::Cost => ((price, entry.priority, position), price),
            // Removals by price would undo the spread over the providers.
            Strategy::RoundRobin => ((u64::from(entry.weight == 0), 0, 0), 0),
        };
        Preference {
            is_configured: true,
            is_prepaid: !entry.reservation.is_empty()
                && *entry.reservation == *instance.reservation,
            is_base: self.base.contains(&instance.id),
            choice: Reverse(choice),
            is_spot: entry.on_demand_base > 0 && is_spot(&instance.instance_type),
            price: Reverse(price),
        }
    }
}
