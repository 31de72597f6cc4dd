use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordLaunchGroups};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    pool::{cooldown::Cooldown, model::Pool},
    proposal::shared,
    state::FleetState,
};

/// Replaces a pool's launch groups. Requires feature level 3.
pub(crate) fn apply(
    proposal: RecordLaunchGroups,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_revision(&format!("pool {}", pool.name), proposal.pool_revision, pool.revision)?;
    let groups = proposal.groups.filter(|all| all.active.is_some() || all.deferred.is_some());
    let mut after = Pool { launch_groups: groups.map(Arc::new), ..(*pool).clone() };
    if after.gang_limit() != pool.gang_limit() {
        // A cooldown would keep released machines, or delay the next attempt.
        (after.cooldown, after.revision) = (Cooldown::default(), pool.revision.next());
        let event = Event::new(EventKind::LaunchGroupChanged, Subject::Pool(pool.name.as_str()));
        context.emit(event.reason(&proposal.reason));
    }
    state.pools.insert(after.name.clone(), Arc::new(after));
    Ok(Accepted::default())
}
