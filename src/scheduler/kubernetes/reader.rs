//! Reads a cluster's objects from caches, and from the API server where a delay would be unsafe.
//!
//! Each cache lags behind the API server by an unknown time. Two cases are therefore read directly,
//! in every snapshot, until the cache agrees with the API server:
//!
//! - A node that Navarch has modified. Its old taint would look like an operator's change.
//! - The Pods of a newly cordoned node. Without a Pod that has just started, it would look idle.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::StatusCode;
use navarch_host::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;

use super::{
    api::{Api, Status, decode},
    cache::{Cache, Entries, Entry, Source},
    devices::{Claim, Class, Slice},
    node::Node,
    pod::{NOT_TERMINATED, Pod},
    queued::{Job, PodGroup, Queued, Workload},
    volumes::{Limits, Storage, Volume},
    watch::{Collection, Object},
};
use crate::SchedulerError;

/// The maximum number of concurrent requests for single nodes. If more nodes are newly cordoned,
/// one list of all Pods replaces the lists for each node.
const REQUESTS: usize = 16;

/// The API groups and versions of the Pod groups of Volcano, KAI and the coscheduling plugin.
const POD_GROUPS: [(&str, &str); 3] = [
    ("scheduling.volcano.sh", "v1beta1"),
    ("scheduling.run.ai", "v2alpha2"),
    ("scheduling.x-k8s.io", "v1alpha1"),
];

/// The objects from which a snapshot is built, sorted by namespace and name.
pub(super) struct Objects {
    pub nodes: Vec<Arc<Node>>,
    pub pods: Vec<Arc<Pod>>,
    pub storage: Storage,
    pub claims: Option<Vec<Arc<Claim>>>,
    pub slices: Option<Vec<Arc<Slice>>>,
    pub classes: Option<Vec<Arc<Class>>>,
    pub queued: Queued,
}

pub(super) struct Reader {
    nodes: Cache<Node>,
    pods: Cache<Pod>,
    volumes: Cache<Volume>,
    volume_limits: Cache<Limits>,
    claims: Cache<Claim>,
    slices: Cache<Slice>,
    classes: Cache<Class>,
    jobs: Cache<Job>,
    groups: [Cache<PodGroup>; 3],
    /// The same objects in two versions of Kueue's API, the newer one first.
    workloads: [Cache<Workload>; 2],
    /// The nodes that Navarch has modified and whose cached copy may be outdated, each with the
    /// number of writes.
    written: Mutex<BTreeMap<String, u64>>,
    /// The cordoned nodes for which the Pod cache was verified against the API server, each with
    /// the node's [`Entry::stable_since`] at that time. The lock also serializes reads.
    confirmed: tokio::sync::Mutex<BTreeMap<String, String>>,
}

impl Reader {
    pub(super) fn new(api: &Api) -> Self {
        let core = |plural, selector| Collection { group: "", version: "v1", plural, selector };
        let nodes = Source {
            collection: core("nodes", ""),
            is_optional: false,
            is_significant: |old, new| cordons(old) != cordons(new),
        };
        let collection = core("pods", NOT_TERMINATED);
        let pods = Source { collection, is_optional: false, is_significant: |_, _| true };
        Self {
            nodes: Cache::new(api.transport(), nodes),
            pods: Cache::new(api.transport(), pods),
            volumes: optional_cache(api, "", "v1", "persistentvolumes"),
            volume_limits: optional_cache(api, "storage.k8s.io", "v1", "csinodes"),
            claims: optional_cache(api, "resource.k8s.io", "v1", "resourceclaims"),
            slices: optional_cache(api, "resource.k8s.io", "v1", "resourceslices"),
            classes: optional_cache(api, "resource.k8s.io", "v1", "deviceclasses"),
            jobs: optional_cache(api, "batch", "v1", "jobs"),
            groups: POD_GROUPS
                .map(|(group, version)| optional_cache(api, group, version, "podgroups")),
            workloads: ["v1beta2", "v1beta1"]
                .map(|version| optional_cache(api, "kueue.x-k8s.io", version, "workloads")),
            written: Mutex::default(),
            confirmed: tokio::sync::Mutex::default(),
        }
    }

