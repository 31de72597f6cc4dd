//! The Kubernetes scheduler integration.
//!
//! | module | purpose |
//! |---|---|
//! | `api` | requests, paginated lists and errors |
//! | `node` | a node's machine IDs and cordon state |
//! | `pod` | which Pods count as work, and which can be rescheduled |
//! | `waiting`, `gang`, `devices`, `quantity` | what pending Pods need |
//! | `hold`, `evict`, `health` | updates to nodes and Pods |
//!
//! # Which Pods count as work
//!
//! A machine is kept for Pods whose progress would be lost, and for Pods that use devices: an
//! extended resource, such as a GPU, or a resource claim. Other Pods, such as those of `CoreDNS`,
//! are rescheduled elsewhere. If they counted as work, no pool would ever scale down.
//!
//! | Pod | counts as work | evicted by [`Eviction::Graceful`] |
//! |---|---|---|
//! | owned by a `DaemonSet`, annotated `daemonset-pod`, static, or terminated | no | no |
//! | owned by a `ReplicaSet`, `StatefulSet` or `ReplicationController`, or annotated `safe-to-evict: "true"`, without devices | only while terminating on a cordoned node | yes |
//! | the same, but tolerates Navarch's taint and would return | no | no |
//! | the same owners, with devices | yes | yes |
//! | owned by a `Job` or another kind, or without an owner | yes | no, it may finish |
//! | annotated `safe-to-evict: "false"` or `do-not-disrupt: "true"` | yes | no, it may finish |
//!
//! A node without work may therefore still have other Pods to evict. [`Scheduler::evict`] fails
//! with their names until they are gone or, after the deadline, until they are terminating.
//! [`Eviction::Everything`] evicts all Pods except those in the first and third rows.

mod api;
#[cfg(test)]
mod api_test;
mod devices;
mod evict;
#[cfg(test)]
mod evict_test;
#[cfg(test)]
mod fuzz_test;
mod gang;
mod health;
mod hold;
#[cfg(test)]
mod mock_server;
mod node;
mod pod;
#[cfg(test)]
mod pod_test;
mod quantity;
mod snapshot;
#[cfg(test)]
mod snapshot_test;
mod waiting;

use std::{path::PathBuf, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_host::{Clock, Environment};
use reqwest::StatusCode;
use serde_json::json;

use self::{
    api::{Api, Status, refused},
    node::Node,
    pod::{NOT_TERMINATED, Pod},
};
use crate::{Eviction, Scheduler, SchedulerError, Snapshot};

/// Options for connecting to a Kubernetes cluster.
pub struct KubernetesOptions {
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

/// A scheduler client for a Kubernetes cluster.
pub struct Kubernetes {
    api: Api,
}

impl Kubernetes {
    /// Creates a client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the options or the kubeconfig are invalid.
    pub fn new(options: KubernetesOptions) -> Result<Self, SchedulerError> {
        Api::new(options).map(|api| Self { api }).map_err(SchedulerError::Refused)
    }
}

#[async_trait]
impl Scheduler for Kubernetes {
    fn name(&self) -> &'static str {
        "Kubernetes"
    }

    fn poll_interval(&self) -> Duration {
        Duration::from_secs(2)
    }

    /// A new node makes kube-scheduler retry a Pod after a backoff of at most 10 seconds
    /// (`podMaxBackoffSeconds` in "kube-scheduler Configuration (v1)").
    fn placement_time(&self) -> Duration {
        Duration::from_secs(30)
    }

    async fn snapshot(&self) -> Result<Snapshot, SchedulerError> {
        let nodes = self.api.list("nodes", "", |node: Node| Some(Arc::new(node))).await?;
        let pods = self.api.list("pods", NOT_TERMINATED, |pod: Pod| Some(Arc::new(pod))).await?;
        let devices = devices::Devices::new(&[], &[], &[]);
        Ok(snapshot::build(&nodes, &pods, Some(&devices), self.api.clock().wall_ms()))
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        hold::set_taint(&self.api, node, Some(reason)).await
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        hold::set_taint(&self.api, node, None).await
    }

    async fn evict(&self, node: &str, eviction: Eviction) -> Result<(), SchedulerError> {
        evict::evict(&self.api, node, eviction).await
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        let reply = self.api.delete(&["api", "v1", "nodes", node], &json!({})).await?;
        match reply.status {
            code if code.is_success() => Ok(()),
            StatusCode::NOT_FOUND if Status::read(&reply.body).is_missing("nodes") => Ok(()),
            _ => Err(refused(&reply)),
        }
    }

    async fn report_health(&self, node: &str, why: &str) -> Result<(), SchedulerError> {
        health::update_condition(&self.api, node, why).await
    }
}
