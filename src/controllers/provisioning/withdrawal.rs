//! Open launch requests that their pool no longer needs.

use std::{cmp::Reverse, sync::Arc};

use navarch_fleet::{FleetState, Instance, InstanceState, Pool};
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_provider::observes;

use super::sent_orders::SentOrders;

/// Closes the unneeded launch requests that no provider has received.
pub(crate) fn withdraw(fleet: &FleetState, sent: &SentOrders) -> Vec<Kind> {
    let fail = |(order, reason): (&Arc<Instance>, &str)| {
        // Release 0.1.0 does not know `Withdrawn`.
        let kind =
            if fleet.level() > 0 { FailureKind::Withdrawn } else { FailureKind::LaunchTimeout };
        Kind::FailInstance(FailInstance {
            instance_id: order.id.to_string(),
            kind: kind.into(),
            reason: format!("withdrawn before a provider accepted it: {reason}"),
            instance_revision: 0,
            ended_ms: 0,
        })
    };
    let unneeded = unneeded(fleet, sent).into_iter();
    unneeded.filter(|(order, _)| sent.withdraw(fleet, order)).map(fail).collect()
}

/// The unneeded launch requests of all pools, each with the reason.
pub(super) fn unneeded<'a>(
    fleet: &'a FleetState,
    sent: &SentOrders,
) -> Vec<(&'a Arc<Instance>, &'static str)> {
    if fleet.instance_count_in_state(InstanceState::Provisioning) == 0 {
        return Vec::new();
    }
    fleet.pools().flat_map(|pool| unneeded_in(fleet, pool, sent)).collect()
}

/// Whether a launch request is still open and may be sent.
pub(super) fn is_needed(fleet: &FleetState, order: &Instance, sent: &SentOrders) -> bool {
    let record = fleet.instance(order.id.as_str());
    let is_open = record.is_some_and(|record| record.state == InstanceState::Provisioning);
    let pool = fleet.pool(order.pool.as_str());
    let mut unneeded = pool.into_iter().flat_map(|pool| unneeded_in(fleet, pool, sent));
    is_open && !unneeded.any(|(other, _)| other.id == order.id)
}

/// Selects the requests above the pool's target: first those that were not sent, and of those the newest.
fn unneeded_in<'a>(
    fleet: &'a FleetState,
    pool: &Pool,
    sent: &SentOrders,
) -> Vec<(&'a Arc<Instance>, &'static str)> {
    const ENOUGH: &str = "the pool has enough without it";
    let counts = fleet.pool_counts(pool.name.as_str());
    if counts.provisioning == 0 {
        return Vec::new();
    }
    let withdrawn = sent.withdrawn();
    let cancelled = |order: &Instance| {
        if pool.paused {
            Some("an operator paused the pool")
        } else if fleet.provider_spec(order.provider.as_str()).is_some_and(observes) {
            Some("its provider is in observe mode")
        } else {
            // A withdrawal that the log has not recorded yet is final, whatever the pool needs now.
            withdrawn.contains(&order.id).then_some(ENOUGH)
        }
    };
    let (mut unneeded, mut others) = (Vec::new(), Vec::new());
    let open = fleet.instances_in_state(InstanceState::Provisioning);
    for order in open.filter(|order| order.pool == pool.name) {
        match cancelled(order) {
            Some(reason) => unneeded.push((order, reason)),
            None if is_replacement(fleet, order) => {}
            None => others.push(order),
        }
    }
    let surplus = counts.size().saturating_sub(fleet.wanted_size(pool)) as usize;
    let surplus = surplus.saturating_sub(unneeded.len());
    if surplus > 0 {
        others.sort_by_cached_key(|order| {
            Reverse((sent.is_unsent(fleet, order), order.created_at, order.id.clone()))
        });
        unneeded.extend(others.into_iter().take(surplus).map(|order| (order, ENOUGH)));
    }
    unneeded
}

/// A request that replaces a running instance does not add to the pool's size.
fn is_replacement(fleet: &FleetState, order: &Instance) -> bool {
    let old = order.replaces.as_ref().and_then(|id| fleet.instance(id.as_str()));
    old.is_some_and(|old| old.is_being_replaced())
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::{PausePool, ScalePool};

    use super::*;
    use crate::testing::{TestFleet, pool, words};

    /// Without it whoever types 200 for 20 pays for 200 machines, however soon it is put right; or a machine that is bought already
    /// would be forgotten.
    #[tokio::test(flavor = "current_thread")]
    async fn what_nobody_sent_is_withdrawn() {
        let world = TestFleet::new(vec![pool("a", 1, 10)]);
        world.order("i0", "a");
        world.advance(1).await;
        for id in ["i1", "i2", "i3", "i4"] {
            world.order(id, "a");
        }
        let sent = SentOrders::default();
        assert!(sent.send(&world.instance("i4").id));
        let fail = |id: &str| format!("fail {id} FAILURE_KIND_LAUNCH_TIMEOUT");
        let fleet = world.fleet();
        let withdrawn = words(&withdraw(&fleet, &sent));
        assert_eq!(
            withdrawn,
            ["i3", "i2", "i1"].map(fail),
            "i0 may have been sent by an earlier leader"
        );
        assert!(!sent.send(&world.instance("i1").id), "a call that waited for its turn");
        // The log did not take it, and the pool wants more now.
        let (pool, target) = ("a".to_owned(), 10);
        world.accept(Kind::ScalePool(ScalePool { pool, target, ..ScalePool::default() }));
        let again = words(&withdraw(&world.fleet(), &sent));
        assert_eq!(again, ["i1", "i2", "i3"].map(fail), "they would stay open");
    }

    /// Without it machines would be bought for a pool that an operator has just frozen.
    #[tokio::test(flavor = "current_thread")]
    async fn a_pause_withdraws_all_of_a_pool() {
        let world = TestFleet::new(vec![pool("a", 5, 10)]);
        world.advance(1).await;
        world.order("i1", "a");
        let sent = SentOrders::default();
        assert!(withdraw(&world.fleet(), &sent).is_empty());
        let pool = "a".to_owned();
        world.accept(Kind::PausePool(PausePool { pool, paused: true, ..PausePool::default() }));
        assert_eq!(withdraw(&world.fleet(), &sent).len(), 1);
    }
}
