//! A simulated cloud account. All providers share it, so each provider lists every machine.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_provider::{
    HostFault, InstanceType, Machine as CloudMachine, MachineState, Order, OrderSpec, Provider,
    ProviderError, Reservation, Restart, Termination, labels,
    power::{PowerCycle, PowerSwitch},
};

use super::{Act, Machine, SharedWorld, World, machine::GPUS, mix};
use crate::swarm::{
    scenario::{CloudError, Defect, Remedy},
    setup::{INSTANCE_TYPE, pool_name},
    time::{MINUTE, NEVER},
};

const PRICE_PER_HOUR: f64 = 2.0;
/// How long a terminated machine stays in listings.
const LISTED_FOR: u64 = 15 * MINUTE;

#[derive(Default)]
pub(crate) struct Cloud {
    /// The error with which the cloud rejects launch requests, and the time until which it does so.
    pub(crate) refusal: Option<(CloudError, u64)>,
    pub(crate) restart_errors: Vec<CloudError>,
    pub(crate) defects: Vec<Defect>,
    pub(crate) refuses_terminations_until: u64,
}

impl World {
    /// Creates a machine and returns its number.
    pub(crate) fn launch(&mut self, pool: usize, labels: BTreeMap<String, String>) -> usize {
        let (number, now, defect) = (self.machines.len(), self.now, self.cloud.defects.pop());
        if defect.is_some() {
            self.pools[pool].launch_failed_at = now;
        }
        let usual = self.setup.site.as_ref().map_or(2, |site| site.boot_minutes);
        let boot_minutes = if defect == Some(Defect::SlowBoot) { usual + 13 } else { usual };
        self.machines.push(Machine {
            number,
            id: format!("m-{number}"),
            pool,
            labels: Arc::new(labels),
            rack: self.setup.rack_size.map(|size| number / size),
            defect,
            is_tracked: self.tracks_parts,
            launched_at: now,
            up_at: now + boot_minutes * MINUTE,
            has_blind_agent: mix(!self.seed, number as u64) % 100 < self.setup.blind_agents_percent,
            agent_dead_until: if defect == Some(Defect::NoAgent) { NEVER } else { 0 },
            ..Machine::default()
        });
        // Machines join Slurm cordoned, as docs/spares.md recommends.
        self.machines[number].cordon = self.has_scheduler().then(|| "joining".to_owned());
        number
    }

    fn order(&mut self, order: &Order) -> Result<usize, ProviderError> {
        let is_same = |one: &&Machine| one.labels.get(labels::INSTANCE) == Some(&order.instance_id);
        if let Some(machine) = self.machines.iter().find(is_same) {
            return Ok(machine.number);
        }
        let OrderSpec { labels, zone, .. } = order.spec()?;
        let body: serde_json::Value =
            serde_json::from_slice(&order.request_body).unwrap_or_default();
        let is_reserved = body["reservation"].is_string();
        let pool = (0..self.pools.len())
            .find(|pool| labels.get(labels::POOL) == Some(&pool_name(*pool)))
            .ok_or_else(|| ProviderError::Invalid("the launch request names no pool".to_owned()))?;
        if let Some((error, _)) = self.cloud.refusal.filter(|(_, until)| *until > self.now) {
            self.note_refusal(pool);
            return Err(provider_error(error));
        }
        if !self.has_room(pool, &zone, is_reserved) {
            // The invariant checks let a pool stay below its target after a failed launch, so the
            // failure is recorded only if no other location has capacity.
            if !self.has_room_anywhere(pool) {
                self.note_refusal(pool);
            }
            return Err(provider_error(CloudError::Capacity));
        }
        let number = self.launch(pool, labels);
        (self.machines[number].zone, self.machines[number].is_reserved) = (zone, is_reserved);
        self.disrupt(number, Act::Launch, self.now);
        Ok(number)
    }

    /// Notes a refused launch. Its backoff applies to all pools that use the same provider.
    fn note_refusal(&mut self, pool: usize) {
        for (other, controls) in self.pools.iter_mut().enumerate() {
            if self.setup.provider_of(other) == self.setup.provider_of(pool) {
                controls.launch_failed_at = self.now;
            }
        }
    }

