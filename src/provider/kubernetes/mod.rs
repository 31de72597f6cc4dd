//! The Kubernetes provider (`type: kubernetes`), which runs Pods as machines on GPU clusters such
//! as CoreWeave's.
//!
//! A Pod is named after its instance ID, and the cluster rejects duplicate names. Deleting a Pod
//! frees its name, so launches are not idempotent and each request is sent only once. All labels
//! are also stored in an annotation, because Kubernetes rejects some of them as labels.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `connection.rs` | The client and its credentials |
//! | `pod.rs` | Request and response types |
//! | `errors.rs` | Maps Kubernetes errors to provider errors |

mod connection;
mod errors;
mod pod;
mod provider;
#[cfg(test)]
mod provider_test;

pub(super) use provider::KubernetesProvider;
