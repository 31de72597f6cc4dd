use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_host::{Instant, Mutex};
use navarch_outbound::TransportError;
use navarch_proto::fleet::{ProviderSpec, StaticHost};

use super::{
    host::{Claim, Host, HostStatus},
    rack::{Rack, document},
    script::Action,
    ssh::Ssh,
};
use crate::{
    Claims, InstanceType, Machine, MachineLocation, MachineState, Order, OrderCheck, OrderSpec,
    Provider, ProviderError, Restart, Termination,
    call_kind::Kind,
    cloud::{Caller, CloudOptions, is_older},
    environment::Environment,
    redfish::ManagementController,
};

/// How long polled host statuses stay valid, so that a burst of launches polls each host only once.
const RECENT: Duration = Duration::from_secs(5);
/// How long `provider check` waits for a BMC.
const BMC_WAIT: Duration = Duration::from_secs(10);
/// Maximum age of host statuses when reporting available instance types. Listings normally refresh
/// them sooner.
const OFFER_AGE: Duration = Duration::from_secs(600);
/// Time that a host has to become reachable after it is powered on.
const BOOT_TIME: Duration = Duration::from_secs(900);
/// Maximum age of a launch request that may still be allocated a host. Hosts remember past
/// allocations for two days.
const MAX_REQUEST_AGE: Duration = Duration::from_secs(40 * 3_600);

/// The provider for a fixed set of existing hosts.
pub(crate) struct StaticProvider {
    rack: Rack,
    wipe_command: String,
    /// Hosts powered on for a launch, with the launch's instance ID and the power-on time.
    woken: Mutex<HashMap<String, (String, Instant)>>,
}