    /// Returns the zone that has the capacity reservations, or "" in a cloud without zones.
    fn reserved_zone(&self) -> String {
        self.setup.site.as_ref().and_then(|site| site.zone_names().pop()).unwrap_or_default()
    }

    fn free_slots(&self, pool: usize) -> usize {
        let setup = &self.setup.pools[pool];
        let taken = self.members(pool).filter(|machine| machine.is_reserved).count();
        ((setup.nodes + setup.spares) as usize).saturating_sub(taken)
    }

    fn has_room(&self, pool: usize, zone: &str, is_reserved: bool) -> bool {
        if is_reserved {
            return zone == self.reserved_zone() && self.free_slots(pool) > 0;
        }
        let Some(site) = &self.setup.site else { return true };
        let taken = self.live().filter(|one| one.zone == zone && !one.is_reserved).count();
        site.zone_names().iter().zip(&site.zones).any(|(name, size)| name == zone && taken < *size)
    }

    fn has_room_anywhere(&self, pool: usize) -> bool {
        let (Some(site), is_reserved) = (&self.setup.site, self.setup.pools[pool].reserved) else {
            return false;
        };
        if site.single_zone && self.members(pool).next().is_some() {
            return false;
        }
        (is_reserved && self.free_slots(pool) > 0)
            || ((site.falls_back || !is_reserved)
                && site.zone_names().iter().any(|zone| self.has_room(pool, zone, false)))
    }

    fn reboot(&mut self, id: &str, act: Act, takes: u64) -> Result<Restart, ProviderError> {
        let live = |number: &usize| self.machines[*number].terminated_at.is_none();
        let Some(number) = self.number_of(id).filter(live) else {
            return Ok(Restart::NeverExisted);
        };
        if let Some(error) = self.cloud.restart_errors.pop() {
            self.machines[number].attempts_not_run += 1;
            return Err(provider_error(error));
        }
        self.disrupt(number, act, self.now);
        let (now, machine) = (self.now, &mut self.machines[number]);
        let remedy = match act {
            Act::Repair(Remedy::RepairHost) => {
                // The boot of a machine that was silent already is no evidence of this repair.
                machine.is_fixed_unseen |=
                    !machine.has_live_agent(now) && !machine.faults.is_empty();
                machine.host_repair_until = now + takes;
                Remedy::RepairHost
            }
            _ if self.setup.power_cycles => Remedy::Restart,
            _ => Remedy::Reboot,
        };
        // Navarch takes the restart of a lost node for no more than a reboot.
        machine.is_fixed_unseen |= act == Act::Restart
            && machine
                .faults
                .iter()
                .any(|one| (one.fixed_by, remedy) == (Remedy::Restart, Remedy::Restart));
        // Without a driver, no GPU responds after the repair, which then counts as failed.
        machine.is_fixed_unseen |=
            now + takes < machine.driver_unloaded_until && !machine.faults.is_empty();
        machine.reboot(now + takes, remedy);
        Ok(Restart::Begun)
    }

    /// Restarts a machine from outside. For one that is not lost, that is a repair of its own.
    fn restart(&mut self, id: &str) -> Result<Restart, ProviderError> {
        let is_repair =
            self.number_of(id).map(|number| &self.machines[number]).is_some_and(|one| {
                one.silent_at + MINUTE <= self.now
                    || one.request.is_some_and(|request| request.action == Remedy::Restart)
            });
        let act = if is_repair { Act::Repair(Remedy::Restart) } else { Act::Restart };
        self.reboot(id, act, 3 * MINUTE)
    }

    fn describe(&self, machine: &Machine) -> CloudMachine {
        let instance = machine.labels.get(labels::INSTANCE).cloned().unwrap_or_default();
        let state = match machine.terminated_at {
            Some(_) => MachineState::Terminated,
            None if machine.boots == 0 && machine.up_at > self.now => MachineState::Provisioning,
            None => MachineState::Running,
        };
        CloudMachine {
            id: machine.id.clone(),
            name: instance.clone(),
            idempotency_key: instance,
            instance_type: INSTANCE_TYPE.to_owned(),
            region: "eu".to_owned(),
            zone: machine.zone.clone(),
            state,
            ip: None,
            ssh_port: None,
            gpu_count: GPUS,
            gpu_type: String::new(),
            price_per_hour: PRICE_PER_HOUR,
            labels: BTreeMap::clone(&machine.labels),
            created_at_ms: Some(machine.launched_at),
            terminated_at_ms: machine.terminated_at,
        }
    }
}

