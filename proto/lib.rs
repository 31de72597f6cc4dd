//! The messages and services of Navarch, generated from this crate's `.proto` files.
//!
//! | module | contents |
//! |---|---|
//! | [`api`] | the client API, for agents, the CLI and others (`navarch.*`) |
//! | [`fleet`] | the log and snapshots (`navarch.fleet.v1`) |
//! | [`peer`] | communication between replicas (`navarch.peer.v1`) |
//! | [`frame`] | gRPC message framing |
//! | [`lineage`] | which group manages a fleet after a restore |
//! | [`timestamp`] | conversion between protobuf timestamps and Unix milliseconds |

#![allow(
    missing_docs,
    unreachable_pub,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    clippy::cast_possible_truncation,
    reason = "generated code; the .proto files hold the documentation"
)]

mod act;
mod attachment;
pub mod frame;
mod gpu_metrics;
mod instance_types;
pub mod lineage;
mod spec;
pub mod timestamp;

/// The `navarch` protobuf package. Modules are nested like the protobuf packages, because the
/// generated code relies on that layout.
#[allow(clippy::all, reason = "generated code")]
pub mod navarch {
    tonic::include_proto!("navarch");

    pub mod fleet {
        pub mod v1 {
            tonic::include_proto!("navarch.fleet.v1");
        }
    }

    pub mod peer {
        pub mod v1 {
            tonic::include_proto!("navarch.peer.v1");
        }
    }
}

/// For each message of a proposal, a function that returns the highest feature level among the
/// fields that are set. The levels are the `(navarch.level)` options in the `.proto` files.
#[doc(hidden)]
#[allow(clippy::all, reason = "generated code")]
pub mod levels {
    include!(concat!(env!("OUT_DIR"), "/levels.rs"));
}

#[doc(hidden)]
pub use attachment::Attachment;
#[doc(hidden)]
pub use instance_types::InstanceTypeNames;
pub use navarch as api;
pub use navarch::fleet::v1 as fleet;
pub use navarch::peer::v1 as peer;

// `ProviderSpec` implements `Eq` and `Hash`, so its `StaticHost` entries must too. `Eq` is sound
// because the configuration rejects a NaN price.
impl Eq for fleet::StaticHost {}

impl std::hash::Hash for fleet::StaticHost {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.address.hash(state);
    }
}

/// All `.proto` files as an encoded `google.protobuf.FileDescriptorSet`, for reflection and JSON.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
