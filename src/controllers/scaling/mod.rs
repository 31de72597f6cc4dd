//! The size of pools.
//!
//! | file | holds |
//! |---|---|
//! | `autoscaler` | controller: a pool's target is what its strategy says, within its limits |
//! | `scale_down` | controller: what a pool has above its target is drained and terminated |
//! | `spares` | controller: spares step in, and nodes above the target become spares |
//! | `retirement` | controller: a pool or provider that no file has any more goes after its last instance |

pub(super) mod autoscaler;
pub(super) mod retirement;
pub(super) mod scale_down;
pub(super) mod spares;
#[cfg(test)]
mod unknown_utilization_test;
