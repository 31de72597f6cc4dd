//! The Kubernetes scheduler integration.
//!
//! | module | purpose |
//! |---|---|
//! | `options`, `kubeconfig`, `transport` | the cluster's address and credentials, and the `kube` client |
//! | `api`, `pages` | requests, paginated lists and errors |
//! | `watch`, `cache`, `reader` | watches, cached objects, and direct reads where a cache may lag |
//! | `snapshot` | the snapshot that results from a cluster's objects |
//! | `devices` | the objects of dynamic resource allocation |
//! | `names` | Navarch's taint, and the resource names of GPUs |
//! | `node` | a node's machine IDs and cordon state |
//! | `pod` | which Pods count as work, and which can be rescheduled |
//! | `pod_gpus` | which GPUs a Pod holds |
//! | `successors`, `spread`, `neighbors`, `volumes` | what a replica needs from another node |
//! | `waiting`, `gang`, `devices`, `quantity` | what pending Pods need |
//! | `queued` | jobs that have no Pods yet |
//! | `hold`, `evict`, `health`, `events` | updates to nodes and Pods |
//! | `gpu_clients` | the GPU Operator's daemons, and the device plugin |
//! | `owners` | autoscalers, the GPU Operator, and requests to replace a machine |
//! | `slinky` | has Slinky drain the workers of a cordoned node |
//! | `slurm_workers` | the Pods in which Slinky and Soperator run Slurm |
//! | `taints` | the taints that no job tolerates |
//! | `returns` | Pods that come back after their eviction |
//! | `topology` | the labels that state a node's location |
//! | `finished` | the results of terminated Pods |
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
//! | the same owners, or any owner with that annotation, with devices | yes | yes |
//! | owned by a `Job` or another kind, or without an owner | yes | no, it may finish |
//! | annotated `safe-to-evict: "false"` or `do-not-disrupt: "true"` | yes | no, it may finish |
//!
//! A node without work may therefore still have other Pods to evict. [`Scheduler::evict`] fails
//! with their names until they are gone or, after the deadline, until they are terminating.
//! [`Eviction::Everything`] evicts all Pods except those in the first and third rows. Neither
//! kind of eviction is repeated for a Pod that its owner has created on the same node again.

mod api;
#[cfg(test)]
mod api_test;
mod cache;
mod devices;
mod events;
mod evict;
#[cfg(test)]
mod evict_test;
mod finished;
#[cfg(test)]
mod fuzz_test;
mod gang;
#[cfg(test)]
mod gang_test;
mod gpu_clients;
#[cfg(test)]
mod gpu_clients_test;
mod health;
mod hold;
mod kubeconfig;
#[cfg(test)]
mod kubeconfig_test;
#[cfg(test)]
mod mock_server;
mod names;
mod neighbors;
mod node;
mod options;
mod owners;
mod pages;
mod pod;
mod pod_gpus;
#[cfg(test)]
mod pod_gpus_test;
#[cfg(test)]
mod pod_test;
mod quantity;
mod queued;
mod reader;
mod returns;
mod slinky;
mod slurm_workers;
mod snapshot;
#[cfg(test)]
mod snapshot_test;
mod spread;
mod successors;
#[cfg(test)]
mod successors_test;
mod taints;
mod topology;
mod transport;
mod volumes;
mod waiting;
mod watch;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use http::StatusCode;
use navarch_host::Mutex;
use navarch_proto::fleet::HandOver;
use serde_json::json;

use self::{
    api::{Api, Status, refused},
    devices::Devices,
    hold::Cordon,
    kubeconfig::Settings,
    reader::{Objects, Reader},
    returns::Returns,
    slinky::Slinky,
    taints::ToleratedTaints,
    transport::Transport,
};
pub use self::{
    options::KubernetesOptions,
    topology::{description, labeled_location, needs_labels, topology_labels},
};
use crate::{
    Ending, Eviction, FinishedWork, NodeEvent, OwnerRequest, Scheduler, SchedulerError,
    SchedulerNode, Snapshot, Spared, Work,
};

/// A scheduler client for a Kubernetes cluster.
///
/// The first snapshot starts watches. They end when the client is dropped, or two minutes after the
/// last snapshot. Keep the client after an error: it reconnects and rereads its kubeconfig by
/// itself, whereas a new client lists the whole cluster again.
pub struct Kubernetes {
    options: KubernetesOptions,
    connection: Mutex<Arc<Connection>>,
    /// Whether a call has failed since the kubeconfig was last read.
    has_failed: AtomicBool,
    returns: Returns,
    tolerated: ToleratedTaints,
    /// The key of Navarch's taint, which depends on the Pods of the last snapshot.
    taint: Mutex<&'static str>,
    slinky: Slinky,
}

