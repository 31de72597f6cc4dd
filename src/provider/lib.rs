//! Renting machines: what a cloud can be asked, and the clouds that can be asked it.
//!
//! | file | what is there |
//! |---|---|
//! | [`Provider`] (`contract.rs`) | the questions: order, get, list, terminate, instance types |
//! | [`Order`], [`OrderSpec`] (`order.rs`) | one purchase, and the exact bytes it is asked with |
//! | [`Machine`] (`machine.rs`), [`InstanceType`] (`instance_type.rs`) | the answers |
//! | [`ProviderError`], [`Conclusion`] (`error.rs`) | what may be concluded from a failure |
//! | [`labels`] | the tags that every machine carries |
//! | [`catalogue`] | abstract instance types and their names at each cloud |
//! | [`selection`] | in which order a pool's providers are tried |
//! | `drift` | what a pool asks for, and which of its machines are something else |
//! | [`registry`] | from a configured provider to one that can be called |
//! | [`http`] | any cloud that speaks the HTTP provider protocol |
//! | `lambda`, `aws`, `gcp` | these clouds, by their own APIs |
//! | `static_hosts` | machines of one's own, over SSH |
//! | `docker`, `kubernetes` | containers and Pods; `container.rs` is what they run |
//! | `kind.rs` | every type of provider |
//! | `cloud.rs`, `call_kind.rs` | what all of them call with: bounded in time and size, no redirects, no proxies |
//! | `user_data` | what new machines run at their first boot |
//! | `set_up` | which of them the leader sets up over SSH |
//! | [`fake`] | simulated machines in this process |
//! | [`CustomProviders`] (`custom.rs`) | those of a program that embeds the control plane, called under guard (`guarded.rs`) |
//!
//! One `InstanceId` is one order, for ever: it is minted and logged before the provider is called, and it is
//! the idempotency key of the call. A provider never retries by itself; whoever called decides by
//! [`ProviderError::conclusion`], and asks again with the same key and the same bytes.

pub mod catalogue;
pub mod fake;
pub mod http;
#[doc(hidden)]
pub mod join_key;
pub mod labels;
pub mod registry;
pub mod selection;

mod aws;
mod call_counts;
mod call_kind;
mod cloud;
mod container;
mod contract;
mod custom;
mod docker;
#[doc(hidden)]
pub mod drift;
mod error;
mod gcp;
mod guarded;
mod instance_type;
mod kind;
mod kubernetes;
mod lambda;
#[cfg(test)]
mod launch_ambiguity_test;
mod machine;
mod order;
#[doc(hidden)]
pub mod set_up;
mod static_hosts;
#[doc(hidden)]
pub mod timestamp;
#[doc(hidden)]
pub mod user_data;

#[doc(hidden)]
pub use self::call_counts::CallCounts;
#[doc(hidden)]
pub use aws::signed_by;
#[doc(hidden)]
pub use cloud::observes;
pub use contract::{CallRate, HostFault, Provider, Restart, Termination};
#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use custom::{BuildOwn, OwnProviders};
pub use custom::{CustomProviderFactory, CustomProviders};
pub use error::{Conclusion, ProviderError};
#[doc(hidden)]
pub use gcp::label_value;
pub use instance_type::InstanceType;
pub use machine::{Machine, MachineState};
#[doc(hidden)]
pub use order::OrderTerms;
pub use order::{Order, OrderSpec};
