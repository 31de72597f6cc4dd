//! Builds a snapshot from a cluster's objects.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use super::{
    devices::Devices,
    gang::{self, Gangs},
    gpu_clients,
    neighbors::Neighbors,
    node::Node,
    owners,
    pod::Pod,
    pod_gpus,
    queued::Queued,
    spread,
    successors::{self, Surroundings},
    volumes::{Storage, Volumes},
    waiting,
};
use crate::{
    SchedulerNode, Snapshot, WaitingWork,
    waiting::{add, subtract},
};

/// Builds a scheduler snapshot from the nodes and Pods. `devices` is `None` if Navarch cannot read
/// the objects of dynamic resource allocation.
pub(super) fn build(
    nodes: &[Arc<Node>],
    pods: &[Arc<Pod>],
    storage: &Storage,
    queued: &Queued,
    devices: Option<&Devices<'_>>,
    now_ms: u64,
) -> Snapshot {
    let mut nodes: Vec<SchedulerNode> = nodes.iter().map(|node| node.describe(devices)).collect();
    let names = nodes.iter().enumerate().map(|(index, node)| (node.name.clone(), index));
    let names: HashMap<String, usize> = names.collect();
    // A Pod whose node is not known yet appears in the next snapshot.
    let bound = pods.iter().filter_map(|pod| Some((&**pod, *names.get(&pod.spec.node_name)?)));
    let neighbors = Neighbors::new(bound.clone().map(|(pod, index)| (pod, &nodes[index].labels)));
    let around = Surroundings { devices, neighbors, volumes: Volumes::new(storage, pods) };
    bound.for_each(|(pod, index)| add_pod(&mut nodes, index, pod, &around, now_ms));
    nodes.iter_mut().for_each(|node| gpu_clients::conclude(&mut node.gpu_clients, &node.labels));
    count_job_gpus(&mut nodes, pods);
    // A Pod waits for preemption only if its nominated node still exists and responds (source:
    // kubernetes/autoscaler#3846). A member of a gang is also nominated for a free node while it
    // waits for the others.
    let preempts = |pod: &Pod| {
        let node = names.get(&pod.status.nominated_node_name).map(|index| &nodes[*index]);
        node.is_some_and(|node| {
            node.is_responding && (gang::name(pod).is_none() || !node.work.is_empty())
        })
    };
    let gangs =
        Gangs::new(pods, &queued.groups, |pod| !pod.spec.node_name.is_empty() || preempts(pod));
    // Pending Pods of the same job with equal requirements are counted together, with the first
    // pending reason.
    let mut pending: BTreeMap<WaitingWork, (u32, String)> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| pod.spec.node_name.is_empty()) {
        let Some(mut work) = waiting::work(pod, &gangs, devices) else { continue };
        if preempts(pod) {
            work.not_for_machines = Some("preemption of lower-priority Pods".to_owned());
            work.gang = None;
        }
        let reason = std::mem::take(&mut work.reason);
        let (count, first) = pending.entry(work).or_default();
        *count += 1;
        if first.is_empty() {
            *first = reason;
        }
    }
    // Without the GPU Operator's label, only other nodes show that a plugin may be kept out.
    let mut plugins = nodes.iter().filter_map(|node| node.gpu_clients.plugin.as_ref());
    if plugins.any(|plugin| !plugin.tolerates_cordon) {
        nodes.iter_mut().for_each(|node| node.gpu_clients.expects_plugin = true);
    }
    let work = |(mut work, (count, reason))| {
        spread::count_from_least(&mut work, &nodes);
        WaitingWork { count, reason, ..work }
    };
    let waiting = pending.into_iter().map(work).chain(queued.waiting(&gangs)).collect();
    let mut arriving = successors::arriving(pods, devices, now_ms);
    arriving.extend(queued.retries(pods));
    Snapshot { nodes, waiting, arriving, ..Snapshot::default() }
}

/// Gives each Pod the GPUs of its gang, whose members wait for each other, or else its own.
fn count_job_gpus(nodes: &mut [SchedulerNode], pods: &[Arc<Pod>]) {
    let members = pods.iter().filter_map(|pod| {
        Some((pod.metadata.uid.as_str(), (pod.metadata.namespace.as_str(), gang::name(pod)?)))
    });
    let (gangs, mut sums): (HashMap<_, _>, HashMap<_, u32>) = (members.collect(), HashMap::new());
    for work in nodes.iter().flat_map(|node| &node.work) {
        if let Some(gang) = gangs.get(work.attempt.as_str()) {
            let sum = sums.entry(*gang).or_default();
            *sum = sum.saturating_add(work.gpus);
        }
    }
    for work in nodes.iter_mut().flat_map(|node| &mut node.work) {
        work.job_gpus = gangs.get(work.attempt.as_str()).map_or(work.gpus, |gang| sums[gang]);
    }
}

fn add_pod(
    nodes: &mut [SchedulerNode],
    index: usize,
    pod: &Pod,
    around: &Surroundings<'_>,
    now_ms: u64,
) {
    let node = &mut nodes[index];
    // An overdue terminating Pod is ignored if the kubelet is down, because only the kubelet can
    // confirm that the Pod has stopped.
    if !node.is_responding && pod.is_overdue(now_ms) {
        node.stranded.extend(pod.blocks_replacement().then(|| pod.id()));
        return;
    }
    gpu_clients::add_pod(node, pod, now_ms);
    owners::add_pod(node, pod);
    if pod.owner().is_none_or(|owner| owner.kind == "StatefulSet") {
        node.named_pods.push((pod.metadata.name.clone(), pod.id()));
    }
    let is_held = node.cordoned_by_us.is_some() || node.cordoned_by_others.is_some();
    // The requests of daemons are subtracted from the node's shape.
    if pod.is_daemon() {
        node.shape
            .iter_mut()
            .for_each(|shape| subtract(&mut shape.resources, &pod.spec.requests(), 1));
        add(
            &mut node.used,
            &around.neighbors.groups(pod).into_keys().map(|group| (group, 1)).collect(),
        );
        return;
    }
    let needs = around.needs(pod);
    add(&mut node.used, &needs.as_ref().map_or_else(|| pod.spec.requests(), WaitingWork::takes));
    let Some(mut work) = pod.work(is_held, now_ms) else {
        return add(&mut node.used_by_services, &pod.spec.requests());
    };
    work.is_protected |= node.protection.is_some();
    if work.is_movable && !work.fits_elsewhere {
        match around.successor(pod, needs, &nodes[index], nodes) {
            Ok(successor) => work.successor = Some(Arc::new(successor)),
            Err(doubt) => work.doubt = Some(doubt),
        }
    }
    pod_gpus::add(&mut work, pod, around.devices);
    nodes[index].work.push(work);
}
