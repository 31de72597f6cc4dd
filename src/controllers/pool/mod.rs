//! Sets pool sizes and scales pools down.
//!
//! | module | contents |
//! |---|---|
//! | `autoscaler` | the controller that sets each pool's target from its strategy and limits |
//! | `floors` | the size that a pool needs, whatever its strategy says |
//! | `missing_metrics` | the problem of a pool whose strategy gets no metrics |
//! | `unused_reservations` | the problem of a pool that pays on demand beside a reservation with room |
//! | `launch_groups` | the controller that moves or releases the machines of an incomplete multi-node job |
//! | `scale_down` | the controller that drains and terminates instances above the target |
//! | `removals` | creates and cancels the operations that remove surplus machines |
//! | `spares` | the controller that activates spares and turns surplus nodes into spares |
//! | `retirement` | the controller that deletes removed pools and providers once they are empty |

pub(crate) mod autoscaler;
mod floors;
pub(crate) mod launch_groups;
pub(crate) mod missing_metrics;
pub(crate) mod removals;
pub(crate) mod retirement;
pub(crate) mod scale_down;
pub(crate) mod spares;
pub(crate) mod unused_reservations;

#[cfg(test)]
mod autoscaling_metrics_test;
#[cfg(test)]
mod markets_test;
#[cfg(test)]
mod unknown_utilization_test;
