use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::{Clock, Instant};
use navarch_outbound::Loss;
use navarch_proto::fleet::{ProviderSpec, StaticHost};

use super::{
    host::{Claim, Host, Known},
    power::ManagementController,
    rack::{Rack, document},
    script::Action,
    ssh::Ssh,
};
use crate::{
    InstanceType, Machine, MachineState, Order, OrderSpec, Provider, ProviderError, Restart,
    Termination,
    call_kind::Kind,
    cloud::{CloudOptions, is_older},
    registry::Environment,
};

/// What all hosts said counts for so long: many orders come at once, and each host is asked once for all of them.
const RECENT: Duration = Duration::from_secs(5);
/// How long free hosts count for offers, which nobody waits long for. Listings are more frequent, and tell as much.
const OFFER_AGE: Duration = Duration::from_secs(600);
/// A host answers so long after it was switched on, or not at all.
const BOOT_TIME: Duration = Duration::from_secs(900);
/// Hosts forget orders that ended after two days.
const ORDER_AGE: Duration = Duration::from_secs(40 * 3_600);

/// Machines of one's own.
pub(crate) struct StaticProvider {
    rack: Rack,
    wipe_command: String,
    /// Orders whose claim was not answered, by the host that they were sent to.
    lost: Mutex<HashMap<String, usize>>,
    /// Hosts that were switched on, with the order and when.
    woken: Mutex<HashMap<String, (String, Instant)>>,
}

