//! Launches, sets up, adopts and terminates machines.
//!
//! | module | contents |
//! |---|---|
//! | `ownership` | determines which provider a listed machine belongs to |
//! | `terminator` | the controller that terminates failed and terminating instances |
//! | `inherited` | checks the terminations that an earlier feature level decided |
//! | `adopter` | the controller that creates records for unknown machines after a restore |
//! | `launch` | launches instances until each pool reaches its target |
//! | `bootstrap` | sets up new machines over SSH |
//! | `orphan` | finds orphaned and vanished machines |

mod acts;
pub(crate) mod adopter;
pub(crate) mod bootstrap;
mod inherited;
pub(crate) mod launch;
pub(crate) mod objections;
pub(crate) mod orphan;
mod ownership;
mod termination_call;
pub(crate) mod terminator;