    /// Marks the cached copy of `node` as possibly outdated after a write. A failed write counts
    /// too, because it may have taken effect.
    pub(super) fn record_write(&self, node: &str) {
        *self.written().entry(node.to_owned()).or_default() += 1;
    }

    pub(super) async fn read(&self, api: &Api) -> Result<Objects, SchedulerError> {
        let mut confirmed = self.confirmed.lock().await;
        api.probe().await?;
        let (mut nodes, mut pods, claims, slices, classes, (storage, queued)) = tokio::try_join!(
            self.nodes.read(),
            self.pods.read(),
            read_optional(&self.claims),
            read_optional(&self.slices),
            read_optional(&self.classes),
            async {
                Ok::<_, SchedulerError>(tokio::join!(self.read_storage(), self.read_queued()))
            },
        )?;
        self.reread_written(api, &mut nodes).await?;
        confirm_cordons(api, &nodes, &mut pods, &mut confirmed).await?;
        Ok(Objects {
            nodes: objects(&nodes),
            pods: objects(&pods),
            storage,
            claims,
            slices,
            classes,
            queued,
        })
    }

    pub(super) async fn read_nodes(&self, api: &Api) -> Result<Vec<Arc<Node>>, SchedulerError> {
        api.probe().await?;
        let mut nodes = self.nodes.read().await?;
        self.reread_written(api, &mut nodes).await?;
        Ok(objects(&nodes))
    }

    async fn read_storage(&self) -> Storage {
        let (volumes, limits) = tokio::join!(self.volumes.peek(), self.volume_limits.peek());
        Storage {
            volumes: volumes.iter().flat_map(objects).collect(),
            limits: limits.iter().flat_map(objects).collect(),
        }
    }

    /// Drains and repairs do not need these objects, so they cannot fail or hold up a snapshot.
    async fn read_queued(&self) -> Queued {
        let workloads = async {
            match self.workloads[0].peek().await {
                None => self.workloads[1].peek().await,
                found => found,
            }
        };
        let groups: Vec<_> = self.groups.iter().map(Cache::peek).collect();
        let (jobs, workloads, groups) =
            tokio::join!(self.jobs.peek(), workloads, futures::future::join_all(groups));
        Queued {
            jobs: jobs.iter().flat_map(objects).collect(),
            workloads: workloads.iter().flat_map(objects).collect(),
            groups: groups.iter().flatten().flat_map(objects).collect(),
        }
    }

    /// Rereads from the API server the cached nodes that may predate one of Navarch's writes.
    async fn reread_written(
        &self,
        api: &Api,
        nodes: &mut Entries<Node>,
    ) -> Result<(), SchedulerError> {
        let written = self.written().clone();
        let reads = stream::iter(written).map(|(name, writes)| async move {
            read_node(api, &name).await.map(|node| (name, writes, node))
        });
        let reads: Vec<_> = reads.buffer_unordered(REQUESTS).try_collect().await?;
        let mut written = self.written();
        for (name, writes, node) in reads {
            let version = node.as_ref().map(|node| &node.version);
            if version == nodes.get(&name).map(|cached| &cached.version) {
                if written.get(&name) == Some(&writes) {
                    written.remove(&name);
                }
            } else if let Some(node) = node {
                nodes.insert(name, Arc::new(node));
            } else {
                nodes.remove(&name);
            }
        }
        Ok(())
    }

    fn written(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.written.lock()
    }
}

