//! The Google Compute Engine provider (`type: gcp`). It uses REST API v1:
//! <https://cloud.google.com/compute/docs/reference/rest/v1>.
//!
//! A machine is identified by its name, which is the Navarch instance ID. The machine can read its
//! name from the metadata service, and Google rejects a second machine with the same name.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `operation.rs` | Waits for asynchronous operations, which can fail after being accepted |
//! | `deletion.rs` | Deletes a machine, and reads the result |
//! | `insert.rs` | Converts a launch request to an instance resource |
//! | `wire.rs` | Response types |
//! | `errors.rs` | Maps Google's errors to provider errors |
//! | `access.rs` | Access tokens for a service account, a user or the instance |
//! | `federation.rs` | Access tokens by federation or impersonation |
//! | `launch.rs`, `check.rs` | Sends a launch request, or tests it |
//! | `template.rs`, `reservations.rs` | Instance templates, and reservations |

mod access;
mod check;
mod deletion;
mod errors;
mod federation;
mod insert;
mod launch;
mod operation;
mod provider;
#[cfg(test)]
mod provider_test;
mod reservations;
mod template;
mod wire;

#[doc(hidden)]
pub use insert::label_value;
pub(super) use provider::GcpProvider;
