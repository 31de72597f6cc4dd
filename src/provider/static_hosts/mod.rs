//! The provider for existing hosts (`type: static`). A launch claims a free host, and a termination
//! releases it.
//!
//! A claim is a file on the host itself. It is created over SSH, never overwrites another claim,
//! and holds the instance ID and all labels. A host therefore has at most one claim regardless of
//! leader changes, and a new leader finds all claims by polling the hosts.
//!
//! A claimed host runs the launch request's user data as a script, because there is no boot at
//! which cloud-init would read it. The script writes the same files and runs the same installer as
//! the cloud-config of other providers. It also leaves a script that stops the agent when the host
//! is released.
//!
//! If a launch's response is lost, the retry checks the host that the request was sent to. A new
//! leader does not know that host and claims another one if it is unreachable at that moment. When
//! the first host returns, its claim is listed as a separate machine, and the orphan sweep releases
//! it.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `rack.rs` | The set of hosts and their cached status |
//! | `host.rs` | One host and its status report |
//! | `script.rs`, `host.sh` | The scripts that run on a host |
//! | `ssh.rs` | Runs scripts over SSH |

mod host;
mod provider;
#[cfg(test)]
mod provider_test;
mod rack;
mod script;
mod ssh;
#[cfg(test)]
mod testing;

pub(super) use provider::StaticProvider;
pub(super) use script::{agent_script, check_user_data};
