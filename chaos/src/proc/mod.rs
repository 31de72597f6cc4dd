//! Manages local test processes. The harness stops only processes that it started.
//!
//! | item | purpose |
//! |---|---|
//! | [`Group`] (`group`, `watch`) | a group's replicas and fake cloud: start, kill, wipe, restart and monitor |
//! | [`GroupOptions`], [`FleetFile`] (`options`) | the group's configuration |
//! | [`Process`] (`process`) | one child process |
//! | [`Agents`], [`Agent`] (`agents`) | real agents that connect through proxies |
//! | [`CloudApi`] (`cloud_api`) | the API that the fake cloud emulates |
//! | [`Proxy`], [`Exchange`] (`proxy`) | a proxy that drops responses, blocks traffic and inspects calls |
//! | [`links`] | proxies between all processes that block or delay traffic per direction |
//! | `network`, `membership` | a group's proxies; adding and removing replicas |
//! | `cpu_limit` | a limit on the CPU time of a process |
//! | `clients` | calls to a group's replicas as an operator |
//! | `replica_paths`, `replica_config` | a replica's ports, files and configuration |
//! | [`Security`] (`security`) | the certificates and tokens of a group with TLS |
//! | [`http`] | a minimal HTTP client for probes |
//! | [`free_ports`], [`navarch_program`], [`named_program`] | finding free ports and binaries |

mod agents;
mod clients;
mod cloud_api;
mod cpu_limit;
mod group;
pub mod http;
pub mod links;
mod membership;
mod network;
mod options;
mod ports;
mod process;
mod program;
mod proxy;
mod replica_config;
mod replica_paths;
mod security;
mod watch;

pub use agents::{Agent, Agents};
pub use cloud_api::CloudApi;
pub(crate) use cpu_limit::CpuLimit;
pub use group::Group;
pub use options::{FleetFile, GroupOptions};
pub use ports::{free_base_port, free_ports};
pub use process::{Process, log_tail};
pub use program::{named_program, navarch_program};
pub use proxy::{CallObserver, Exchange, Proxy};
pub use replica_paths::ReplicaPaths;
pub use security::Security;
pub use watch::GroupView;
