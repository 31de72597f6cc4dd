//! The nodes from which a Pod's persistent volumes can be reached. Sources: "Persistent Volumes" and
//! "Node-specific Volume Limits", Kubernetes documentation.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use serde::Deserialize;

use super::{
    names::{HOST, REGION, ZONE},
    pod::{NodeSelector, Pod},
};
use crate::{Operator, Requirement, WaitingWork};

/// The fields of a `PersistentVolume` that Navarch reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Volume {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    namespace: String,
    name: String,
    labels: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    claim_ref: Metadata,
    access_modes: Vec<String>,
    node_affinity: NodeAffinity,
    csi: Csi,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Csi {
    driver: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeAffinity {
    required: NodeSelector,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
}

/// A `CSINode`, which says how many volumes of each driver the node of that name can have.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Limits {
    metadata: Metadata,
    spec: Drivers,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Drivers {
    drivers: Option<Vec<Driver>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Driver {
    name: String,
    allocatable: Allocatable,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Allocatable {
    count: Option<usize>,
}

/// The objects that describe storage. A list is empty if Navarch cannot read its kind.
#[derive(Default)]
pub(super) struct Storage {
    pub volumes: Vec<Arc<Volume>>,
    pub limits: Vec<Arc<Limits>>,
}

impl Volume {
    /// Returns the zones and regions in the volume's labels, which `__` separates.
    fn locations(&self) -> Vec<Requirement> {
        let requirement = |key: &str| {
            let values = self.metadata.labels.get(key)?.split("__").map(str::to_owned).collect();
            Some(Requirement { key: key.to_owned(), operator: Operator::In, values })
        };
        [ZONE, REGION].into_iter().filter_map(requirement).collect()
    }
}

/// A cluster's volumes and their use.
pub(super) struct Volumes<'a> {
    /// Each bound volume and the number of Pods that use it, by the namespace and name of its claim.
    by_claim: HashMap<(&'a str, &'a str), (&'a Volume, u32)>,
    /// For each driver, how many more volumes each node with a limit can have, fewest first.
    free: HashMap<&'a str, Vec<(usize, &'a str)>>,
}

impl<'a> Volumes<'a> {
    pub(super) fn new(storage: &'a Storage, pods: &'a [Arc<Pod>]) -> Self {
        let bound = storage.volumes.iter().filter(|one| one.status.phase != "Released");
        let key = |one: &'a Volume| (&*one.spec.claim_ref.namespace, &*one.spec.claim_ref.name);
        let mut by_claim: HashMap<_, _> = bound.map(|one| (key(one), (&**one, 0))).collect();
        let mut attached: HashMap<_, HashSet<_>> = HashMap::new();
        for pod in pods.iter().filter(|pod| !pod.spec.node_name.is_empty()) {
            for claim in pod.spec.volume_claims() {
                if let Some((volume, users)) = by_claim.get_mut(&(&pod.metadata.namespace, claim)) {
                    *users += 1;
                    let place = (&*pod.spec.node_name, &*volume.spec.csi.driver);
                    attached.entry(place).or_default().insert(&volume.metadata.name);
                }
            }
        }
        let mut free: HashMap<_, Vec<_>> = HashMap::new();
        for Limits { metadata, spec } in storage.limits.iter().map(|one| &**one) {
            for Driver { name, allocatable } in spec.drivers.iter().flatten() {
                let used = attached.get(&(&*metadata.name, &**name)).map_or(0, HashSet::len);
                let left =
                    allocatable.count.map(|count| (count.saturating_sub(used), &*metadata.name));
                free.entry(&**name).or_default().extend(left);
            }
        }
        free.values_mut().for_each(|nodes| nodes.sort_unstable());
        Self { by_claim, free }
    }

    /// Limits the `successor` of a Pod to the nodes that can reach its volumes.
    ///
    /// # Errors
    ///
    /// Returns a [doubt](crate::Work::doubt) if a volume is unknown, or cannot leave its node.
    pub(super) fn confine(&self, pod: &Pod, successor: &mut WaitingWork) -> Result<(), String> {
        let mut needed: BTreeMap<&str, usize> = BTreeMap::new();
        for claim in pod.spec.volume_claims() {
            let Some((volume, users)) = self.by_claim.get(&(&*pod.metadata.namespace, claim))
            else {
                return Err(format!(
                    "has the volume claim {claim}, whose volume Navarch cannot read (apply \
                     deploy/kubernetes/scheduler.yaml, or set `rbac.volumes: true` in the Helm chart)"
                ));
            };
            let terms = volume.spec.node_affinity.required.terms();
            let is_own_node = |one: &Requirement| {
                [HOST, "metadata.name"].contains(&&*one.key)
                    && (one.operator, one.values.len()) == (Operator::In, 1)
            };
            if matches!(&terms[..], [term] if term.iter().any(is_own_node)) {
                return Err(format!("has the local volume {}", volume.metadata.name));
            }
            if *users > 1 && !volume.spec.access_modes.iter().any(|mode| mode.ends_with("Many")) {
                return Err(format!("shares the volume claim {claim}, which is for one node"));
            }
            successor.require_any(&terms);
            successor.require_any(&[volume.locations()]);
            *needed.entry(&volume.spec.csi.driver).or_default() += 1;
        }
        for (driver, count) in needed {
            let full =
                self.free.get(driver).into_iter().flatten().take_while(|(left, _)| *left < count);
            let values = full.map(|(_, node)| (*node).to_owned()).collect();
            let key = "metadata.name".to_owned();
            successor.require_any(&[vec![Requirement { key, operator: Operator::NotIn, values }]]);
        }
        Ok(())
    }
}
