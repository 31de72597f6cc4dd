//! Combines the pending work that must start together, and finds the machines that it needs.

use std::collections::HashMap;

use crate::{
    PoolWork, WaitingWork,
    fit::{Fit, Placement},
    packing::Packing,
};

/// One unit of demand: all parts of a gang, or else one entry of the pending work.
pub(crate) struct Unit<'a> {
    /// The parts share their ID, and differ in their requirements. There is at least one.
    pub(crate) parts: Vec<&'a WaitingWork>,
}

/// What one pool can do for a unit.
pub(crate) struct Offer {
    /// How each part fits the pool.
    pub(crate) fits: Vec<Fit>,
    /// The fewest machines on which the parts that fit could start.
    pub(crate) nodes: u32,
    /// How many jobs or Pods of each part those machines hold.
    pub(crate) held: Vec<u32>,
}

/// Returns the units in the order of their first parts.
pub(crate) fn units(waiting: &[WaitingWork]) -> Vec<Unit<'_>> {
    let mut all: Vec<Unit<'_>> = Vec::with_capacity(waiting.len());
    let mut gangs = HashMap::with_capacity(waiting.len());
    for work in waiting {
        let next = all.len();
        let at = work.gang.map_or(next, |_| *gangs.entry(&work.id).or_insert(next));
        match all.get_mut(at) {
            Some(unit) => unit.parts.push(work),
            None => all.push(Unit { parts: vec![work] }),
        }
    }
    all
}

impl<'a> Unit<'a> {
    pub(crate) fn first(&self) -> &'a WaitingWork {
        self.parts[0]
    }

    pub(crate) fn count(&self) -> u32 {
        self.parts.iter().map(|part| part.count).fold(0, u32::saturating_add)
    }

    /// Returns how many Pods must start together, if the unit is certainly a gang.
    pub(crate) fn size(&self) -> Option<u32> {
        Some(self.first().gang?.size?.min(self.count()))
    }

    pub(crate) fn offer(&self, pool: &PoolWork<'_>) -> Offer {
        let mut offer = self.place(self.parts.iter().map(|part| pool.fit(part)).collect());
        let is_unsized = offer.fits.contains(&Fit::Unknown);
        if pool.backoff_from.is_none_or(|nodes| offer.nodes < nodes && !is_unsized) {
            return offer;
        }
        for fit in offer.fits.iter_mut().filter(|fit| **fit >= Fit::Unknown) {
            *fit =
                Fit::No("the end of the pool's backoff (its last machines ran no work)".to_owned());
        }
        self.place(offer.fits)
    }

    fn place(&self, fits: Vec<Fit>) -> Offer {
        let mut placements: Vec<(usize, &Placement)> =
            fits.iter().enumerate().filter_map(|(at, fit)| Some((at, fit.placement()?))).collect();
        let mut held = vec![0; fits.len()];
        let Some(gang) = self.first().gang else {
            let nodes = placements.first().map_or(0, |(_, placement)| placement.nodes);
            held[0] = nodes.min(1);
            return Offer { fits, nodes, held };
        };
        placements.sort_by_key(|(_, placement)| placement.per_node());
        let (mut packing, mut missing) = (Packing::default(), gang.size.unwrap_or(u32::MAX));
        for (at, placement) in &placements {
            held[*at] = packing.place(placement, self.parts[*at].count.min(missing), u32::MAX);
            missing -= held[*at];
        }
        // The optional members of an elastic job use the room that is left.
        let nodes = packing.nodes;
        for (at, placement) in &placements {
            let optional = self.parts[*at].count - held[*at];
            held[*at] += packing.place(placement, optional, nodes);
        }
        Offer { fits, nodes, held }
    }

    /// Returns whether the pool has given up on jobs of this size for now.
    pub(crate) fn is_deferred(&self, pool: &PoolWork<'_>, offer: &Offer) -> bool {
        let nodes = offer.nodes.min(pool.max_nodes);
        self.first().gang.is_none_or(|gang| gang.size.is_some())
            && pool.gang_limit.is_some_and(|limit| nodes > limit.max(1))
    }
}
