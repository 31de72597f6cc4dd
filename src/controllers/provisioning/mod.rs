//! Launches instances until each pool reaches its target.
//!
//! | file | contents |
//! |---|---|
//! | `unresolved_launches` | `UnresolvedLaunches`: launch requests with an unknown outcome |
//! | `launch_planner` | `LaunchPlanner`: picks provider, region and zone |
//! | `shortage` | plans launches for pools that are below their target |
//! | `budget` | the launches still allowed once a pool's cost budget is spent |
//! | `launch_response` | converts a provider's launch response into proposals |
//! | `withdrawal` | withdraws pending launch requests that are no longer needed |
//! | `launch_attempt` | `LaunchAttempt`: one call that sends a launch request |
//! | `boot_watch` | `BootWatch`: whether launched machines are still booting |
//! | `provisioner` | the controller that launches instances |
//! | `provisioning_delay` | the typical time from launch request to ready node |
//! | `stale_instances` | the controller that fails instances whose node never registers |

mod boot_watch;
mod budget;
mod launch_attempt;
pub(super) mod launch_planner;
pub(super) mod launch_response;
pub(super) mod provisioner;
pub(super) mod provisioning_delay;
mod sent_launches;
pub(super) mod shortage;
pub(super) mod stale_instances;
pub(super) mod unresolved_launches;
mod withdrawal;