/// The client and the caches for one version of the kubeconfig.
struct Connection {
    api: Api,
    reader: Reader,
    digest: Vec<u8>,
}

impl Connection {
    fn new(settings: Settings, options: &KubernetesOptions) -> Result<Arc<Self>, SchedulerError> {
        let digest = settings.digest.clone();
        let transport = Transport::new(settings, options.clock.clone(), options.timeout);
        let api = Api::new(transport.map_err(SchedulerError::Refused)?);
        Ok(Arc::new(Self { reader: Reader::new(&api), api, digest }))
    }
}

impl Kubernetes {
    /// Creates a client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the options or the kubeconfig are invalid.
    pub fn new(options: KubernetesOptions) -> Result<Self, SchedulerError> {
        let settings = Settings::load(&options).map_err(SchedulerError::Refused)?;
        let connection = Mutex::new(Connection::new(settings, &options)?);
        Ok(Self {
            options,
            connection,
            has_failed: AtomicBool::new(false),
            returns: Returns::default(),
            tolerated: ToleratedTaints::default(),
            taint: Mutex::new(names::TAINT),
            slinky: Slinky::default(),
        })
    }

    /// Returns the connection. After a failure, it is replaced if the kubeconfig has changed.
    fn connection(&self) -> Result<Arc<Connection>, SchedulerError> {
        let mut connection = self.connection.lock();
        if self.has_failed.load(Ordering::Relaxed) {
            let settings = Settings::load(&self.options).map_err(SchedulerError::Refused)?;
            if settings.digest != connection.digest {
                *connection = Connection::new(settings, &self.options)?;
            }
            self.has_failed.store(false, Ordering::Relaxed);
        }
        Ok(Arc::clone(&connection))
    }

