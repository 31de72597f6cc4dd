//! The interface between Raft and the replicated state.
//!
//! | module | purpose |
//! |---|---|
//! | `contract` | the [`StateMachine`] and [`StateSnapshot`] traits and their errors |
//! | `applier` | openraft's `RaftStateMachine`, which applies entries and installs snapshots |
//! | `snapshot_job` | builds a snapshot without blocking writes |

mod applier;
mod contract;
mod exclusive;
mod snapshot_job;

#[cfg(test)]
mod applier_test;
#[cfg(test)]
pub(crate) mod test_machine;

pub(crate) use applier::{Applier, apply_guarded, replace_state};
pub use contract::{ApplyFault, InstallError, StateMachine, StateSnapshot};