/// Returns a cache for a resource type that the cluster may lack, or may forbid Navarch to read.
fn optional_cache<T>(
    api: &Api,
    group: &'static str,
    version: &'static str,
    plural: &'static str,
) -> Cache<T>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    let collection = Collection { group, version, plural, selector: "" };
    let source = Source { collection, is_optional: true, is_significant: |_, _| true };
    Cache::new(api.transport(), source)
}

/// Reads a cache's objects, or returns `None` if the read fails.
async fn read_optional<T>(cache: &Cache<T>) -> Result<Option<Vec<Arc<T>>>, SchedulerError>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    Ok(cache.read().await.ok().map(|entries| objects(&entries)))
}

fn objects<T>(entries: &Entries<T>) -> Vec<Arc<T>> {
    entries.values().map(|entry| Arc::clone(&entry.object)).collect()
}

/// Returns whether Navarch has cordoned the node, and whether another party has.
fn cordons(node: &Node) -> [bool; 2] {
    let node = node.describe(None);
    [node.cordoned_by_us.is_some(), node.cordoned_by_others.is_some()]
}

async fn read_node(api: &Api, name: &str) -> Result<Option<Entry<Node>>, SchedulerError> {
    // No node can have a name that is invalid as a URL path segment.
    if matches!(name, "" | "." | "..") {
        return Ok(None);
    }
    let reply = api.get(&["api", "v1", "nodes", name]).await?;
    if reply.status == StatusCode::NOT_FOUND && Status::read(&reply.body).is_missing("nodes") {
        return Ok(None);
    }
    decode::<Object<Node>>(&reply)?.try_into().map(Some)
}

/// Lists the Pods of each newly cordoned node from the API server, because the cache may lack some.
async fn confirm_cordons(
    api: &Api,
    nodes: &Entries<Node>,
    pods: &mut Entries<Pod>,
    confirmed: &mut BTreeMap<String, String>,
) -> Result<(), SchedulerError> {
    confirmed.retain(|name, since| nodes.get(name).is_some_and(|node| node.stable_since == *since));
    let unconfirmed = nodes.values().filter(|node| !confirmed.contains_key(&node.key));
    let unconfirmed = unconfirmed.filter(|node| cordons(&node.object).contains(&true));
    let mut names: BTreeSet<String> = unconfirmed.map(|node| node.key.clone()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let listed = list_pods(api, &names).await?;
    let is_cached = |pod: &Entry<Pod>| {
        pods.get(&pod.key).is_some_and(|cached| {
            let (cached, pod) = (&cached.object, &pod.object);
            cached.metadata.uid == pod.metadata.uid && cached.spec.node_name == pod.spec.node_name
        })
    };
    let uncached = listed.iter().filter(|pod| !is_cached(pod));
    let lagging: Vec<_> = uncached.map(|pod| pod.object.spec.node_name.clone()).collect();
    pods.retain(|_, pod| !names.contains(&pod.object.spec.node_name));
    pods.extend(listed.into_iter().map(|pod| (pod.key.clone(), Arc::new(pod))));
    for name in &lagging {
        names.remove(name);
    }
    let current = names.iter().filter_map(|name| nodes.get(name));
    confirmed.extend(current.map(|node| (node.key.clone(), node.stable_since.clone())));
    Ok(())
}

/// Lists the Pods on `nodes` directly from the API server.
async fn list_pods(api: &Api, nodes: &BTreeSet<String>) -> Result<Vec<Entry<Pod>>, SchedulerError> {
    let selectors = if nodes.len() > REQUESTS {
        vec![NOT_TERMINATED.to_owned()]
    } else {
        nodes.iter().map(|node| format!("spec.nodeName={node},{NOT_TERMINATED}")).collect()
    };
    let keep = |pod: Object<Pod>| match Entry::try_from(pod) {
        Ok(pod) if !nodes.contains(&pod.object.spec.node_name) => None,
        result => Some(result),
    };
    let lists = selectors.iter().map(|selector| api.list("pods", selector, keep));
    futures::future::try_join_all(lists).await?.into_iter().flatten().collect()
}
