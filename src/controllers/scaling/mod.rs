//! Sets pool sizes and scales pools down.
//!
//! | file | contents |
//! |---|---|
//! | `autoscaler` | the controller that sets each pool's target from its strategy and limits |
//! | `scale_down` | the controller that drains and terminates instances above the target |
//! | `removals` | creates and cancels the operations that remove surplus machines |
//! | `spares` | the controller that activates spares and turns surplus nodes into spares |
//! | `retirement` | the controller that deletes removed pools and providers once they are empty |

pub(super) mod autoscaler;
mod removals;
pub(super) mod retirement;
pub(super) mod scale_down;
pub(super) mod spares;
#[cfg(test)]
mod unknown_utilization_test;
