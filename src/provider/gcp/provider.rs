use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Mutex;
use navarch_outbound::Reply;
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, RequestBuilder, StatusCode};
use secrecy::ExposeSecret as _;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{
    access::Access,
    deletion::Deletion,
    errors::{is_missing, refused},
    insert::{InsertOptions, label_key, label_value, request_id},
    template::Template,
    wire::{AggregatedList, Instance, Instances, MachineTypes, region},
};
use crate::{
    HostFault, InstanceType, Machine, MachineEnd, MachineLocation, Order, OrderCheck, Provider,
    ProviderError, Reservation, Restart, Termination,
    call_kind::Kind,
    cloud::{Caller, CloudApi, CloudOptions, LISTING_LAG, Recent, Services, merged, with_label},
    environment::Environment,
    stopped::StoppedMachines,
};

const URL: &str = "https://compute.googleapis.com";

/// Page size for listings, which is Google's maximum.
const PAGE: &str = "500";
/// Maximum number of pages per listing, as a guard against endless pagination.
const PAGE_LIMIT: usize = 10_000;

/// The provider for one Google Cloud project.
pub(crate) struct GcpProvider {
    pub(super) api: CloudApi,
    access: Access,
    pub(super) services: Services,
    pub(super) project: String,
    pub(super) insert: InsertOptions,
    pub(crate) operation_timeout: Duration,
    pub(super) templates: Recent<Template>,
    /// The zone and name of each insert operation that was still running when the launch call
    /// returned, by machine name.
    pub(super) unfinished: Mutex<BTreeMap<String, (String, String)>>,
    /// The deletions that Google has accepted, by machine name.
    pub(super) deletions: Mutex<BTreeMap<String, Deletion>>,
    /// Cache of each machine's zone, by machine name.
    zones: Mutex<HashMap<String, String>>,
    stopped: StoppedMachines,
    /// The zones that offer each machine type, by type name.
    zones_by_type: Mutex<BTreeMap<String, Vec<String>>>,
}

