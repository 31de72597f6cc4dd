//! The data that a run collects for invariant checks.
//!
//! | file | purpose |
//! |---|---|
//! | `facts` | [`Evidence`]: plain data, which each test layer fills in as far as it can |
//! | `parts` | [`Watch`], [`Window`], [`HeartbeatWindow`], [`CutOff`], [`Receipt`]: supporting types |
//! | [`group`] | collects evidence from replicas through the API |
//! | [`cloud`] | collects the fake cloud's audit log, instances and records of agent commands |
//! | `operations` | reconstructs operations from the event log |
//! | `samples` | test fixtures |

pub mod cloud;
mod facts;
pub mod group;
pub(crate) mod operations;
mod parts;
#[cfg(test)]
pub(crate) mod samples;

pub use facts::Evidence;
pub use parts::{CutOff, HeartbeatWindow, Receipt, Watch, Window};
