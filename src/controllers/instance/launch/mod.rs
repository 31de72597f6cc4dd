//! Launches instances until each pool reaches its target.
//!
//! | module | contents |
//! |---|---|
//! | `unresolved_launches` | `UnresolvedLaunches`: launch requests with an unknown outcome |
//! | `launch_planner` | `LaunchPlanner`: picks provider, region and zone |
//! | `shortage` | plans launches for pools that are below their target |
//! | `launch_response` | converts a provider's launch response into proposals |
//! | `withdrawal` | withdraws pending launch requests that are no longer needed |
//! | `launch_attempt` | `LaunchAttempt`: one call that sends a launch request |
//! | `boot_watch` | `BootWatch`: whether launched machines are still booting |
//! | `earlier_cluster` | pauses an empty group that finds an earlier cluster |
//! | `provisioner` | the controller that launches instances |
//! | `provisioning_delay` | the typical time from launch request to ready node |
//! | `stale_instances` | the controller that fails instances whose node never registers |

mod boot_watch;
pub(crate) mod earlier_cluster;
mod launch_attempt;
pub(crate) mod launch_planner;
pub(crate) mod launch_response;
pub(crate) mod provisioner;
pub(crate) mod provisioning_delay;
mod sent_launches;
pub(crate) mod shortage;
pub(crate) mod stale_instances;
pub(crate) mod unresolved_launches;
mod withdrawal;
