use std::{
    collections::{BTreeMap, HashMap},
    ops::Bound,
};

use serde_json::Value;

use super::{
    capacity_outages::CapacityOutages,
    cloud_fault::CloudFault,
    machine_record::MachineRecord,
    options::{CloudOptions, MachineIds},
    refusal::Refusal,
    responses::{Filter, Ordered, Page, Terminated},
};
use crate::{InstanceType, Machine, MachineState, OrderSpec, labels};

/// Maximum length of an idempotency key in bytes.
const KEY_LIMIT: usize = 256;

/// The state of a simulated cloud: all machines and the launch requests that created them.
///
/// The type has no clock. Time is passed in as milliseconds since the Unix epoch, and a machine's
/// state is derived from its launch and termination times, so past states can be queried too.
/// Records of terminated machines are kept forever, so that their keys never launch another
/// machine.
#[derive(Debug)]
pub struct SimulatedCloud {
    options: CloudOptions,
    outages: CapacityOutages,
    fault: Option<CloudFault>,
    /// The SSH host and port reported for every machine. If `None`, addresses are made up.
    ssh: Option<(String, u16)>,
    /// Machine records by machine ID.
    machines: BTreeMap<String, MachineRecord>,
    /// Records of machines whose ID has been reused, by idempotency key.
    replaced: HashMap<String, MachineRecord>,
    /// Maps idempotency keys to machine IDs.
    by_key: HashMap<String, String>,
    live_by_pool: BTreeMap<String, u32>,
    live_by_type: HashMap<String, u32>,
    live: usize,
    ids: MachineIds,
}

impl SimulatedCloud {
    /// Creates a cloud with no machines.
    pub fn new(options: CloudOptions) -> Self {
        Self {
            options,
            outages: CapacityOutages::default(),
            fault: None,
            ssh: None,
            machines: BTreeMap::new(),
            replaced: HashMap::new(),
            by_key: HashMap::new(),
            live_by_pool: BTreeMap::new(),
            live_by_type: HashMap::new(),
            live: 0,
            ids: MachineIds::default(),
        }
    }

    /// Sets the scheme for generating machine IDs.
    #[must_use]
    #[doc(hidden)]
    pub fn with_ids(self, ids: MachineIds) -> Self {
        Self { ids, ..self }
    }

    /// Returns the machine if it is terminated at `at_ms`, even if it has vanished.
    #[doc(hidden)]
    pub fn ended(&self, id: &str, at_ms: u64) -> Option<Machine> {
        let machine = self.machines.get(id)?.shown(&self.options, at_ms);
        (machine.state == MachineState::Terminated).then_some(machine)
    }

    /// Returns the user data of the machine with this ID.
    #[doc(hidden)]
    pub fn user_data(&self, id: &str) -> Option<&str> {
        self.machines.get(id)?.body.get("user_data")?.as_str()
    }

    /// Adds labels to a machine. Returns `false` if the machine does not exist.
    #[doc(hidden)]
    pub fn add_labels(&mut self, id: &str, labels: BTreeMap<String, String>) -> bool {
        let Some(record) = self.machines.get_mut(id) else { return false };
        let before = record.machine.clone();
        record.machine.labels.extend(labels);
        let after = record.machine.clone();
        if record.ended_ms.is_none() {
            self.count(&before, false);
            self.count(&after, true);
        }
        true
    }

