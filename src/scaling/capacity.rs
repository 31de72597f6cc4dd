//! The account of a pool's capacity, which every strategy that scales on utilization uses.

use super::view::PoolView;

/// From this utilization on, in percent, machines may have more work than they can report.
pub(super) const SATURATED: f64 = 95.0;

/// Compares a pool's load with the machines that it will have.
///
/// The load is the utilization times the machines that *serve*. Machines that boot or are still to
/// be launched are *arriving*, and count as capacity, so that one need is met once. Machines
/// above the target are *leaving*, and do not count, so that a strategy need not wait for a drain.
#[derive(Clone, Copy)]
pub(super) struct Capacity<'a>(pub(super) &'a PoolView);

impl Capacity<'_> {
    /// Returns how many machines will serve once the pool has reached `target`. A scale-down removes
    /// machines that are out of service first.
    pub(super) fn at(self, target: u32) -> u32 {
        let PoolView { healthy, booting, size, .. } = *self.0;
        target.min(healthy.saturating_add(booting).saturating_add(target.saturating_sub(size)))
    }

    /// Returns what the present `utilization` becomes once the pool has reached `target`.
    pub(super) fn utilization_at(self, target: u32, utilization: f64) -> f64 {
        match self.at(target) {
            0 => utilization,
            machines => utilization * f64::from(self.0.healthy) / f64::from(machines),
        }
    }

    /// Returns the smallest target at which the present `utilization` becomes at most `percent`.
    pub(super) fn target_for(self, utilization: f64, percent: f64) -> u32 {
        let PoolView { healthy, booting, size, .. } = *self.0;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the conversion saturates, and the number is not negative"
        )]
        let needed = (utilization * f64::from(healthy) / percent).ceil() as u32;
        match needed.checked_sub(healthy.saturating_add(booting)) {
            None | Some(0) => needed,
            Some(missing) => needed.max(size.saturating_add(missing)),
        }
    }

    /// Returns the pool as it would be under the same load once it has reached `target`.
    pub(super) fn resized(self, target: u32) -> PoolView {
        let mut resized = PoolView {
            target,
            size: target,
            healthy: self.at(target),
            booting: 0,
            utilization: self.0.utilization.map(|percent| self.utilization_at(target, percent)),
            ..self.0.clone()
        };
        for sample in &mut resized.history {
            sample.utilization = self.utilization_at(target, sample.utilization);
        }
        resized
    }

    /// Returns whether the load may be any amount higher than the utilization shows, so that no
    /// arriving machine is known to be needless.
    pub(super) fn is_saturated(self) -> bool {
        self.0.utilization.is_some_and(|percent| percent >= SATURATED)
    }

    /// Describes how the machines that arrive or leave change `utilization`. Empty if none do.
    pub(super) fn outlook(self, utilization: f64) -> String {
        let PoolView { target, healthy, .. } = *self.0;
        let (coming, percent) = (self.at(target), self.utilization_at(target, utilization));
        let bound = if self.is_saturated() { "at least " } else { "" };
        match coming == healthy || coming == 0 {
            true => String::new(),
            false => format!(
                ", and will be {bound}{percent:.1} % on {coming} nodes instead of {healthy}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capacity_counts_arriving_machines_and_no_leaving_or_broken_ones() {
        // The size, the healthy and the booting machines; the capacity; the target for 85 %.
        for (size, healthy, booting, capacity, target) in [
            (10, 10, 0, 12, 13),
            (12, 10, 2, 12, 13),
            (12, 10, 0, 10, 15),
            (20, 10, 0, 10, 23),
            (20, 20, 0, 12, 25),
            (20, 10, 10, 12, 13),
        ] {
            let view = PoolView { target: 12, size, healthy, booting, ..PoolView::default() };
            let seen = (Capacity(&view).at(12), Capacity(&view).target_for(85.0, 70.0));
            assert_eq!(seen, (capacity, target), "{size} {healthy} {booting}");
        }
    }
}