impl StaticProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let host = |host: &StaticHost| {
            let bmc = navarch_proto::fleet::Bmc {
                node_id: String::new(),
                url: host.bmc_url.clone(),
                user: host.bmc_user.clone(),
                password_env: host.bmc_password_env.clone(),
                fingerprint: host.bmc_fingerprint.clone(),
            };
            let connect = || ManagementController::new(spec, &bmc, environment, caller);
            let controller = (!bmc.url.is_empty()).then(connect).transpose()?;
            let (known, is_reserved) = (Mutex::new(HostStatus::default()), false.into());
            Ok::<_, String>(Host { spec: host.clone(), controller, known, is_reserved })
        };
        let hosts = spec.hosts.iter().filter(|host| !host.out_of_service);
        let user = options.text("ssh_user");
        let ssh = Ssh {
            user: if user.is_empty() { "root" } else { user }.to_owned(),
            key: options.text("ssh_private_key_path").to_owned(),
            known_hosts: options.text("ssh_known_hosts_path").to_owned(),
            clock: caller.clock.clone(),
        };
        let rack = Rack {
            hosts: hosts.map(host).collect::<Result<_, _>>()?,
            ssh,
            clock: caller.clock.clone(),
            region: spec.region.clone(),
            polled_at: tokio::sync::Mutex::default(),
            session: tokio::sync::Mutex::default(),
        };
        let wipe_command = options.text("wipe_command").to_owned();
        Ok(Self { rack, wipe_command, woken: Mutex::default() })
    }

    /// Validates a launch request and returns the hosts that match its type and zone.
    fn matching_hosts(&self, order: &Order, spec: &OrderSpec) -> Result<Vec<&Host>, ProviderError> {
        let is_plain = |one: u8| one.is_ascii_alphanumeric() || b"-_".contains(&one);
        if order.instance_id.is_empty() || !order.instance_id.bytes().all(is_plain) {
            let message =
                format!("instance ID {:?} is not usable as a file name", order.instance_id);
            return Err(ProviderError::Invalid(message));
        }
        super::check_user_data(&spec.user_data)?;
        let fits = |host: &&Host| {
            host.spec.instance_type == spec.instance_type
                && (spec.zone.is_empty() || host.spec.zone == spec.zone)
        };
        let fitting: Vec<_> = self.rack.hosts.iter().filter(fits).collect();
        if fitting.is_empty() {
            let zone_suffix = if spec.zone.is_empty() {
                String::new()
            } else {
                format!(" in zone {}", spec.zone)
            };
            let message =
                format!("no host in service has instance type {}{zone_suffix}", spec.instance_type);
            return Err(ProviderError::Capacity(message));
        }
        Ok(fitting)
    }

    /// If an earlier attempt to allocate a host to this launch got no response, polls that host to
    /// learn the result.
    async fn resolve_lost_claim(
        &self,
        order: &str,
        claims: &dyn Claims,
    ) -> Result<(), ProviderError> {
        let name = claims.unanswered();
        let Some(host) = self.rack.hosts.iter().find(|host| Some(host.name()) == name) else {
            return Ok(());
        };
        match self.rack.run_action(host, Action::Status).await {
            Ok(_) if self.rack.find(order).is_some() => Ok(()),
            Ok(_) => claims.record(None).await,
            Err(TransportError::NotSent(why) | TransportError::Lost(why)) => {
                Err(ProviderError::Ambiguous(format!(
                    "host {} does not respond, and may already be allocated to this launch: \
                     {why}; repair the host, or set out_of_service: true for it",
                    host.name()
                )))
            }
        }
    }

    /// Tries to allocate `host` to a launch. Another launch may have taken the host first.
    async fn claim(
        &self,
        host: &Host,
        order: &str,
        spec: &OrderSpec,
        (session, claims): (u64, &dyn Claims),
    ) -> Result<(), ProviderError> {
        let claim = Claim {
            order: order.to_owned(),
            claimed_at_ms: self.rack.clock.wall_ms(),
            session,
            labels: spec.labels.clone(),
        };
        let document = document(&claim);
        let action = Action::Claim { order, document: &document, user_data: &spec.user_data };
        claims.record(Some(&host.name())).await?;
        match self.rack.run_action(host, action).await {
            Ok(_) if self.rack.find(order).is_some() => Ok(()),
            // A failure to connect is not an error here: the host is now marked as unreachable, so
            // the next attempt chooses another host.
            Ok(_) | Err(TransportError::NotSent(_)) => claims.record(None).await,
            Err(TransportError::Lost(why)) => Err(ProviderError::Ambiguous(format!(
                "lost the SSH connection while allocating host {}: {why}",
                host.name()
            ))),
        }
    }

    /// Powers on a host for a launch when no reachable host is free. Returns the error to report: a
    /// retryable one if a host is booting, or else a capacity error.
    async fn wake(&self, fitting: &[&Host], order: &str, session: u64) -> ProviderError {
        let now = self.rack.clock.now();
        let (mut silent, mut bmc_error) = (0, String::new());
        for host in fitting {
            if host.known().poll_error.is_none() {
                continue;
            }
            silent += 1;
            let Some(controller) = &host.controller else { continue };
            let woken = {
                let woken = self.woken.lock();
                woken.get(&host.name()).filter(|(_, at)| now.since(*at) < BOOT_TIME).cloned()
            };
            match woken {
                Some((whose, _)) if whose == order => {
                    return ProviderError::Unreachable(format!(
                        "host {} was powered on and is still booting",
                        host.name()
                    ));
                }
                Some(_) => continue,
                None => {}
            }
            let switched_on = match controller.is_off().await {
                Ok(true) => controller.switch_on(session).await.map(|()| true),
                other => other,
            };
            if let Err(error) = &switched_on {
                bmc_error = format!("; the BMC of {}: {error}", host.name());
            }
            if switched_on == Ok(true) {
                let mut woken = self.woken.lock();
                woken.insert(host.name(), (order.to_owned(), now));
                return ProviderError::Unreachable(format!(
                    "host {} was powered on; waiting for it to boot",
                    host.name()
                ));
            }
        }
        let (count, kind) = (fitting.len(), &fitting[0].spec.instance_type);
        let poll_error =
            if silent == 0 { String::new() } else { format!(", {silent} do not respond") };
        ProviderError::Capacity(format!(
            "none of the {count} hosts of type {kind} is free{poll_error}{bmc_error}"
        ))
    }

    /// Powers on the machine's host if it is off, because a host must be running to be released.
    async fn wake_to_release(&self, id: &str, session: u64) -> Result<(), ProviderError> {
        let Some((host, _)) = self.rack.find(id) else { return Ok(()) };
        let Some(controller) = &host.controller else { return Ok(()) };
        if controller.is_off().await? {
            controller.switch_on(session).await?;
            let message = format!(
                "host {} was powered on, because it must be running to be released for reuse",
                host.name()
            );
            return Err(ProviderError::Unreachable(message));
        }
        Ok(())
    }
}