fn provider_error(error: CloudError) -> ProviderError {
    let message = "simulated".to_owned();
    match error {
        CloudError::Capacity => ProviderError::Capacity(message),
        CloudError::Unauthorized => ProviderError::Unauthorized(message),
        CloudError::RateLimited => {
            ProviderError::RateLimited { message, retry_after: Duration::from_secs(1) }
        }
        CloudError::ServerError => ProviderError::Ambiguous(message),
    }
}

#[async_trait]
impl PowerSwitch for SharedWorld {
    async fn cycle(&self, request: PowerCycle<'_>) -> Result<(), ProviderError> {
        self.lock().restart(request.node_id).map(drop)
    }
}

#[async_trait]
impl Provider for SharedWorld {
    async fn order(&self, order: &Order, _: u64) -> Result<CloudMachine, ProviderError> {
        let mut world = self.lock();
        let number = world.order(order)?;
        Ok(world.describe(&world.machines[number]))
    }

    async fn get(&self, id: &str) -> Result<Option<CloudMachine>, ProviderError> {
        let world = self.lock();
        Ok(world.number_of(id).map(|number| world.describe(&world.machines[number])))
    }

    async fn list(&self, _: (&str, &str)) -> Result<Vec<CloudMachine>, ProviderError> {
        let world = self.lock();
        let is_listed = |one: &&Machine| {
            !one.is_external() && one.terminated_at.is_none_or(|at| world.now < at + LISTED_FOR)
        };
        let mut machines: Vec<_> =
            world.machines.iter().filter(is_listed).map(|one| world.describe(one)).collect();
        machines.sort_by(|left, right| left.id.cmp(&right.id));
        Ok(machines)
    }

    async fn terminate(&self, id: &str, _: u64) -> Result<Termination, ProviderError> {
        let mut world = self.lock();
        let Some(number) = world.number_of(id) else { return Ok(Termination::NeverExisted) };
        if world.now < world.cloud.refuses_terminations_until {
            return Err(provider_error(CloudError::RateLimited));
        }
        if world.machines[number].terminated_at.is_none() {
            let now = world.now;
            world.disrupt(number, Act::Terminate, now);
            world.machines[number].terminate(now);
        }
        Ok(Termination::Gone)
    }

    fn is_stopped(&self, id: &str) -> bool {
        let world = self.lock();
        world.number_of(id).is_some_and(|number| world.machines[number].is_stopped)
    }

    async fn restart(&self, id: &str, _: u64) -> Result<Restart, ProviderError> {
        let mut world = self.lock();
        match world.setup.cloud_restarts {
            true => world.restart(id),
            false => Ok(Restart::NotOffered),
        }
    }

    async fn repair_host(&self, id: &str, _: &HostFault, _: u64) -> Result<Restart, ProviderError> {
        let mut world = self.lock();
        let is_in_repair = |number: usize| world.machines[number].host_repair_until > world.now;
        match world.number_of(id).is_some_and(is_in_repair) {
            true => Ok(Restart::Begun),
            false => world.reboot(id, Act::Repair(Remedy::RepairHost), 20 * MINUTE),
        }
    }

    async fn reservations(&self, id: &str) -> Result<Vec<Reservation>, ProviderError> {
        let world = self.lock();
        let pool = id.strip_prefix("r-").and_then(|pool| pool.parse().ok());
        let found = pool.filter(|_| world.setup.site.is_some()).map(|pool| {
            let mut reservation = Reservation::default();
            reservation.zone = world.reserved_zone();
            reservation.free = u32::try_from(world.free_slots(pool)).ok();
            reservation
        });
        Ok(found.into_iter().collect())
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        Ok(Vec::new())
    }
}
