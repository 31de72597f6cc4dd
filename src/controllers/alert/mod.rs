//! Raises an alert for each problem that lasts, and sends it to the configured webhook.
//!
//! | module | contents |
//! |---|---|
//! | `sources` | the problems that only the leader can detect |
//! | `outdated_agents` | the problem of agents that are too old |
//! | `alerts` | the controller that records those problems, and firing and resolved alerts |
//! | `acknowledgments` | finds the acknowledgments that are over |
//! | `alert_sender` | the controller that sends alerts to the configured webhook |

mod acknowledgments;
pub(crate) mod alert_sender;
pub(crate) mod alerts;
pub(crate) mod outdated_agents;
pub(crate) mod sources;

#[cfg(test)]
mod acknowledgments_test;
#[cfg(test)]
mod problems_test;
