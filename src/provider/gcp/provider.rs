use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Clock;
use navarch_outbound::Reply;
use navarch_proto::fleet::ProviderSpec;
use reqwest::{Method, RequestBuilder, StatusCode};
use secrecy::ExposeSecret as _;
use serde::de::DeserializeOwned;
use serde_json::json;
use uuid::Uuid;

use super::{
    access::Access,
    conclude::refused,
    insert::{InsertOptions, label_key, label_value},
    operation::Progress,
    wire::{Everywhere, Instance, Instances, MachineTypes, Operation, region},
};
use crate::{
    HostFault, InstanceType, Machine, MachineState, Order, OrderTerms, Provider, ProviderError,
    Restart, Termination,
    call_kind::{Kind, after_acceptance},
    cloud::{CloudApi, CloudOptions, LISTING_LAG, bearing, is_older, merged},
    registry::Environment,
};

const URL: &str = "https://compute.googleapis.com";

/// How long a `requestId` is remembered Google does not say.
const OLDEST_ORDER: Duration = Duration::from_secs(3_600);

/// Machines in one page: the most that Google gives.
const PAGE: &str = "500";
/// A listing of more pages is taken for one that never ends.
const PAGE_LIMIT: usize = 10_000;

/// A project at Google Cloud.
pub(crate) struct GcpProvider {
    pub(super) api: CloudApi,
    access: Access,
    project: String,
    insert: InsertOptions,
    prices: BTreeMap<String, f64>,
    /// Where machines are, by their names.
    zones: Mutex<HashMap<String, String>>,
    /// Where machine types are sold, by their names.
    sold: Mutex<BTreeMap<String, Vec<String>>>,
}

impl GcpProvider {
    pub(crate) fn new(
        spec: &ProviderSpec,
        environment: &Environment,
        caller: (&str, &Clock),
    ) -> Result<Self, String> {
        let options = CloudOptions(spec);
        let access = Access::find(options, environment)?;
        let named = environment("GOOGLE_CLOUD_PROJECT").unwrap_or_default();
        let projects = [spec.project.as_str(), access.project(), &named];
        let project = projects.into_iter().find(|project| !project.is_empty());
        let project = project.unwrap_or_default().to_owned();
        if project.is_empty() {
            return Err("it has no project; set `project` to the project's id".to_owned());
        }
        Ok(Self {
            api: CloudApi::new(spec, URL, caller).map_err(|error| error.to_string())?,
            access,
            project,
            insert: InsertOptions::new(options),
            prices: options.prices(),
            zones: Mutex::default(),
            sold: Mutex::default(),
        })
    }

    /// A request below the project.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &[&str],
    ) -> Result<RequestBuilder, ProviderError> {
        let token = self.access.token(&self.api).await?;
        let project = ["compute", "v1", "projects", &self.project];
        let path: Vec<_> = project.into_iter().chain(path.iter().copied()).collect();
        Ok(self.api.request(method, &path).bearer_auth(token.expose_secret()))
    }

    pub(super) async fn ask(
        &self,
        request: RequestBuilder,
        kind: Kind,
    ) -> Result<Reply, ProviderError> {
        self.api.ask(request, kind).await
    }

    /// What is in all zones; an answer that lacks one is none.
    async fn everywhere<T: DeserializeOwned>(
        &self,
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
            let request = self.request(Method::GET, &["aggregated", what]).await?.query(&query);
            let reply = self.ask(request, Kind::Read).await?;
            if reply.status != StatusCode::OK {
                return Err(refused(Kind::Read, &reply));
            }
            let page: Everywhere<T> = Kind::Read.decode(&reply)?;
            if !page.unreachables.is_empty() {
                let zones = page.unreachables.join(", ");
                let message = format!("the listing lacks zones that do not answer: {zones}");
                return Err(ProviderError::Unanswered(message));
            }
            found.extend(page.items.into_values());
            token = page.next_page_token;
            if token.is_empty() {
                return Ok(found);
            }
        }
        Err(ProviderError::Unanswered("the listing does not end".to_owned()))
    }

    async fn machines(&self, filter: &str) -> Result<Vec<Machine>, ProviderError> {
        let found: Vec<Instances> = self.everywhere("instances", filter).await?;
        let instances = found.into_iter().flat_map(|zone| zone.instances);
        let machines: Vec<_> = instances.map(|one| one.into_machine(&self.prices)).collect();
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.extend(machines.iter().map(|one| (one.id.clone(), one.zone.clone())));
        Ok(machines)
    }

    async fn find(&self, name: &str) -> Result<Option<Machine>, ProviderError> {
        let machines = self.machines(&format!("name = \"{name}\"")).await?;
        Ok(machines.into_iter().find(|one| one.id == name))
    }

    /// The zone of a machine; none: there is no such machine.
    async fn zone_of(&self, name: &str) -> Result<Option<String>, ProviderError> {
        let known = {
            let zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
            zones.get(name).cloned()
        };
        match known {
            Some(zone) => Ok(Some(zone)),
            None => Ok(self.find(name).await?.map(|machine| machine.zone)),
        }
    }

    async fn read(&self, zone: &str, name: &str) -> Result<Option<Machine>, ProviderError> {
        let request = self.request(Method::GET, &["zones", zone, "instances", name]).await?;
        let reply = self.ask(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => {
                let instance: Instance = Kind::Read.decode(&reply)?;
                Ok(Some(instance.into_machine(&self.prices)))
            }
            StatusCode::NOT_FOUND => Ok(None),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }

    /// What an order bought that is not sent again.
    async fn bought(&self, zone: &str, name: &str, why: &str) -> Result<Machine, ProviderError> {
        let found = self.read(zone, name).await;
        let found = found.map_err(|error| ProviderError::Ambiguous(format!("{why}; {error}")))?;
        found.ok_or_else(|| {
            ProviderError::Ambiguous(format!("{why}, and there is no machine {name} yet"))
        })
    }
}