impl StaticProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: (&str, &Clock),
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let host = |host: &StaticHost| {
            let controller = ManagementController::new((spec, host), environment, caller)?;
            let (known, is_wanted) = (Mutex::new(Known::default()), false.into());
            Ok::<_, String>(Host { spec: host.clone(), controller, known, is_wanted })
        };
        let hosts = spec.hosts.iter().filter(|host| !host.out_of_service);
        let user = options.text("ssh_user");
        let ssh = Ssh {
            user: if user.is_empty() { "root" } else { user }.to_owned(),
            key: options.text("ssh_private_key_path").to_owned(),
            known_hosts: options.text("ssh_known_hosts_path").to_owned(),
            clock: caller.1.clone(),
        };
        let rack = Rack {
            hosts: hosts.map(host).collect::<Result<_, _>>()?,
            ssh,
            clock: caller.1.clone(),
            region: spec.region.clone(),
            looked: tokio::sync::Mutex::default(),
            session: tokio::sync::Mutex::default(),
        };
        let wipe_command = options.text("wipe_command").to_owned();
        Ok(Self { rack, wipe_command, lost: Mutex::default(), woken: Mutex::default() })
    }

    /// The hosts that the order may have.
    fn fitting(&self, order: &Order, spec: &OrderSpec) -> Result<Vec<&Host>, ProviderError> {
        let is_plain = |one: u8| one.is_ascii_alphanumeric() || b"-_".contains(&one);
        if order.instance_id.is_empty() || !order.instance_id.bytes().all(is_plain) {
            let message = format!("{:?} cannot be the name of a file", order.instance_id);
            return Err(ProviderError::Invalid(message));
        }
        if !spec.user_data.is_empty() && !spec.user_data.starts_with("#!") {
            let message = "the pool's user data is run as a program on hosts that are up, and has to begin with #!, like #!/bin/sh";
            return Err(ProviderError::Invalid(message.to_owned()));
        }
        let fits = |host: &&Host| {
            host.spec.instance_type == spec.instance_type
                && (spec.zone.is_empty() || host.spec.zone == spec.zone)
        };
        let fitting: Vec<_> = self.rack.hosts.iter().filter(fits).collect();
        if fitting.is_empty() {
            let place = if spec.zone.is_empty() {
                String::new()
            } else {
                format!(" in zone {}", spec.zone)
            };
            let message = format!("no host in service is of type {}{place}", spec.instance_type);
            return Err(ProviderError::Capacity(message));
        }
        Ok(fitting)
    }

    /// Finds out what became of a claim without an answer.
    async fn settle(&self, order: &str) -> Result<(), ProviderError> {
        let lost = || self.lost.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(host) = lost().get(order).and_then(|at| self.rack.hosts.get(*at)) else {
            return Ok(());
        };
        match self.rack.tell(host, Action::Look).await {
            Ok(_) => {
                lost().remove(order);
                Ok(())
            }
            Err(Loss::NotSent(why) | Loss::Lost(why)) => Err(ProviderError::Ambiguous(format!(
                "{} may have been claimed for it, and does not answer: {why}; mend it, or set out_of_service: true for it",
                host.name()
            ))),
        }
    }

    /// Puts the order on `host`, which may have been claimed by another one meanwhile.
    async fn claim(
        &self,
        host: &Host,
        (order, spec): (&str, &OrderSpec),
        session: u64,
    ) -> Result<(), ProviderError> {
        let claim = Claim {
            order: order.to_owned(),
            claimed_at_ms: self.rack.clock.wall_ms(),
            session,
            labels: spec.labels.clone(),
        };
        let document = document(&claim);
        let action = Action::Claim { order, document: &document, user_data: &spec.user_data };
        match self.rack.tell(host, action).await {
            // One that was not reached is silent now, and another one is chosen.
            Ok(_) | Err(Loss::NotSent(_)) => Ok(()),
            Err(Loss::Lost(why)) => {
                let at = self.rack.hosts.iter().position(|one| std::ptr::eq(one, host));
                let mut lost = self.lost.lock().unwrap_or_else(PoisonError::into_inner);
                lost.extend(at.map(|at| (order.to_owned(), at)));
                Err(ProviderError::Ambiguous(format!("claiming {}: {why}", host.name())))
            }
        }
    }

    /// No host that answers is free: one that is off is switched on for the order. What is to be said of it.
    async fn wake(&self, fitting: &[&Host], order: &str, session: u64) -> ProviderError {
        let now = self.rack.clock.now();
        let mut silent = 0;
        for host in fitting {
            if host.known().silence.is_none() {
                continue;
            }
            silent += 1;
            let Some(controller) = &host.controller else { continue };
            let woken = {
                let woken = self.woken.lock().unwrap_or_else(PoisonError::into_inner);
                woken.get(&host.name()).filter(|(_, at)| now.since(*at) < BOOT_TIME).cloned()
            };
            match woken {
                Some((whose, _)) if whose == order => {
                    return ProviderError::Unreachable(format!("{} is starting", host.name()));
                }
                Some(_) => continue,
                None => {}
            }
            if controller.is_off().await == Ok(true) && controller.switch_on(session).await.is_ok()
            {
                let mut woken = self.woken.lock().unwrap_or_else(PoisonError::into_inner);
                woken.insert(host.name(), (order.to_owned(), now));
                return ProviderError::Unreachable(format!("{} was switched on", host.name()));
            }
        }
        let (count, kind) = (fitting.len(), &fitting[0].spec.instance_type);
        let silence = if silent == 0 { String::new() } else { format!(", {silent} do not answer") };
        ProviderError::Capacity(format!(
            "none of the {count} hosts of type {kind} is free{silence}"
        ))
    }

    /// A host that is to be given back has to be up for that.
    async fn wake_to_release(&self, id: &str, session: u64) -> Result<(), ProviderError> {
        let Some((host, _)) = self.rack.find(id) else { return Ok(()) };
        let Some(controller) = &host.controller else { return Ok(()) };
        if controller.is_off().await? {
            controller.switch_on(session).await?;
            let message = format!("{} was switched on, so that it can be given back", host.name());
            return Err(ProviderError::Unreachable(message));
        }
        Ok(())
    }
}