    /// Returns the IDs of all machines ever launched.
    #[doc(hidden)]
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        self.machines.keys().map(String::as_str)
    }

    /// Returns the cloud's configuration.
    pub fn options(&self) -> &CloudOptions {
        &self.options
    }

    /// Starts or ends a capacity outage for one instance type or, with `None`, for all. Launch
    /// requests are rejected during an outage. Ending the outage for all types also ends every
    /// per-type outage.
    pub fn set_capacity_outage(&mut self, instance_type: Option<&str>, is_active: bool) {
        self.outages.set(instance_type, is_active);
    }

    /// Sets the cloud-wide fault, replacing any earlier one. `None` clears it.
    pub fn set_fault(&mut self, fault: Option<CloudFault>) {
        self.fault = fault;
    }

    /// Makes all machines launched after this call report `host` as their address and `port` as
    /// their SSH port.
    pub fn set_ssh(&mut self, host: &str, port: u16) {
        self.ssh = Some((host.to_owned(), port));
    }

    /// Returns whether the given fault is active.
    pub fn has_fault(&self, fault: CloudFault) -> bool {
        self.fault == Some(fault)
    }

    /// Returns whether listings show this machine in a state that the protocol does not define.
    /// This affects about a third of the machines while the `OddListing` fault is active.
    pub fn lists_oddly(&self, id: &str) -> bool {
        self.has_fault(CloudFault::OddListing) && id.bytes().map(u32::from).sum::<u32>() % 3 == 0
    }

    /// Launches a machine for the idempotency key `key`, or returns the machine that this key
    /// already launched.
    ///
    /// # Errors
    /// Returns a [`Refusal`] without changing any state.
    pub fn order(&mut self, key: &str, body: &[u8], now_ms: u64) -> Result<Ordered, Refusal> {
        if key.is_empty() || key.len() > KEY_LIMIT {
            return Err(Refusal::Invalid(format!(
                "the idempotency key must have 1 to {KEY_LIMIT} bytes, but has {}",
                key.len()
            )));
        }
        let body = serde_json::from_slice::<Value>(body);
        if let Some(machine) = self.find_by_key(key, body.as_ref().ok(), now_ms)? {
            return Ok(Ordered { machine, created: false });
        }
        let body = body.map_err(|error| Refusal::Invalid(format!("not JSON: {error}")))?;
        let spec: OrderSpec = serde_json::from_value(body.clone())
            .map_err(|error| Refusal::Invalid(format!("not a valid launch request: {error}")))?;
        self.admit(&spec)?;
        super::places::admit(&self.options, self.machines.values(), &body)?;
        let mut machine = self.build(key, spec, now_ms);
        if self.has_fault(CloudFault::ReusesIds)
            && let Some(id) = self.free_id(now_ms)
        {
            machine.id = id;
        }
        let id = machine.id.clone();
        self.restore(machine, body);
        self.launched(&id, now_ms)
    }

    fn launched(&self, id: &str, now_ms: u64) -> Result<Ordered, Refusal> {
        let machine = self.machines.get(id).and_then(|one| one.seen(&self.options, now_ms));
        machine
            .map(|machine| Ordered { machine, created: true })
            .ok_or_else(|| Refusal::Invalid(format!("machine {id:?} was not stored")))
    }

    /// Returns the machine of an earlier request with the same key. Terminated and vanished
    /// machines are returned as terminated, because a key never launches a second machine.
    fn find_by_key(
        &self,
        key: &str,
        body: Option<&Value>,
        now_ms: u64,
    ) -> Result<Option<Machine>, Refusal> {
        let current = self.by_key.get(key).and_then(|id| self.machines.get(id));
        let Some(record) = self.replaced.get(key).or(current) else {
            return Ok(None);
        };
        if body == Some(&record.body) {
            Ok(Some(record.shown(&self.options, now_ms)))
        } else {
            Err(Refusal::Mismatch(key.to_owned()))
        }
    }

    fn admit(&self, spec: &OrderSpec) -> Result<(), Refusal> {
        let instance_type = &spec.instance_type;
        let known = self.options.types.iter().find(|one| one.name == *instance_type);
        if instance_type.is_empty() || (known.is_none() && self.options.known_types_only) {
            return Err(Refusal::Invalid(format!("there is no instance type {instance_type:?}")));
        }
        let regions = known.map_or(&[][..], |one| &one.regions);
        if !regions.is_empty() && !spec.region.is_empty() && !regions.contains(&spec.region) {
            return Err(Refusal::Invalid(format!(
                "{instance_type:?} is not available in region {:?}",
                spec.region
            )));
        }
        if self.outages.cover(instance_type) {
            return Err(Refusal::SoldOut(instance_type.clone()));
        }
        let live = self.live_by_type.get(instance_type).copied().unwrap_or(0);
        if let Some(&capacity) = self.options.capacity.get(instance_type)
            && live >= capacity
        {
            return Err(Refusal::NoCapacity { instance_type: instance_type.clone(), capacity });
        }
        if self.live >= self.options.quota {
            return Err(Refusal::Quota(self.options.quota));
        }
        Ok(())
    }

    /// Builds a new machine. Its ID and IP address are derived from the key alone, so that a
    /// restarted cloud answers a repeated request identically.
    fn build(&self, key: &str, spec: OrderSpec, now_ms: u64) -> Machine {
        let digest = blake3::hash(key.as_bytes());
        let bytes = digest.as_bytes();
        let known = self.options.types.iter().find(|one| one.name == spec.instance_type);
        let made_up = || (format!("10.{}.{}.{}", bytes[8], bytes[9], bytes[10]), 22);
        let (ip, ssh_port) = self.ssh.clone().unwrap_or_else(made_up);
        Machine {
            id: self.ids.of(key, &digest.to_hex()[..16]),
            name: spec.name,
            idempotency_key: key.to_owned(),
            instance_type: spec.instance_type,
            region: spec.region,
            zone: spec.zone,
            state: MachineState::Running,
            ip: Some(ip),
            ssh_port: Some(ssh_port),
            gpu_count: known.map_or(self.options.default_gpu_count, |one| one.gpu_count),
            gpu_type: known.map_or_else(|| "simulated".to_owned(), |one| one.gpu_type.clone()),
            price_per_hour: known.map_or(1.0, |one| one.price_per_hour),
            labels: spec.labels,
            created_at_ms: Some(now_ms),
            terminated_at_ms: None,
        }
    }

    /// Returns the machine and its launch request body, which the caller can persist and later pass
    /// to [`SimulatedCloud::restore`].
    pub fn record(&self, id: &str) -> Option<(Machine, Value)> {
        self.machines.get(id).map(|one| (one.machine.clone(), one.body.clone()))
    }

    /// Adds a machine and its request body, as returned by [`SimulatedCloud::record`]. Does nothing
    /// if its idempotency key is already known.
    pub fn restore(&mut self, machine: Machine, body: Value) {
        let key = machine.idempotency_key.clone();
        if self.by_key.contains_key(&key) {
            return;
        }
        let created_ms = machine.created_at_ms.unwrap_or(0);
        self.count(&machine, true);
        self.by_key.insert(key, machine.id.clone());
        let record = MachineRecord { machine, body, created_ms, ended_ms: None, vanished: false };
        if let Some(before) = self.machines.insert(record.machine.id.clone(), record) {
            self.replaced.insert(before.machine.idempotency_key.clone(), before);
        }
    }

    /// Returns the ID of the most recently terminated machine, for reuse.
    fn free_id(&self, now_ms: u64) -> Option<String> {
        let is_gone = |one: &&MachineRecord| {
            one.shown(&self.options, now_ms).state == MachineState::Terminated
        };
        let last = self.machines.values().filter(is_gone).max_by_key(|one| one.ended_ms)?;
        Some(last.machine.id.clone())
    }

    /// Returns whether a machine was ever launched with this idempotency key.
    pub fn knows(&self, key: &str) -> bool {
        self.by_key.contains_key(key)
    }

    /// Returns the instance types. A type is marked unavailable if its capacity is used up or it
    /// has an outage.
    pub fn types(&self) -> Vec<InstanceType> {
        let is_full = |name: &str| {
            let live = self.live_by_type.get(name).copied().unwrap_or(0);
            self.options.capacity.get(name).is_some_and(|&capacity| live >= capacity)
        };
        let types = self.options.types.iter().cloned();
        types
            .map(|one| {
                let no_capacity = is_full(&one.name) || self.outages.cover(&one.name);
                InstanceType { available: one.available && !no_capacity, ..one }
            })
            .collect()
    }

    /// Returns the machine with this ID in its state at `at_ms`.
    pub fn get(&self, id: &str, at_ms: u64) -> Option<Machine> {
        self.machines.get(id).and_then(|one| one.seen(&self.options, at_ms))
    }

    /// Returns the time at which the machine with this ID becomes `running`.
    pub fn running_from_ms(&self, id: &str) -> Option<u64> {
        self.machines.get(id).map(|one| one.running_from_ms(&self.options))
    }

    /// Returns one page of the machines that existed at `at_ms`.
    pub fn list(&self, filter: &Filter, at_ms: u64) -> Page {
        let after = match &filter.after {
            Some(id) => Bound::Excluded(id.clone()),
            None => Bound::Unbounded,
        };
        let mut matching = self
            .machines
            .range((after, Bound::Unbounded))
            .filter(|(_, one)| one.carries(&filter.labels))
            .filter(|(_, one)| !one.long_gone(&self.options, at_ms))
            .filter_map(|(_, one)| one.seen(&self.options, at_ms));
        let machines: Vec<Machine> = matching.by_ref().take(filter.limit.max(1)).collect();
        let more = matching.next().is_some();
        let last = machines.last().map(|machine| machine.id.clone());
        Page { machines, next: last.filter(|_| more) }
    }

    /// Terminates a machine.
    pub fn terminate(&mut self, id: &str, now_ms: u64) -> Terminated {
        self.end(id, now_ms, false)
    }

    /// Makes a machine disappear without a trace. Only its idempotency key remains reserved.
    pub fn vanish(&mut self, id: &str, now_ms: u64) -> Terminated {
        self.end(id, now_ms, true)
    }

    fn end(&mut self, id: &str, now_ms: u64, vanish: bool) -> Terminated {
        let Some(record) = self.machines.get_mut(id).filter(|one| !one.vanished) else {
            return Terminated::Unknown;
        };
        record.vanished = vanish;
        let before = record.ended_ms.is_some();
        if !before {
            record.ended_ms = Some(now_ms);
            let machine = record.machine.clone();
            self.count(&machine, false);
        }
        let Some(machine) = self.machines.get(id).map(|one| one.shown(&self.options, now_ms))
        else {
            return Terminated::Unknown;
        };
        if before { Terminated::Before(machine) } else { Terminated::Now(machine) }
    }

    /// Returns the number of live machines in each nonempty pool. Machines without a pool are
    /// counted under the empty name.
    pub fn live_by_pool(&self) -> &BTreeMap<String, u32> {
        &self.live_by_pool
    }

    /// Returns all machines whose termination has not been requested, in their state at `at_ms`.
    pub fn live(&self, at_ms: u64) -> impl Iterator<Item = Machine> + '_ {
        self.machines
            .values()
            .filter(|one| one.ended_ms.is_none())
            .map(move |one| one.shown(&self.options, at_ms))
    }

    fn count(&mut self, machine: &Machine, added: bool) {
        let pool = machine.labels.get(labels::POOL).cloned().unwrap_or_default();
        let of_pool = self.live_by_pool.entry(pool.clone()).or_default();
        let of_type = self.live_by_type.entry(machine.instance_type.clone()).or_default();
        if added {
            *of_pool += 1;
            *of_type += 1;
            self.live += 1;
        } else {
            *of_pool = of_pool.saturating_sub(1);
            *of_type = of_type.saturating_sub(1);
            self.live = self.live.saturating_sub(1);
        }
        if *of_pool == 0 {
            self.live_by_pool.remove(&pool);
        }
    }
}
