//! A cloud provider with scripted responses.

use std::{collections::VecDeque, sync::Mutex, time::Duration};

use async_trait::async_trait;
use navarch_host::Clock;
use navarch_provider::{
    HostFault, InstanceType, Machine, MachineLocation, MachineState, Order, Provider,
    ProviderError, Reservation, Restart, Termination,
};

/// A provider that records calls and returns scripted responses. By default, launches succeed and
/// terminations complete immediately.
pub(crate) struct ScriptedCloud {
    clock: Clock,
    script: Mutex<Script>,
}

#[derive(Default)]
struct Script {
    calls: Vec<Call>,
    orders: VecDeque<LaunchResponse>,
    ends: VecDeque<Result<Termination, ProviderError>>,
    lookups: VecDeque<Option<MachineState>>,
    listing: Option<Vec<Machine>>,
    offerings: Vec<InstanceType>,
    forgets_orders: bool,
    listing_lag: Duration,
    restarts: bool,
    stopped: Option<String>,
    restart_errors: VecDeque<ProviderError>,
    host_repairs: VecDeque<Result<Restart, ProviderError>>,
    address: Option<String>,
    reservations: Vec<Reservation>,
    locations: Option<Result<Vec<MachineLocation>, ProviderError>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Call {
    Order(Order),
    Terminate(String),
    Get(String),
    Restart(String),
    RepairHost(HostFault),
    Locations(String),
}

/// A scripted response to a launch request.
pub(crate) enum LaunchResponse {
    Launched(MachineState),
    Refused(ProviderError),
    /// The launch succeeds after this delay.
    Late(Duration),
}

impl ScriptedCloud {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, script: Mutex::default() }
    }

    /// Makes every reservation have room for `free` machines.
    pub(crate) fn reserve(&self, free: Option<u32>) {
        let mut reservation = Reservation::default();
        reservation.free = free;
        self.script.lock().unwrap().reservations = vec![reservation];
    }

    pub(crate) fn fail_restart(&self, error: ProviderError) {
        self.script.lock().unwrap().restart_errors.push_back(error);
    }

    pub(crate) fn answer_host_repair(&self, answer: Result<Restart, ProviderError>) {
        self.script.lock().unwrap().host_repairs.push_back(answer);
    }

    pub(crate) fn answer_locations(&self, answer: Result<Vec<MachineLocation>, ProviderError>) {
        self.script.lock().unwrap().locations = Some(answer);
    }

    pub(crate) fn script_launches(&self, answers: impl IntoIterator<Item = LaunchResponse>) {
        self.script.lock().unwrap().orders.extend(answers);
    }

    pub(crate) fn script_terminations(
        &self,
        answers: impl IntoIterator<Item = Result<Termination, ProviderError>>,
    ) {
        self.script.lock().unwrap().ends.extend(answers);
    }

    pub(crate) fn script_lookups(&self, answers: impl IntoIterator<Item = Option<MachineState>>) {
        self.script.lock().unwrap().lookups.extend(answers);
    }

    /// Sets the price and availability of the instance type that tests launch.
    pub(crate) fn offering(&self, price_per_hour: f64, available: bool) {
        let name = "h100-8x";
        let json = serde_json::json!({ "name": name, "price_per_hour": price_per_hour, "available": available });
        self.script.lock().unwrap().offerings = vec![serde_json::from_value(json).unwrap()];
    }

    /// Sets the machines that all later listings return.
    pub(crate) fn list_from_now(&self, machines: Vec<Machine>) {
        self.script.lock().unwrap().listing = Some(machines);
    }

    pub(crate) fn disable_idempotency(&self) {
        self.script.lock().unwrap().forgets_orders = true;
    }

    pub(crate) fn set_listing_lag(&self, lag: Duration) {
        self.script.lock().unwrap().listing_lag = lag;
    }

    /// Powers off the machine `id`.
    pub(crate) fn stop(&self, id: &str) {
        self.script.lock().unwrap().stopped = Some(id.to_owned());
    }

    /// Enables support for restarting machines.
    pub(crate) fn offer_restarts(&self) {
        self.script.lock().unwrap().restarts = true;
    }

    /// Makes every machine appear as running at the address `ip`.
    pub(crate) fn set_address(&self, ip: &str) {
        self.script.lock().unwrap().address = Some(ip.to_owned());
    }

    /// Returns and clears the recorded calls.
    pub(crate) fn take_calls(&self) -> Vec<Call> {
        std::mem::take(&mut self.script.lock().unwrap().calls)
    }
}

pub(crate) fn machine(id: &str, state: MachineState) -> Machine {
    serde_json::from_value(serde_json::json!({ "id": id, "state": state })).unwrap()
}

#[async_trait]
impl Provider for ScriptedCloud {
    fn remembers_orders(&self) -> bool {
        !self.script.lock().unwrap().forgets_orders
    }

    async fn reservations(&self, _: &str) -> Result<Vec<Reservation>, ProviderError> {
        Ok(self.script.lock().unwrap().reservations.clone())
    }

    fn listing_lag(&self) -> Duration {
        self.script.lock().unwrap().listing_lag
    }

    async fn order(&self, order: &Order, _: u64) -> Result<Machine, ProviderError> {
        let answer = {
            let mut script = self.script.lock().unwrap();
            script.calls.push(Call::Order(order.clone()));
            script.orders.pop_front()
        };
        let state = match answer {
            None => MachineState::Provisioning,
            Some(LaunchResponse::Launched(state)) => state,
            Some(LaunchResponse::Refused(error)) => return Err(error),
            Some(LaunchResponse::Late(delay)) => {
                self.clock.sleep(delay).await;
                MachineState::Provisioning
            }
        };
        Ok(machine(&format!("m-{}", order.instance_id), state))
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(Call::Get(provider_ref.to_owned()));
        let ip = script.address.clone();
        let usual = if ip.is_some() { MachineState::Running } else { MachineState::Terminated };
        let lookup = script.lookups.pop_front().unwrap_or(Some(usual));
        Ok(lookup.map(|state| Machine { ip, ..machine(provider_ref, state) }))
    }

    async fn list(&self, _: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let listing = self.script.lock().unwrap().listing.clone();
        listing.ok_or_else(|| ProviderError::Unanswered("no listing is scripted".to_owned()))
    }

    async fn restart(&self, provider_ref: &str, _: u64) -> Result<Restart, ProviderError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(Call::Restart(provider_ref.to_owned()));
        let usual = if script.restarts { Restart::Begun } else { Restart::NotOffered };
        script.restart_errors.pop_front().map_or(Ok(usual), Err)
    }

    async fn terminate(&self, provider_ref: &str, _: u64) -> Result<Termination, ProviderError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(Call::Terminate(provider_ref.to_owned()));
        script.ends.pop_front().unwrap_or(Ok(Termination::Accepted))
    }

    async fn repair_host(
        &self,
        _: &str,
        fault: &HostFault,
        _: u64,
    ) -> Result<Restart, ProviderError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(Call::RepairHost(fault.clone()));
        script.host_repairs.pop_front().unwrap_or(Ok(Restart::Begun))
    }

    fn is_stopped(&self, provider_ref: &str) -> bool {
        self.script.lock().unwrap().stopped.as_deref() == Some(provider_ref)
    }

    fn has_topology(&self) -> bool {
        self.script.lock().unwrap().locations.is_some()
    }

    async fn locations(
        &self,
        _: (&str, &str),
        machines: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(Call::Locations(machines.join(" ")));
        script.locations.clone().unwrap()
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        Ok(self.script.lock().unwrap().offerings.clone())
    }
}
