//! Simulated machines.
//!
//! | File | Contents |
//! |---|---|
//! | [`SimulatedCloud`] (`cloud.rs`) | The pure state of all machines, shared with the fake cloud |
//! | [`Ordered`], [`Terminated`], [`Filter`], [`Page`] (`responses.rs`) | Request and response types |
//! | `capacity_outages.rs` | Instance types that currently have no capacity |
//! | [`CloudFault`] (`cloud_fault.rs`) | Cloud-wide injected faults |
//! | `machine_record.rs` | The lifetime record of one machine |
//! | [`CloudOptions`] (`options.rs`) | Delays, capacities and instance types |
//! | [`Refusal`] (`refusal.rs`) | Reasons for rejecting a launch request |
//! | [`MachineHost`] (`host.rs`) | Starts an agent on each machine after its boot delay |
//! | [`AgentLauncher`], [`AgentHandle`] (`booter.rs`) | The interface for starting and stopping agents |
//! | [`FakeProvider`] (`provider.rs`) | An in-process `Provider` built from the cloud and the host |

mod booter;
mod capacity_outages;
mod cloud;
mod cloud_fault;
#[cfg(test)]
mod cloud_test;
mod host;
mod machine_record;
mod options;
mod places;
mod provider;
mod refusal;
mod responses;

pub use booter::{AgentHandle, AgentLauncher, NoAgents};
pub use cloud::SimulatedCloud;
pub use cloud_fault::CloudFault;
pub use host::MachineHost;
pub use options::CloudOptions;
#[doc(hidden)]
pub use options::MachineIds;
pub use provider::FakeProvider;
pub use refusal::Refusal;
pub use responses::{Filter, Ordered, Page, Terminated};
