//! The options of the Kubernetes client.

use std::{path::PathBuf, time::Duration};

use navarch_host::{Clock, Environment};

/// Options for connecting to a Kubernetes cluster.
pub struct KubernetesOptions {
    /// Whether Navarch's taint has the key that cluster-autoscaler disregards, if the Pods allow that.
    pub uses_status_taint: bool,
    /// The path of a kubeconfig file. If `None`, the in-cluster configuration is used.
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context. An empty string selects the current context.
    pub context: String,
    /// The timeout for one API request.
    pub timeout: Duration,
    /// The clock for timeouts and timestamps.
    pub clock: Clock,
    /// The environment variables from which the in-cluster configuration is read.
    pub environment: Environment,
}
