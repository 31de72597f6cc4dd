//! Detects lost nodes, and reports cordons to the workload system.
//!
//! | module | contents |
//! |---|---|
//! | `cordon_notifier` | the controller that reports cordons and uncordons to the workload system |
//! | `lost_nodes` | the controller that declares silent nodes lost, except in a mass outage |
//! | `digest` | the controller that logs heartbeat digests for the next leader |

pub(crate) mod cordon_notifier;
pub(crate) mod digest;
pub(crate) mod lost_nodes;
pub(crate) mod undelivered_notices;
