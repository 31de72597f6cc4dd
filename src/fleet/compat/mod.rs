//! The rules and texts of older feature levels.
//!
//! Old logs must replay to the same state, so the results of these rules must never change.

mod convert;
pub(crate) mod cordon_node;
pub(crate) mod deadlines;
pub(crate) mod drain_node;
pub(crate) mod feature;
pub(crate) mod gate;
mod health;
pub(crate) mod histories;
pub(crate) mod instances;
pub(crate) mod messages;
pub(crate) mod nodes;
pub(crate) mod observations;
pub(crate) mod proposals;
pub(crate) mod repairs;
mod uncordon_node;
pub(crate) mod upgrade;
pub(crate) mod verdicts;
pub(crate) mod wording;
