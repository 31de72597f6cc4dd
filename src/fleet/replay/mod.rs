//! The rules and texts of older feature levels. No group runs at those levels, but stored logs
//! contain their entries, and must replay to the same state. These results can never change.

mod convert;
pub(crate) mod cordon_node;
pub(crate) mod deadlines;
pub(crate) mod drain_node;
pub(crate) mod faults;
pub(crate) mod feature;
pub(crate) mod gate;
mod health;
pub(crate) mod histories;
pub(crate) mod instances;
pub(crate) mod messages;
pub(crate) mod nodes;
pub(crate) mod observations;
pub(crate) mod planner;
pub(crate) mod proposals;
mod uncordon_node;
pub(crate) mod upgrade;
pub(crate) mod verdicts;
pub(crate) mod wording;