#[async_trait]
impl Provider for StaticProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        self.order_with(order, session, &Mutex::new(None)).await
    }

    async fn order_with(
        &self,
        order: &Order,
        session: u64,
        claims: &dyn Claims,
    ) -> Result<Machine, ProviderError> {
        let (id, spec) = (order.instance_id.as_str(), order.spec()?);
        let fitting = self.matching_hosts(order, &spec)?;
        self.resolve_lost_claim(id, claims).await?;
        let mut is_fresh = self.rack.take_over(session).await;
        self.rack.poll_all(RECENT).await;
        if self.rack.find(id).is_some()
            && let Some((_, machine)) = self.rack.locate(id, RECENT).await?
        {
            return Ok(machine);
        }
        // The loop terminates, because each iteration uses up a free host or refreshes the statuses
        // once.
        loop {
            if let Some((_, machine)) = self.rack.find(id) {
                return Ok(machine);
            }
            if is_older(id, MAX_REQUEST_AGE, &self.rack.clock) {
                let message =
                    "the launch request is too old to resend, and no host is allocated to it";
                return Err(ProviderError::Invalid(message.to_owned()));
            }
            let Some(reservation) = self.rack.choose(&fitting, id) else {
                // No host is known to be free. Poll again, in case one was released recently.
                if !is_fresh {
                    is_fresh = true;
                    self.rack.poll_all(Duration::ZERO).await;
                    continue;
                }
                return Err(self.wake(&fitting, id, session).await);
            };
            self.claim(reservation.host, id, &spec, (session, claims)).await?;
        }
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let found = self.rack.locate(provider_ref, RECENT).await?;
        Ok(found.map(|(_, machine)| machine))
    }

    async fn list(&self, (name, value): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        self.rack.poll_all(Duration::ZERO).await;
        self.rack.check_running_hosts_reachable().await?;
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
        // Release the host by machine name, which always equals the instance ID stored on the host.
        // The machine ID can differ if a retried launch took two hosts.
        let order = machine.name.as_str();
        let action = Action::Release { order, wipe_command: &self.wipe_command };
        let report =
            self.rack.run_action(host, action).await.map_err(|loss| Kind::Change.lost(loss))?;
        match (report.claim, report.failed) {
            (Some(claim), Some(why)) if claim.order == order => {
                Err(ProviderError::Unauthorized(format!(
                    "host {} cannot be released for reuse, because {why}; the release is retried \
                     every 10 minutes",
                    host.name()
                )))
            }
            (Some(claim), _) if claim.order == order => Ok(Termination::Accepted),
            _ => Ok(Termination::Gone),
        }
    }

    /// Reads the power state of the hosts, because their BMCs are otherwise first used in an outage.
    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        let hosts = match order.spec().and_then(|spec| self.matching_hosts(order, &spec)) {
            Ok(hosts) => hosts,
            Err(error) => return Some(Err(error)),
        };
        let mut reads = Vec::new();
        for host in hosts {
            let Some(controller) = &host.controller else { continue };
            reads.push(async move {
                let late = ProviderError::Unanswered(format!("no response within {BMC_WAIT:?}"));
                let read = self.rack.clock.timeout(BMC_WAIT, controller.is_off()).await;
                let error = read.unwrap_or(Err(late)).err()?;
                Some(format!("the BMC of {}: {error}", host.name()))
            });
        }
        let count = Some(reads.len()).filter(|count| *count > 0)?;
        let warnings: Vec<_> = join_all(reads).await.into_iter().flatten().collect();
        let shown = match count - warnings.len() {
            0 => String::new(),
            read => format!("{read} of {count} BMCs reported the power state"),
        };
        Some(Ok(OrderCheck { shown, warnings }))
    }

    fn may_restart(&self) -> bool {
        self.rack.hosts.iter().any(|host| host.controller.is_some())
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        if !self.may_restart() {
            return Ok(Restart::NotOffered);
        }
        // Look for the machine's host in the cache before polling over SSH, because a host that
        // needs a restart may be unreachable.
        if self.rack.find(provider_ref).is_none() {
            self.rack.poll_all(RECENT).await;
        }
        let Some((host, _)) = self.rack.find(provider_ref) else {
            return self.rack.check_all_reachable().map(|()| Restart::NeverExisted);
        };
        let Some(controller) = &host.controller else {
            let message = format!("{} cannot be restarted, because it has no bmc_url", host.name());
            return Err(ProviderError::Unauthorized(message));
        };
        controller.restart(session).await.map(|()| Restart::Begun)
    }

    fn has_topology(&self) -> bool {
        self.rack.hosts.iter().any(|host| !host.location("").is_unknown())
    }

    async fn locations(
        &self,
        _: (&str, &str),
        machines: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        let claimed = self.rack.machines();
        if machines.iter().any(|id| !claimed.contains_key(*id)) {
            self.rack.poll_all(RECENT).await;
        }
        Ok(self.rack.machines().iter().map(|(id, (host, _))| host.location(id)).collect())
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        self.rack.poll_all(OFFER_AGE).await;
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
            // An unreachable host with a management controller counts as available, because it can
            // be powered on.
            let is_off = host.controller.is_some() && host.known().poll_error.is_some();
            offer.available |= host.is_free() || is_off;
        }
        Ok(types.into_values().collect())
    }
}