#[async_trait]
impl Provider for StaticProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let (id, spec) = (order.instance_id.as_str(), order.spec()?);
        let fitting = self.fitting(order, &spec)?;
        self.settle(id).await?;
        let mut is_fresh = self.rack.take_over(session).await;
        self.rack.look(RECENT).await;
        if self.rack.find(id).is_some()
            && let Some((_, machine)) = self.rack.locate(id, RECENT).await?
        {
            return Ok(machine);
        }
        // Each turn ends with one free host less, or with newer answers.
        loop {
            if let Some((_, machine)) = self.rack.find(id) {
                return Ok(machine);
            }
            if is_older(id, ORDER_AGE, &self.rack.clock) {
                let message = "it is older than what hosts remember, and is not on any of them";
                return Err(ProviderError::Invalid(message.to_owned()));
            }
            let Some(wanted) = self.rack.choose(&fitting, id) else {
                // One may have been given back since the hosts were asked.
                if !is_fresh {
                    is_fresh = true;
                    self.rack.look(Duration::ZERO).await;
                    continue;
                }
                return Err(self.wake(&fitting, id, session).await);
            };
            self.claim(wanted.host, (id, &spec), session).await?;
        }
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let found = self.rack.locate(provider_ref, RECENT).await?;
        Ok(found.map(|(_, machine)| machine))
    }

    async fn list(&self, (name, value): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        self.rack.look(Duration::ZERO).await;
        self.rack.is_whole_but_for_those_off().await?;
        let machines = self.rack.machines().into_values().map(|(_, machine)| machine);
        Ok(machines.filter(|one| one.labels.get(name).is_some_and(|it| it == value)).collect())
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let located = self.rack.locate(provider_ref, RECENT).await;
        if located.is_err() {
            self.wake_to_release(provider_ref, session).await?;
        }
        let Some((host, machine)) = located? else { return Ok(Termination::NeverExisted) };
        if machine.state == MachineState::Terminated {
            return Ok(Termination::Gone);
        }
        // The id of a second claim is not the order's.
        let order = machine.name.as_str();
        let action = Action::Release { order, wipe_command: &self.wipe_command };
        let told = self.rack.tell(host, action).await.map_err(|loss| Kind::Change.lost(loss))?;
        match (told.claim, told.failed) {
            (Some(claim), Some(why)) if claim.order == order => {
                Err(ProviderError::Unauthorized(format!(
                    "{} stays claimed, because {why}; this is tried again every 10 minutes",
                    host.name()
                )))
            }
            (Some(claim), _) if claim.order == order => Ok(Termination::Accepted),
            _ => Ok(Termination::Gone),
        }
    }

    fn may_restart(&self) -> bool {
        self.rack.hosts.iter().any(|host| host.controller.is_some())
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        if !self.may_restart() {
            return Ok(Restart::NotOffered);
        }
        // The host of a silent agent may be silent as well: what it said last has to do.
        if self.rack.find(provider_ref).is_none() {
            self.rack.look(RECENT).await;
        }
        let Some((host, _)) = self.rack.find(provider_ref) else {
            return self.rack.is_whole().map(|()| Restart::NeverExisted);
        };
        let Some(controller) = &host.controller else {
            let message = format!("{} has no bmc_url, by which it could be restarted", host.name());
            return Err(ProviderError::Unauthorized(message));
        };
        controller.restart(session).await.map(|()| Restart::Begun)
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        self.rack.look(OFFER_AGE).await;
        let mut types: BTreeMap<&str, InstanceType> = BTreeMap::new();
        for host in &self.rack.hosts {
            let (price, name) = (host.spec.price_per_hour, host.spec.instance_type.as_str());
            let offer = types.entry(name).or_insert_with(|| InstanceType {
                name: name.to_owned(),
                gpu_count: host.gpu_count(),
                gpu_type: host.gpu_type(),
                memory_gb: 0,
                vcpus: 0,
                price_per_hour: price,
                regions: Vec::new(),
                available: false,
            });
            offer.price_per_hour = offer.price_per_hour.min(price);
            // One that is off can be switched on.
            let is_off = host.controller.is_some() && host.known().silence.is_some();
            offer.available |= host.is_free() || is_off;
        }
        Ok(types.into_values().collect())
    }
}