    fn record<T>(&self, result: Result<T, SchedulerError>) -> Result<T, SchedulerError> {
        result.inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    async fn cordon(&self, node: &str, reason: &str, protects: bool) -> Result<(), SchedulerError> {
        let (key, connection) = (*self.taint.lock(), self.connection()?);
        let now_ms = self.options.clock.wall_ms();
        let is_unschedulable = self.slinky.drain(&connection.api, node, now_ms).await;
        let cordon = Some(Cordon { reason, key, protects, is_unschedulable });
        self.record_write(node, hold::set_taint(&connection.api, node, cordon).await)
    }

    /// Records a write to `node`, so that the next snapshot reflects it.
    fn record_write(
        &self,
        node: &str,
        result: Result<(), SchedulerError>,
    ) -> Result<(), SchedulerError> {
        self.connection.lock().reader.record_write(node);
        self.record(result)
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
        let connection = self.connection()?;
        let objects = self.record(connection.reader.read(&connection.api).await)?;
        let Objects { nodes, pods, storage, claims, slices, classes, queued } = objects;
        let devices = match (&claims, &slices, &classes) {
            (Some(claims), Some(slices), Some(classes)) => {
                Some(Devices::new(claims, slices, classes))
            }
            _ => None,
        };
        let now_ms = self.options.clock.wall_ms();
        let mut snapshot =
            snapshot::build(&nodes, &pods, &storage, &queued, devices.as_ref(), now_ms);
        self.returns.mark(&mut snapshot);
        self.tolerated.mark(&mut snapshot.nodes, &pods);
        let taint = taints::own_key(self.options.uses_status_taint, &pods);
        *self.taint.lock() = taint;
        for one in snapshot.nodes.iter_mut().map(|node| &mut node.ownership) {
            one.has_outdated_cordon = one.own_taint.is_some_and(|key| key != taint);
        }
        self.slinky.observe(&mut snapshot.nodes, pods.iter().map(|pod| &**pod), now_ms);
        Ok(snapshot)
    }

    async fn nodes_only(&self) -> Result<Vec<SchedulerNode>, SchedulerError> {
        let connection = self.connection()?;
        let nodes = self.record(connection.reader.read_nodes(&connection.api).await)?;
        Ok(nodes.iter().map(|node| node.describe(None)).collect())
    }

    async fn hold(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.cordon(node, reason, false).await
    }

    async fn release(&self, node: &str) -> Result<(), SchedulerError> {
        let connection = self.connection()?;
        self.record_write(node, hold::set_taint(&connection.api, node, None).await)?;
        self.record(self.slinky.release(&connection.api, node).await)
    }

    async fn hold_protected(&self, node: &str, reason: &str) -> Result<(), SchedulerError> {
        self.cordon(node, reason, true).await
    }

    async fn set_protection(&self, node: &str, protects: bool) -> Result<(), SchedulerError> {
        self.record_write(node, hold::set_protection(&self.connection()?.api, node, protects).await)
    }

    async fn hand_over(
        &self,
        target: &HandOver,
        request: &OwnerRequest,
    ) -> Result<(), SchedulerError> {
        self.record_write(
            &target.name,
            owners::hand_over(&self.connection()?.api, target, request).await,
        )
    }

    async fn end_hand_over(&self, node: &str) -> Result<(), SchedulerError> {
        self.record_write(node, owners::end_hand_over(&self.connection()?.api, node).await)
    }

    async fn report_replacement(&self, node: &str, why: &str) -> Result<(), SchedulerError> {
        let why = Some(why).filter(|why| !why.is_empty());
        self.record_write(
            node,
            health::update_condition(&self.connection()?.api, node, health::NEEDS_REPLACEMENT, why)
                .await,
        )
    }

    async fn record_event(
        &self,
        node: &SchedulerNode,
        event: &NodeEvent,
    ) -> Result<(), SchedulerError> {
        self.record(events::create_for_node(&self.connection()?.api, node, event).await)
    }

    async fn evict(
        &self,
        node: &str,
        eviction: Eviction,
        spared: &Spared,
    ) -> Result<(), SchedulerError> {
        let api = &self.connection()?.api;
        self.record(evict::evict(api, &self.returns, node, eviction, spared).await)
    }

    async fn set_out_of_service(&self, node: &str, is_off: bool) -> Result<(), SchedulerError> {
        self.record_write(
            node,
            hold::set_out_of_service(&self.connection()?.api, node, is_off).await,
        )
    }

    async fn pause_gpu_clients(&self, node: &str, tag: Option<&str>) -> Result<(), SchedulerError> {
        self.record_write(node, gpu_clients::pause(&self.connection()?.api, node, tag).await)
    }

    async fn restart_device_plugin(&self, pod: &Work) -> Result<(), SchedulerError> {
        self.record(gpu_clients::restart(&self.connection()?.api, pod).await)
    }

    fn ends_single_jobs(&self) -> bool {
        true
    }

    async fn end(&self, node: &str, pod: &Work, ending: Ending) -> Result<(), SchedulerError> {
        self.record(evict::end(&self.connection()?.api, &self.returns, node, pod, ending).await)
    }

    async fn notify_owner(
        &self,
        pod: &Work,
        topic: &str,
        text: &str,
    ) -> Result<(), SchedulerError> {
        self.record(events::create(&self.connection()?.api, pod, topic, text).await)
    }

    async fn remove(&self, node: &str) -> Result<(), SchedulerError> {
        self.record_write(node, delete_node(&self.connection()?.api, node).await)
    }

    async fn report_health(&self, node: &str, why: Option<&str>) -> Result<(), SchedulerError> {
        let own = if why == Some("") { health::HEALTHY } else { health::UNHEALTHY };
        self.record_write(
            node,
            health::update_condition(&self.connection()?.api, node, own, why).await,
        )
    }

    async fn finished_work(&self, after_ms: u64) -> Result<Vec<FinishedWork>, SchedulerError> {
        self.record(finished::list(&self.connection()?.api, after_ms).await)
    }

    async fn unlisted_jobs(&self, name: &str) -> Result<Snapshot, SchedulerError> {
        self.record(finished::find(&self.connection()?.api, name).await)
    }

    async fn set_labels(
        &self,
        node: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), SchedulerError> {
        self.record_write(node, topology::set_labels(&self.connection()?.api, node, labels).await)
    }
}

async fn delete_node(api: &Api, node: &str) -> Result<(), SchedulerError> {
    let reply = api.delete(&["api", "v1", "nodes", node], &json!({})).await?;
    match reply.status {
        code if code.is_success() => Ok(()),
        StatusCode::NOT_FOUND if Status::read(&reply.body).is_missing("nodes") => Ok(()),
        _ => Err(refused(&reply)),
    }
}

#[cfg(test)]
pub(crate) fn describe_node(node: serde_json::Value) -> SchedulerNode {
    serde_json::from_value::<node::Node>(node).unwrap().describe(None)
}
