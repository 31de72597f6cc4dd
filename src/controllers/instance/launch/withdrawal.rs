//! Withdraws pending launch requests that their pool no longer needs.

use std::{cmp::Reverse, sync::Arc};

use navarch_fleet::{FleetState, Instance, InstanceState, Pool};
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_provider::observes;

use super::sent_launches::SentLaunches;

/// Returns proposals that fail the unneeded launch requests that no provider has accepted.
pub(crate) fn withdraw(fleet: &FleetState, sent: &SentLaunches) -> Vec<Kind> {
    let fail = |(request, reason): (&Arc<Instance>, &str)| {
        Kind::FailInstance(FailInstance {
            instance_id: request.id.to_string(),
            kind: FailureKind::Withdrawn.into(),
            reason: format!(
                "the launch request was withdrawn before a provider accepted it: {reason}"
            ),
            instance_revision: 0,
            ..FailInstance::default()
        })
    };
    let unneeded = unneeded(fleet, sent).into_iter();
    unneeded.filter(|(request, _)| sent.withdraw(fleet, request)).map(fail).collect()
}

/// Returns the unneeded launch requests of all pools, each with a reason.
pub(super) fn unneeded<'a>(
    fleet: &'a FleetState,
    sent: &SentLaunches,
) -> Vec<(&'a Arc<Instance>, &'static str)> {
    if fleet.instance_count_in_state(InstanceState::Provisioning) == 0 {
        return Vec::new();
    }
    fleet.pools().flat_map(|pool| unneeded_in(fleet, pool, sent)).collect()
}

/// Returns whether a launch request is still pending and may be sent.
pub(super) fn is_needed(fleet: &FleetState, request: &Instance, sent: &SentLaunches) -> bool {
    let record = fleet.instance(request.id.as_str());
    let is_open = record.is_some_and(|record| record.state == InstanceState::Provisioning);
    let pool = fleet.pool(request.pool.as_str());
    let mut unneeded = pool.into_iter().flat_map(|pool| unneeded_in(fleet, pool, sent));
    is_open && !unneeded.any(|(other, _)| other.id == request.id)
}

/// Selects a pool's unneeded launch requests. Among those above the target, unsent requests go
/// first, newest first.
fn unneeded_in<'a>(
    fleet: &'a FleetState,
    pool: &Pool,
    sent: &SentLaunches,
) -> Vec<(&'a Arc<Instance>, &'static str)> {
    const ENOUGH: &str = "the pool has enough instances without this launch request";
    let counts = fleet.pool_counts(pool.name.as_str());
    if counts.provisioning == 0 {
        return Vec::new();
    }
    let withdrawn = sent.withdrawn();
    let cancelled = |request: &Instance| {
        if let Some(pause) = fleet.pause_of(pool.name.as_str()) {
            Some(pause.cause())
        } else if fleet.pool_restriction(pool.name.as_str()).is_some() {
            Some("the pool's mode does not allow launches")
        } else if fleet.provider_spec(request.provider.as_str()).is_some_and(observes) {
            Some("the requested provider is in observe mode, which does not launch machines")
        } else {
            // Once this leader has decided to withdraw a launch request, the decision is final,
            // even if the pool's target rises before the withdrawal is committed.
            withdrawn.contains(&request.id).then_some(ENOUGH)
        }
    };
    let (mut unneeded, mut others) = (Vec::new(), Vec::new());
    let open = fleet.instances_in_state(InstanceState::Provisioning);
    for request in open.filter(|request| request.pool == pool.name) {
        match cancelled(request) {
            Some(reason) => unneeded.push((request, reason)),
            None if is_replacement(fleet, request) => {}
            None => others.push(request),
        }
    }
    let surplus = counts.size().saturating_sub(fleet.wanted_size(pool)) as usize;
    let surplus = surplus.saturating_sub(unneeded.len());
    if surplus > 0 {
        others.sort_by_cached_key(|request| {
            Reverse((sent.is_unsent(fleet, request), request.created_at, request.id.clone()))
        });
        unneeded.extend(others.into_iter().take(surplus).map(|request| (request, ENOUGH)));
    }
    unneeded
}

/// Returns whether a launch request replaces a running instance, in which case it does not add to
/// the pool's size.
fn is_replacement(fleet: &FleetState, request: &Instance) -> bool {
    let old = request.replaces.as_ref().and_then(|id| fleet.instance(id.as_str()));
    old.is_some_and(|old| old.is_being_replaced())
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::{PausePool, ScalePool};

    use super::*;
    use crate::testing::{TestFleet, pool, spec, words};

    #[tokio::test(flavor = "current_thread")]
    async fn only_unsent_surplus_launch_requests_are_withdrawn() {
        let world = TestFleet::with_spec(spec(vec![pool("a", 1, 10)]));
        world.order("i0", "a");
        world.advance(1).await;
        for id in ["i1", "i2", "i3", "i4"] {
            world.order(id, "a");
        }
        let sent = SentLaunches::default();
        assert!(sent.send(&world.instance("i4").id));
        let fail = |id: &str| format!("fail {id} FAILURE_KIND_WITHDRAWN");
        let fleet = world.fleet();
        let withdrawn = words(&withdraw(&fleet, &sent));
        assert_eq!(
            withdrawn,
            ["i3", "i2", "i1"].map(fail),
            "i0 may have been sent by an earlier leader"
        );
        assert!(!sent.send(&world.instance("i1").id), "a withdrawn request must not be sent");
        // The pool's target rises before the withdrawals of the launch requests are committed.
        let (pool, target) = ("a".to_owned(), 10);
        world.accept(Kind::ScalePool(ScalePool { pool, target, ..ScalePool::default() }));
        let again = words(&withdraw(&world.fleet(), &sent));
        assert_eq!(
            again,
            ["i1", "i2", "i3"].map(fail),
            "the requests would otherwise stay pending forever"
        );
    }

    #[tokio::test(flavor = "current_thread")]
    async fn pausing_pool_withdraws_its_unsent_launch_requests() {
        let world = TestFleet::new(vec![pool("a", 5, 10)]);
        world.advance(1).await;
        world.order("i1", "a");
        let sent = SentLaunches::default();
        assert!(withdraw(&world.fleet(), &sent).is_empty());
        let pool = "a".to_owned();
        world.accept(Kind::PausePool(PausePool { pool, paused: true, ..PausePool::default() }));
        assert_eq!(withdraw(&world.fleet(), &sent).len(), 1);
    }
}
