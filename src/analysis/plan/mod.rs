//! The leader's planner. The log holds its results, and never runs it.
//!
//! | module | contents |
//! |---|---|
//! | `changes` | the proposals that are due |
//! | `need` | the operation that a node's conditions call for |
//! | `transition`, `step_results`, `hand_over` | the next change of an operation |
//! | `clocks` | the time that a node's jobs have left |
//! | `decision`, `remedy` | whether the next step may start, or what it waits for |
//! | `clearance`, `permission`, `command_permit` | the proofs that an action, an eviction or an agent needs to end work |

pub(crate) mod changes;
pub(crate) mod clearance;
pub(crate) mod clocks;
pub(crate) mod command_permit;
pub(crate) mod decision;
pub(crate) mod hand_over;
pub(crate) mod need;
pub(crate) mod permission;
pub(crate) mod remedy;
pub(crate) mod step_results;
pub(crate) mod transition;
pub(crate) mod untested;
