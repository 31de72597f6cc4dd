//! The Docker provider (`type: docker`), which runs local containers as machines for trying out
//! Navarch. It uses the Engine API: <https://docs.docker.com/reference/api/engine/>.
//!
//! Launches are idempotent because a container is named after its instance ID and the daemon
//! rejects duplicate names. Removing a container would free its name, so a terminated container is
//! only stopped until it is a day old. By then its launch request is too old to be resent.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `wire.rs` | Request and response types |

mod provider;
#[cfg(test)]
mod provider_test;
mod wire;

pub(super) use provider::DockerProvider;