impl GcpProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: Caller<'_>,
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let access = Access::find(options, environment)?;
        let named = environment("GOOGLE_CLOUD_PROJECT").unwrap_or_default();
        let own = access.project();
        let projects = [spec.project.as_str(), &own, &named];
        let project = projects.into_iter().find(|project| !project.is_empty());
        let project = project.unwrap_or_default().to_owned();
        if project.is_empty() {
            return Err(
                "no project is configured; set `project` to the Google Cloud project ID".to_owned()
            );
        }
        Ok(Self {
            api: CloudApi::new(spec, URL, caller).map_err(|error| error.to_string())?,
            access,
            project,
            insert: InsertOptions::new(options),
            services: Services::new(spec, caller),
            operation_timeout: super::operation::OPERATION_TIMEOUT,
            templates: Recent::default(),
            unfinished: Mutex::default(),
            deletions: Mutex::default(),
            zones: Mutex::default(),
            stopped: StoppedMachines::default(),
            zones_by_type: Mutex::default(),
        })
    }

    /// Builds an authenticated request for a path under the project.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &[&str],
    ) -> Result<RequestBuilder, ProviderError> {
        let project = ["compute", "v1", "projects", &self.project];
        let path: Vec<_> = project.into_iter().chain(path.iter().copied()).collect();
        self.authorized(self.api.request(method, &path)).await
    }

    pub(super) async fn authorized(
        &self,
        request: RequestBuilder,
    ) -> Result<RequestBuilder, ProviderError> {
        Ok(request.bearer_auth(self.access.token(&self.services).await?.expose_secret()))
    }

    fn options(&self) -> CloudOptions<'_> {
        CloudOptions(&self.services.spec)
    }

    pub(super) async fn send(
        &self,
        request: RequestBuilder,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        let reply = self.api.send(request, kind).await?;
        if reply.status == StatusCode::UNAUTHORIZED {
            self.access.renew().await;
        }
        Ok(reply)
    }

    /// Lists resources across all zones. Fails if any zone is unreachable, because the result would
    /// be incomplete.
    pub(super) async fn list_aggregated<T: DeserializeOwned>(
        &self,
        project: &str,
        what: &str,
        filter: &str,
    ) -> Result<Vec<T>, ProviderError> {
        let mut found = Vec::new();
        let mut token = String::new();
        for _ in 0..PAGE_LIMIT {
            let mut query = vec![("filter", filter), ("maxResults", PAGE)];
            if !token.is_empty() {
                query.push(("pageToken", &token));
            }
            let path = ["compute", "v1", "projects", project, "aggregated", what];
            let request =
                self.authorized(self.api.request(Method::GET, &path)).await?.query(&query);
            let reply = self.send(request, Kind::Read).await?;
            if reply.status != StatusCode::OK {
                return Err(refused(Kind::Read, &reply));
            }
            let page: AggregatedList<T> = Kind::Read.decode_proto(&reply)?;
            if !page.unreachables.is_empty() {
                let zones = page.unreachables.join(", ");
                let message = format!(
                    "the list of {what} is incomplete, because these zones are unreachable: \
                     {zones}"
                );
                return Err(ProviderError::Unanswered(message));
            }
            found.extend(page.items.into_values());
            token = page.next_page_token;
            if token.is_empty() {
                return Ok(found);
            }
        }
        Err(ProviderError::Unanswered(
            "cannot list all Compute Engine resources: the list response has too many pages"
                .to_owned(),
        ))
    }

    async fn instances(&self, filter: &str) -> Result<Vec<Instance>, ProviderError> {
        let found: Vec<Instances> =
            self.list_aggregated(&self.project, "instances", filter).await?;
        Ok(found.into_iter().flat_map(|zone| zone.instances).collect())
    }

    async fn machines(&self, filter: &str) -> Result<Vec<Machine>, ProviderError> {
        let instances = self.instances(filter).await?.into_iter();
        let instances = instances.inspect(|one| self.stopped.record(&one.name, one.is_stopped()));
        let machines: Vec<_> = instances.map(|one| one.into_machine(self.options())).collect();
        let mut zones = self.zones.lock();
        zones.extend(machines.iter().map(|one| (one.id.clone(), one.zone.clone())));
        Ok(machines)
    }

    async fn find(&self, name: &str) -> Result<Option<Machine>, ProviderError> {
        let machines = self.machines(&format!("name = \"{name}\"")).await?;
        Ok(machines.into_iter().find(|one| one.id == name))
    }

    /// Returns a machine's zone, or `None` if the machine does not exist.
    async fn zone_of(&self, name: &str) -> Result<Option<String>, ProviderError> {
        let known = {
            let zones = self.zones.lock();
            zones.get(name).cloned()
        };
        match known {
            Some(zone) => Ok(Some(zone)),
            None => Ok(self.find(name).await?.map(|machine| machine.zone)),
        }
    }

    pub(super) async fn read(
        &self,
        zone: &str,
        name: &str,
    ) -> Result<Option<Machine>, ProviderError> {
        let request = self.request(Method::GET, &["zones", zone, "instances", name]).await?;
        let reply = self.send(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => {
                let instance: Instance = Kind::Read.decode_proto(&reply)?;
                self.stopped.record(&instance.name, instance.is_stopped());
                Ok(Some(instance.into_machine(self.options())))
            }
            _ if is_missing(&reply) => {
                self.deletions.lock().remove(name);
                Ok(None)
            }
            _ => Err(refused(Kind::Read, &reply)),
        }
    }
}

/// Returns the filter for the machines with a label.
fn labeled((name, value): (&str, &str)) -> String {
    format!("labels.{} = \"{}\"", label_key(name), label_value(value))
}