/// The key of an order as Google wants it: the UUID that the order's id is made of.
fn request_id(instance_id: &str) -> Uuid {
    let hex = instance_id.strip_prefix("i-").unwrap_or_default();
    Uuid::try_parse(hex).unwrap_or_else(|_| {
        let hash = blake3::hash(instance_id.as_bytes());
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash.as_bytes()[..16]);
        Uuid::from_bytes(bytes)
    })
}

#[async_trait]
impl Provider for GcpProvider {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let terms = OrderTerms::of(order)?;
        let (zone, name) = (terms.spec.zone.as_str(), terms.spec.name.as_str());
        if zone.is_empty() {
            let message =
                "Google Cloud needs a region or a zone; set `region` or `zones` of the pool";
            return Err(ProviderError::Invalid(message.to_owned()));
        }
        if !terms.spec.region.is_empty() && region(zone) != terms.spec.region {
            let message = format!("zone {zone} is not in region {}", terms.spec.region);
            return Err(ProviderError::Invalid(message));
        }
        if is_older(&order.instance_id, OLDEST_ORDER, &self.api.clock) {
            return self.bought(zone, name, "the order is too old to be sent again").await;
        }
        let body = self.insert.body(&terms, zone)?;
        let request = self.request(Method::POST, &["zones", zone, "instances"]).await?;
        let id = request_id(&order.instance_id).to_string();
        let request = request.query(&[("requestId", id.as_str())]).json(&body);
        let request = self.api.signed_off(request, session);
        let reply = self.ask(request, Kind::Change).await?;
        match reply.status {
            StatusCode::OK => {}
            StatusCode::CONFLICT => {
                return self.bought(zone, name, "a machine of that name was ordered before").await;
            }
            _ => return Err(refused(Kind::Change, &reply)),
        }
        let operation: Operation = Kind::Change.decode(&reply)?;
        let machine = match self.follow(zone, operation).await {
            Ok(Progress::Done) => self.bought(zone, name, "it was made").await?,
            Ok(Progress::UnderWay) => self.bought(zone, name, "it is still being made").await?,
            // The instance may exist although its operation failed or cannot be read.
            Err(error) => {
                let found = self.read(zone, name).await.map_err(after_acceptance)?;
                found.filter(|one| one.state == MachineState::Running).ok_or(error)?
            }
        };
        let mut zones = self.zones.lock().unwrap_or_else(PoisonError::into_inner);
        zones.insert(machine.id.clone(), machine.zone.clone());
        Ok(machine)
    }

    fn listing_lag(&self) -> Duration {
        LISTING_LAG
    }

    fn zones(&self, instance_type: &str, wanted: &str) -> Vec<String> {
        let sold = self.sold.lock().unwrap_or_else(PoisonError::into_inner);
        let zones = sold.get(instance_type).into_iter().flatten();
        zones.filter(|zone| region(zone) == wanted).cloned().collect()
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        match self.zone_of(provider_ref).await? {
            Some(zone) => self.read(&zone, provider_ref).await,
            None => Ok(None),
        }
    }

    async fn list(&self, (name, value): (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let filter = format!("labels.{} = \"{}\"", label_key(name), label_value(value));
        Ok(bearing(self.machines(&filter).await?, (name, value)))
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let Some(zone) = self.zone_of(provider_ref).await? else {
            return Ok(Termination::NeverExisted);
        };
        let path = ["zones", &zone, "instances", provider_ref];
        let request = self.api.signed_off(self.request(Method::DELETE, &path).await?, session);
        let reply = self.ask(request, Kind::Change).await?;
        match reply.status {
            StatusCode::OK => Ok(Termination::Accepted),
            StatusCode::NOT_FOUND => Ok(Termination::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    async fn restart(&self, provider_ref: &str, session: u64) -> Result<Restart, ProviderError> {
        let Some(zone) = self.zone_of(provider_ref).await? else {
            return Ok(Restart::NeverExisted);
        };
        let path = ["zones", &zone, "instances", provider_ref, "reset"];
        let request = self.api.signed_off(self.request(Method::POST, &path).await?, session);
        let reply = self.ask(request, Kind::Change).await?;
        match reply.status {
            StatusCode::OK => Ok(Restart::Begun),
            StatusCode::NOT_FOUND => Ok(Restart::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    /// Sources: "Report faulty host", AI Hypercomputer; `instances.reportHostAsFaulty` in the discovery document.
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
        let reply = self.ask(self.api.signed_off(request, session), Kind::Change).await?;
        match reply.status {
            // The operation takes minutes, but a refusal may come as its early error.
            StatusCode::OK => {
                self.follow(&zone, Kind::Change.decode(&reply)?).await.map(|_| Restart::Begun)
            }
            StatusCode::NOT_FOUND => Ok(Restart::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let zones: Vec<MachineTypes> =
            self.everywhere("machineTypes", "name eq \"(a|g)[0-9].*\"").await?;
        let mut offers = Vec::new();
        let mut sold: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for offer in zones.into_iter().flat_map(|zone| zone.machine_types) {
            sold.entry(offer.name.clone()).or_default().push(offer.zone().to_owned());
            offers.extend(offer.offer(&self.prices));
        }
        *self.sold.lock().unwrap_or_else(PoisonError::into_inner) = sold;
        Ok(merged(offers))
    }
}
