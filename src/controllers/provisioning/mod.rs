//! From a pool's target to running instances.
//!
//! | file | holds |
//! |---|---|
//! | `unresolved_orders` | `UnresolvedOrders`: orders that may have bought an instance |
//! | `placement_state` | where a pool's machines are, and the zone of the next one |
//! | `purchase_planner` | `PurchasePlanner`: picks provider, region and zone |
//! | `shortage` | what pools lack |
//! | `budget` | what a pool may still buy when its budget is spent |
//! | `order_answer` | what a provider's answer to an order means for its record |
//! | `withdrawal` | open launch requests that are no longer needed |
//! | `launch_attempt` | `LaunchAttempt`: one call that sends a launch request |
//! | `boot_watch` | `BootWatch`: whether launched machines are still booting |
//! | `provisioner` | controller: a pool has as many instances as its target |
//! | `provisioning_delay` | how long an order takes until its node works |
//! | `stale_instances` | controller: an instance whose node never registers is failed |

mod boot_watch;
mod budget;
mod launch_attempt;
pub(super) mod order_answer;
mod placement_state;
pub(super) mod provisioner;
pub(super) mod provisioning_delay;
pub(super) mod purchase_planner;
mod sent_orders;
pub(super) mod shortage;
pub(super) mod stale_instances;
pub(super) mod unresolved_orders;
mod withdrawal;
