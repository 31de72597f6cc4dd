//! The provider interface for launching and terminating machines, and its implementations.
//!
//! | File | Contents |
//! |---|---|
//! | [`Provider`] (`contract.rs`) | The interface: launch, get, list, terminate, instance types |
//! | [`Order`], [`OrderSpec`] (`order.rs`) | A launch request and its exact serialized form |
//! | [`Machine`] (`machine.rs`), [`InstanceType`] (`instance_type.rs`) | Response types |
//! | [`ProviderError`], [`RetryAdvice`] (`error.rs`) | Errors and whether to retry them |
//! | [`Reservation`], [`MachineEnd`] (`capacity.rs`) | Capacity that is reserved or limited in time |
//! | [`MachineLocation`] (`location.rs`), `location_queries` | A machine's switches and NVLink domain, and when they are queried |
//! | [`labels`] | The tags on every machine |
//! | [`catalogue`] | Abstract instance types and their names on each cloud |
//! | `architecture.rs` | The CPU architectures of instance types and of agent builds |
//! | [`selection`] | The order in which a pool's providers are tried |
//! | `launch` | The zones, reservations and contents of a pool's launch requests |
//! | `drift` | Finds machines that no longer match their pool's configuration |
//! | [`registry`] | Builds providers from their configuration |
//! | [`http`] | Any cloud that implements the HTTP provider protocol |
//! | `lambda`, `aws`, `gcp` | Native cloud APIs |
//! | `static_hosts` | Existing hosts, managed over SSH |
//! | `docker`, `kubernetes` | Containers and Pods, with shared code in `container.rs` |
//! | `cloud.rs`, `call_kind.rs` | The shared HTTP client: bounded time and size, no redirects |
//! | `user_data` | The script that new machines run on first boot |
//! | `join_key` | The credential with which a new machine registers |
//! | `call_counts`, `timestamp` | Counts of provider calls, and the time formats of cloud APIs |
//! | `set_up` | Determines which machines the leader sets up over SSH |
//! | [`fake`] | In-process simulated machines |
//! | [`CustomProviders`] (`custom.rs`) | Providers from an embedding application, with panic and timeout protection (`guarded.rs`) |
//!
//! Each `InstanceId` identifies exactly one launch request. It is generated and logged before the
//! provider is called, and serves as the call's idempotency key. Providers never retry. The caller
//! decides based on [`ProviderError::conclusion`], and retries with the same key and the same
//! bytes.

pub mod catalogue;
pub mod fake;
pub mod http;
#[doc(hidden)]
pub mod join_key;
pub mod labels;
#[doc(hidden)]
pub mod launch;
pub mod power;
mod redfish;
pub mod registry;
pub mod selection;

mod architecture;
mod aws;
mod call_counts;
mod call_kind;
mod capacity;
mod cloud;
mod container;
mod contract;
mod custom;
mod docker;
#[doc(hidden)]
pub mod drift;
mod environment;
mod error;
mod gcp;
mod guarded;
mod instance_type;
mod kubernetes;
mod lambda;
#[cfg(test)]
mod launch_ambiguity_test;
mod location;
#[doc(hidden)]
pub mod location_queries;
mod machine;
mod order;
#[doc(hidden)]
pub mod set_up;
mod static_hosts;
mod stopped;
#[doc(hidden)]
pub mod timestamp;
#[doc(hidden)]
pub mod user_data;

#[doc(hidden)]
pub use self::call_counts::CallCounts;
pub use aws::configured_aws_regions;
#[doc(hidden)]
pub use aws::{ec2_machine, signed_by};
pub use capacity::{MachineEnd, Reservation};
#[doc(hidden)]
pub use cloud::{LISTING_LAG, observes};
pub use contract::{CallRate, HostFault, OrderCheck, Provider, Restart, Termination};
#[doc(hidden)]
pub use contract::{Claims, ScalingGroups};
pub use custom::{CustomProviderFactory, CustomProviders};
pub use error::{ProviderError, RetryAdvice};
#[doc(hidden)]
pub use gcp::label_value;
pub use instance_type::InstanceType;
pub use location::MachineLocation;
pub use machine::{Machine, MachineState};
#[doc(hidden)]
pub use order::OrderTerms;
pub use order::{Order, OrderSpec};