#[async_trait]
impl Provider for GcpProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let machine = self.launch(order, session).await?;
        let mut zones = self.zones.lock();
        zones.insert(machine.id.clone(), machine.zone.clone());
        Ok(machine)
    }

    async fn check_order(&self, order: &Order) -> Option<Result<OrderCheck, ProviderError>> {
        Some(self.check(order).await)
    }

    async fn identity(&self) -> Option<Result<String, ProviderError>> {
        let identity = self.access.identity(&self.services).await;
        Some(identity.map(|identity| format!("project {}, as {identity}", self.project)))
    }

    async fn reservations(&self, id: &str) -> Result<Vec<Reservation>, ProviderError> {
        self.read_reservations(id).await
    }

    async fn machine_ends(&self, label: (&str, &str)) -> Result<Vec<MachineEnd>, ProviderError> {
        Ok(self.instances(&labeled(label)).await?.iter().filter_map(Instance::end).collect())
    }

    fn is_stopped(&self, provider_ref: &str) -> bool {
        self.stopped.contains(provider_ref)
    }

    fn has_topology(&self) -> bool {
        true
    }

    async fn locations(
        &self,
        label: (&str, &str),
        _: &[&str],
    ) -> Result<Vec<MachineLocation>, ProviderError> {
        Ok(self.instances(&labeled(label)).await?.iter().map(Instance::location).collect())
    }

    async fn end_reason(&self, provider_ref: &str) -> Option<ProviderError> {
        self.late_failure(provider_ref).await
    }

    fn listing_lag(&self) -> Duration {
        LISTING_LAG
    }

    fn zones(&self, instance_type: &str, wanted: &str) -> Vec<String> {
        let zones_by_type = self.zones_by_type.lock();
        let zones = zones_by_type.get(instance_type).into_iter().flatten();
        zones.filter(|zone| region(zone) == wanted).cloned().collect()
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        match self.zone_of(provider_ref).await? {
            Some(zone) => self.read(&zone, provider_ref).await,
            None => Ok(None),
        }
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        Ok(with_label(self.machines(&labeled(label)).await?, label))
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let Some(zone) = self.zone_of(provider_ref).await? else {
            return Ok(Termination::NeverExisted);
        };
        self.delete(&zone, provider_ref, session).await
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let Some(zone) = self.zone_of(provider_ref).await? else {
            return Ok(Restart::NeverExisted);
        };
        let path = ["zones", &zone, "instances", provider_ref, "reset"];
        let request = self.api.with_session(self.request(Method::POST, &path).await?, session);
        let reply = self.send(request, Kind::Change).await?;
        match reply.status {
            StatusCode::OK => {
                self.follow(&zone, Kind::Change.decode_proto(&reply)?).await.map(|_| Restart::Begun)
            }
            _ if is_missing(&reply) => Ok(Restart::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    /// Reports the machine's host to Google as faulty. Sources: "Report faulty host", AI
    /// Hypercomputer; `instances.reportHostAsFaulty` in the discovery document.
    async fn repair_host(
        &self,
        provider_ref: &str,
        fault: &HostFault,
        session: u64,
    ) -> Result<Restart, ProviderError> {
        let Some(zone) = self.zone_of(provider_ref).await? else {
            return Ok(Restart::NeverExisted);
        };
        let behavior =
            if fault.xid.is_some() { "UNRECOVERABLE_GPU_ERROR" } else { "BEHAVIOR_UNSPECIFIED" };
        let reason = json!({ "behavior": behavior, "description": fault.description });
        let body = json!({ "disruptionSchedule": "IMMEDIATE", "faultReasons": [reason] });
        let path = ["zones", &zone, "instances", provider_ref, "reportHostAsFaulty"];
        let id = request_id(&fault.id).to_string();
        let request =
            self.request(Method::POST, &path).await?.query(&[("requestId", id)]).json(&body);
        let reply = self.send(self.api.with_session(request, session), Kind::Change).await?;
        match reply.status {
            // Google's `reportHostAsFaulty` operation takes minutes. Wait only briefly, because a
            // rejected report fails early.
            StatusCode::OK => {
                self.follow(&zone, Kind::Change.decode_proto(&reply)?).await.map(|_| Restart::Begun)
            }
            _ if is_missing(&reply) => Ok(Restart::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let zones: Vec<MachineTypes> =
            self.list_aggregated(&self.project, "machineTypes", "name eq \"(a|g)[0-9].*\"").await?;
        let mut offers = Vec::new();
        let mut zones_by_type: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for offer in zones.into_iter().flat_map(|zone| zone.machine_types) {
            zones_by_type.entry(offer.name.clone()).or_default().push(offer.zone().to_owned());
            offers.extend(offer.offer(self.options()));
        }
        *self.zones_by_type.lock() = zones_by_type;
        Ok(merged(offers))
    }
}
