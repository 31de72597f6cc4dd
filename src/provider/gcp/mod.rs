//! Google Compute Engine (provider `type: gcp`), by its REST API v1: <https://cloud.google.com/compute/docs/reference/rest/v1>.
//!
//! A machine is known by its name, which is our id of the order: it is the name that the machine can read, and a second one of that
//! name cannot be made beside it.
//!
//! | file | what is there |
//! |---|---|
//! | `provider.rs` | the questions |
//! | `operation.rs` | changes, which are accepted first and may be refused later |
//! | `insert.rs` | from an order to a machine's description |
//! | `wire.rs` | answers |
//! | `conclude.rs` | from its errors to ours |
//! | `access.rs` | access tokens: of a service account, a person, or the machine |

mod access;
mod conclude;
mod insert;
mod operation;
mod provider;
mod wire;

#[doc(hidden)]
pub use insert::label_value;
pub(super) use provider::GcpProvider;
