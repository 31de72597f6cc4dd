//! Follows the progress of drains.
//!
//! | module | contents |
//! |---|---|
//! | `drainer` | the controller that reports drains to the workload system and completes them |
//! | `drains` | the proposals that accept, finish and reopen drains |
//! | `drain_backoff` | `DrainBackoff`: delays new drains of nodes whose drain was refused |

pub(crate) mod drain_backoff;
pub(crate) mod drainer;
pub(crate) mod drains;
