//! Whether a node has work, and whether Navarch may end it.
//!
//! The leader asks a node's witnesses: its workload system and its agent. Their answers are never
//! stored.
//!
//! | module | contents |
//! |---|---|
//! | `witnesses` | combines the witnesses' answers into one observation |
//! | `permission` | the deadlines after which work may be ended |
//! | `scope` | the part of a node that a repair disturbs |
//! | `dead_work` | the early deadline after a fault that stops work |
//! | `clearance` | the rule: act if the node is free, or if a deadline has passed |
//! | `jobs` | descriptions and records of jobs |
//! | `removal` | disables one rule in a test |

pub(crate) mod clearance;
pub(crate) mod dead_work;
pub(crate) mod jobs;
pub(crate) mod permission;
pub(crate) mod removal;
pub(crate) mod scope;
pub(crate) mod witnesses;
