//! Records why a pool's automatic actions are suspended.

use std::sync::Arc;

use navarch_proto::fleet::Accepted;

use crate::{
    event::{Context, Event, EventKind, Subject},
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared::{accepted_pool, pool},
    state::FleetState,
    text::stored,
};

/// Describes one way to suspend automatic actions on a pool. The pool stores the reason for the
/// suspension as a string, which is empty if the actions are not suspended.
pub(super) struct Hold {
    /// The field's name in events.
    pub(super) field: &'static str,
    /// Accesses the reason field in a pool's record.
    pub(super) reason_of: fn(&mut Pool) -> &mut Arc<str>,
    /// The event emitted when the pool's actions are suspended, or the reason changes.
    pub(super) held: EventKind,
    /// The event emitted when the pool's actions resume.
    pub(super) released: EventKind,
}

/// Sets or clears the reason that a pool's launches, replacements or scale-down are suspended.
pub(super) fn record_hold(
    hold: &Hold,
    name: &str,
    reason: &str,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let pool = pool(state, name)?;
    let reason = stored(reason, MAX_REASON_BYTES);
    let mut after = (*pool).clone();
    let before = std::mem::replace((hold.reason_of)(&mut after), Arc::clone(&reason));
    if before != reason {
        let kind = if reason.is_empty() { hold.released } else { hold.held };
        let event = Event::new(kind, Subject::Pool(pool.name.as_str()))
            .reason(&reason)
            .change(hold.field, &before, &reason);
        context.emit(event);
        after.revision = after.revision.next();
        state.pools.insert(pool.name.clone(), Arc::new(after));
    }
    Ok(accepted_pool(state, pool.name.as_str()))
}
