//! Dynamic resource allocation. Source: "Dynamic Resource Allocation", Kubernetes documentation.
//!
//! Devices are counted by driver, and by type if a class selects one. Other attributes and the selectors of
//! claims are not evaluated, so a claim may seem to fit although it does not. `IdleCheck` detects such a Pod after a launch.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use serde::{Deserialize, de::IgnoredAny};

use super::pod::Pod;
use crate::{GpuName, Resources, waiting::add};

/// The prefix of the pseudo-resource name under which a driver's devices are counted.
pub(super) const DEVICES_OF: &str = "devices of ";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    namespace: String,
    name: String,
}

/// The fields of a `ResourceClaim` that Navarch reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Claim {
    metadata: Metadata,
    spec: ClaimSpec,
    status: ClaimStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClaimSpec {
    devices: Requests,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Requests {
    requests: Vec<Request>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Request {
    exactly: Option<Exactly>,
    first_available: Vec<Exactly>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Exactly {
    device_class_name: String,
    allocation_mode: String,
    count: u64,
    selectors: Vec<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClaimStatus {
    allocation: Option<Allocation>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Allocation {
    node_selector: Option<IgnoredAny>,
    devices: Results,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Results {
    results: Vec<AllocationResult>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AllocationResult {
    driver: String,
    pool: String,
    device: String,
    /// Whether the Pod only monitors the device, which others can still claim.
    admin_access: bool,
}

/// The fields of a `ResourceSlice` that Navarch reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Slice {
    spec: SliceSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SliceSpec {
    driver: String,
    node_name: String,
    pool: SlicePool,
    devices: Vec<Device>,
}

/// A published device. Source of the attributes and names: `deviceinfo.go` in
/// kubernetes-sigs/dra-driver-nvidia-gpu.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Device {
    name: String,
    attributes: Attributes,
    taints: Vec<DeviceTaint>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attributes {
    #[serde(alias = "gpu.nvidia.com/type")]
    r#type: Attribute,
    #[serde(alias = "gpu.nvidia.com/uuid")]
    uuid: Attribute,
    #[serde(rename = "parentUUID")]
    parent_uuid: Attribute,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attribute {
    string: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DeviceTaint {
    effect: String,
}

/// Returns whether a driver's devices are GPUs. Those of `compute-domain.nvidia.com` are not.
fn is_gpu_driver(driver: &str) -> bool {
    driver.starts_with("gpu.")
}

/// Returns the minor number in a name such as `gpu-3`, which only whole GPUs have.
fn minor_number(device: &str) -> Option<u32> {
    device.strip_prefix("gpu-")?.parse().ok()
}

impl Device {
    fn is_whole_gpu(&self) -> bool {
        match &*self.attributes.r#type.string {
            "" => minor_number(&self.name).is_some(),
            kind => kind == "gpu",
        }
    }

    fn is_withheld(&self) -> bool {
        self.taints.iter().any(|taint| matches!(&*taint.effect, "NoSchedule" | "NoExecute"))
    }
}

/// The GPUs that DRA drivers publish for one node.
#[derive(Clone, Copy, Default)]
pub(super) struct PublishedGpus {
    pub(super) whole: u32,
    /// The number of other devices, such as MIG instances.
    pub(super) others: u32,
    /// The number of devices that their driver has tainted.
    pub(super) withheld: u32,
}

/// A device that is allocated to a Pod.
pub(super) struct Allocated<'a> {
    pub(super) driver: &'a str,
    pub(super) is_gpu: bool,
    /// Whether the Pod has the device to itself, and it is a whole GPU.
    pub(super) is_whole_gpu: bool,
    /// The GPU that the device is or belongs to, if that is known.
    pub(super) gpu: Option<GpuName>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SlicePool {
    name: String,
    generation: i64,
}

/// Returns the resource slices with the highest generation of their device pool. Older slices are
/// being replaced. Source: `ResourcePool` in the Kubernetes API reference.
fn current(slices: &[Arc<Slice>]) -> impl Iterator<Item = &SliceSpec> {
    let specs = slices.iter().map(|slice| &slice.spec);
    let mut newest = HashMap::new();
    for SliceSpec { driver, pool, .. } in specs.clone() {
        let generation = newest.entry((driver, &pool.name)).or_insert(pool.generation);
        *generation = pool.generation.max(*generation);
    }
    specs.filter(move |one| newest[&(&one.driver, &one.pool.name)] == one.pool.generation)
}

/// The fields of a `DeviceClass` that Navarch reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Class {
    metadata: Metadata,
    spec: ClassSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClassSpec {
    selectors: Vec<Selector>,
    extended_resource_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Selector {
    cel: Expression,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Expression {
    expression: String,
}

impl Class {
    /// Returns the driver in a selector such as `device.driver == "gpu.example.com" && ...`.
    fn driver(&self) -> Option<&str> {
        self.required("device.driver")
    }

    /// Returns the type in a selector such as `device.attributes['gpu.nvidia.com'].type == 'mig'`. NVIDIA's
    /// driver can publish a GPU, its parts and its passthrough device side by side (`nvlib.go`).
    fn kind(&self) -> Option<&str> {
        self.required("].type").filter(|_| self.driver().is_some_and(is_gpu_driver))
    }

    /// Returns the name under which the class's devices are counted, if its selector names a driver.
    fn resource(&self) -> Option<String> {
        let kind = self.kind().filter(|kind| *kind != "gpu").map(|kind| format!(" ({kind})"));
        Some(format!("{DEVICES_OF}{}{}", self.driver()?, kind.unwrap_or_default()))
    }

    /// Returns the text that a selector compares `field` with.
    fn required(&self, field: &str) -> Option<&str> {
        let expressions = self.spec.selectors.iter().map(|one| one.cel.expression.as_str());
        expressions.filter(|text| !text.contains("||")).find_map(|text| {
            let operand = text.split_once(field)?.1.trim_start().strip_prefix("==")?;
            operand.trim_start().strip_prefix(['"', '\''])?.split(['"', '\'']).next()
        })
    }
}

/// A cluster's resource claims and devices under dynamic resource allocation.
pub(super) struct Devices<'a> {
    claims: HashMap<(&'a str, &'a str), &'a Claim>,
    classes: HashMap<&'a str, &'a Class>,
    of_nodes: HashMap<&'a str, Resources>,
    /// The drivers with devices that belong to no single node.
    remote: HashSet<&'a str>,
    /// The devices of GPU drivers, by driver, device pool and name.
    gpus: HashMap<(&'a str, &'a str, &'a str), &'a Device>,
    gpus_of_nodes: HashMap<&'a str, PublishedGpus>,
}

/// The devices that a Pod's resource claims need on its node.
#[derive(Default)]
pub(super) struct Claimed {
    pub(super) resources: Resources,
    /// Whether the Pod is assumed to need a whole node, because a claim takes all devices of a
    /// class or an unknown number of devices.
    pub(super) is_exclusive: bool,
    /// The device class of each request, and whether the request takes all devices of that class.
    classes: Vec<(String, bool)>,
}

impl<'a> Devices<'a> {
    pub(super) fn new(
        claims: &'a [Arc<Claim>],
        slices: &'a [Arc<Slice>],
        classes: &'a [Arc<Class>],
    ) -> Self {
        let (mut of_nodes, mut remote) = (HashMap::<_, Resources>::new(), HashSet::new());
        let (mut gpus, mut gpus_of_nodes) = (HashMap::new(), HashMap::<_, PublishedGpus>::new());
        for SliceSpec { driver, node_name, devices, pool } in current(slices) {
            if node_name.is_empty() {
                remote.insert(driver.as_str());
                continue;
            }
            for device in devices.iter().filter(|_| is_gpu_driver(driver)) {
                gpus.insert((driver.as_str(), pool.name.as_str(), device.name.as_str()), device);
                let published = gpus_of_nodes.entry(node_name.as_str()).or_default();
                published.whole += u32::from(device.is_whole_gpu());
                published.others += u32::from(!device.is_whole_gpu());
                published.withheld += u32::from(device.is_withheld());
            }
            let mut amounts =
                Resources::from([(format!("{DEVICES_OF}{driver}"), devices.len() as u64)]);
            let mut of_driver: Vec<_> =
                classes.iter().filter(|one| one.driver() == Some(driver)).collect();
            // The class of whole GPUs shares its name with any class that selects all devices.
            of_driver.sort_by_key(|class| class.kind().is_some());
            for class in of_driver {
                let is_selected = |device: &&Device| {
                    let own = device.attributes.r#type.string.as_str();
                    own.is_empty() || class.kind().is_none_or(|kind| kind == own)
                };
                let count = devices.iter().filter(is_selected).count() as u64;
                let alias =
                    Some(class.spec.extended_resource_name.clone()).filter(|name| !name.is_empty());
                amounts.extend(alias.into_iter().chain(class.resource()).map(|name| (name, count)));
            }
            add(of_nodes.entry(node_name.as_str()).or_default(), &amounts);
        }
        let key = |claim: &'a Claim| (&*claim.metadata.namespace, &*claim.metadata.name);
        Self {
            claims: claims.iter().map(|claim| (key(claim), &**claim)).collect(),
            classes: classes.iter().map(|class| (&*class.metadata.name, &**class)).collect(),
            of_nodes,
            remote,
            gpus,
            gpus_of_nodes,
        }
    }

    pub(super) fn gpus_of_node(&self, name: &str) -> Option<PublishedGpus> {
        self.gpus_of_nodes.get(name).copied()
    }

    /// Returns the devices of a Pod's claims, or `None` unless all of them are allocated.
    pub(super) fn allocated_to(&self, pod: &Pod) -> Option<Vec<Allocated<'a>>> {
        let mut all = Vec::new();
        for name in pod.claim_names().chain(pod.extended_claim().map(Some)) {
            let claim: &'a Claim = self.claims.get(&(&*pod.metadata.namespace, name?))?;
            let results = &claim.status.allocation.as_ref()?.devices.results;
            all.extend(results.iter().map(|result| self.describe(result)));
        }
        Some(all)
    }

    /// Returns whether a claim of the Pod chooses among the devices of a class.
    pub(super) fn is_selective(&self, pod: &Pod) -> bool {
        let names = pod.claim_names().flatten();
        let claims = names.filter_map(|name| self.claims.get(&(&*pod.metadata.namespace, name)));
        let requests = claims.flat_map(|claim| &claim.spec.devices.requests);
        let mut all = requests.flat_map(|one| one.exactly.iter().chain(&one.first_available));
        all.any(|one| !one.selectors.is_empty())
    }

    fn describe(&self, result: &'a AllocationResult) -> Allocated<'a> {
        let AllocationResult { driver, pool, device, admin_access } = result;
        // A driver may stop publishing a GPU that has failed.
        let published = self.gpus.get(&(&**driver, &**pool, &**device));
        let uuid = published.and_then(|one| {
            let Attributes { parent_uuid, uuid, .. } = &one.attributes;
            [parent_uuid, uuid].into_iter().find(|uuid| !uuid.string.is_empty())
        });
        let is_whole = published.map_or(minor_number(device).is_some(), |one| one.is_whole_gpu());
        let gpu = uuid.map(|uuid| GpuName::Id(uuid.string.clone()));
        Allocated {
            driver,
            is_gpu: is_gpu_driver(driver),
            is_whole_gpu: is_gpu_driver(driver) && is_whole && !admin_access,
            gpu: gpu.or(minor_number(device).map(GpuName::Number)).filter(|_| !admin_access),
        }
    }

    pub(super) fn of_node(&self, name: &str) -> Option<&Resources> {
        self.of_nodes.get(name)
    }

    /// Returns the devices that a Pod's resource claims need. If no new machine would help, returns
    /// an error that describes what the Pod is waiting for.
    pub(super) fn claimed_by(&self, pod: &Pod) -> Result<Claimed, String> {
        let mut claimed = Claimed::default();
        for name in pod.claim_names() {
            let claim = name.and_then(|name| self.claims.get(&(&pod.metadata.namespace, name)));
            let claim = claim.ok_or("a resource claim that does not exist")?;
            match &claim.status.allocation {
                Some(Allocation { node_selector: Some(_), .. }) => {
                    return Err("the node on which its resource claim is allocated".to_owned());
                }
                Some(_) => {}
                None => claim
                    .spec
                    .devices
                    .requests
                    .iter()
                    .try_for_each(|one| self.add(one, &mut claimed))?,
            }
        }
        Ok(claimed)
    }

    fn add(&self, request: &Request, claimed: &mut Claimed) -> Result<(), String> {
        let Some(Exactly { device_class_name: class, allocation_mode, count, selectors }) =
            &request.exactly
        else {
            claimed.is_exclusive |= !request.first_available.is_empty();
            return Ok(());
        };
        let takes_all = allocation_mode == "All" && selectors.is_empty();
        if claimed
            .classes
            .iter()
            .any(|(other, took_all)| other == class && (*took_all || takes_all))
        {
            return Err(format!(
                "more devices of class {class} than any node can have (it requests all of them, \
                 plus more)"
            ));
        }
        claimed.classes.push((class.clone(), takes_all));
        let known = self.classes.get(class.as_str());
        let known = known.ok_or_else(|| format!("device class {class}, which does not exist"))?;
        match known.resource() {
            _ if known.driver().is_some_and(|driver| self.remote.contains(driver)) => {}
            Some(name) => {
                let amount = Resources::from([(name, (*count).max(1))]);
                add(&mut claimed.resources, &amount);
                claimed.is_exclusive |= allocation_mode == "All";
            }
            None => claimed.is_exclusive = true,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parts_of_gpus_and_passthrough_devices_are_not_counted_as_whole_gpus() {
        let class = |kind: &str| {
            let expression = format!(
                "device.driver == 'gpu.nvidia.com' && device.attributes['gpu.nvidia.com'].type == '{kind}'"
            );
            let spec = json!({ "selectors": [{ "cel": { "expression": expression } }] });
            Arc::new(
                serde_json::from_value(json!({ "metadata": { "name": kind }, "spec": spec }))
                    .unwrap(),
            )
        };
        let devices = ["gpu", "gpu", "mig", "mig", "mig", "vfio", "vfio"]
            .map(|kind| json!({ "name": kind, "attributes": { "type": { "string": kind } } }));
        let spec = json!({ "driver": "gpu.nvidia.com", "nodeName": "n", "devices": devices });
        let slices = [Arc::new(serde_json::from_value(json!({ "spec": spec })).unwrap())];
        let classes = ["mig", "gpu"].map(class);
        let all = Devices::new(&[], &slices, &classes);
        let counts: Vec<_> =
            all.of_node("n").unwrap().iter().map(|(name, count)| (&**name, *count)).collect();
        assert_eq!(
            counts,
            [("devices of gpu.nvidia.com", 2), ("devices of gpu.nvidia.com (mig)", 3)]
        );
    }
}
