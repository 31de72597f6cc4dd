//! Sends a Compute Engine insert request and tracks its operation until it finishes.

use std::time::Duration;

use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::{
    GcpProvider,
    errors::{is_missing, refused},
    insert::request_id,
    operation::Progress,
    template::{self, Template},
    wire::{Operation, region},
};
use crate::{
    Machine, MachineState, Order, OrderTerms, ProviderError,
    call_kind::{Kind, after_acceptance},
    cloud::{CloudOptions, is_older},
};

/// Maximum age of a launch request that may be resent. Google does not document how long it keeps a
/// `requestId`.
const MAX_REQUEST_AGE: Duration = Duration::from_secs(3_600);

/// Maximum number of unfinished insert operations to track.
const MAX_UNFINISHED: usize = 10_000;

/// Returns the zone of a launch request.
pub(super) fn zone_of(terms: &OrderTerms) -> Result<&str, ProviderError> {
    let zone = terms.spec.zone.as_str();
    if zone.is_empty() {
        let message = "Google Cloud needs a region or a zone; set the pool's `region` or `zones`";
        return Err(ProviderError::Invalid(message.to_owned()));
    }
    if !terms.spec.region.is_empty() && region(zone) != terms.spec.region {
        let message = format!("zone {zone} is not in region {}", terms.spec.region);
        return Err(ProviderError::Invalid(message));
    }
    Ok(zone)
}

impl GcpProvider {
    pub(super) async fn template(&self, terms: &OrderTerms) -> Result<Template, ProviderError> {
        let path = match terms.option("instance_template") {
            "" => return Ok(Template::Absent),
            given => template::path(&self.project, given),
        };
        let read = async {
            let segments: Vec<_> = ["compute", "v1"].into_iter().chain(path.split('/')).collect();
            let request = self.authorized(self.api.request(Method::GET, &segments)).await?;
            let reply = self.send(request, Kind::Read).await?;
            match reply.status {
                StatusCode::OK => Ok(Template::Read(
                    Kind::Read.decode_proto::<Value>(&reply)?["properties"].clone(),
                )),
                _ if is_missing(&reply) => Ok(Template::Missing),
                _ => Err(refused(Kind::Read, &reply)),
            }
        };
        self.templates.get(path.clone(), &self.api.clock, read).await
    }

    pub(super) async fn launch(
        &self,
        order: &Order,
        session: u64,
    ) -> Result<Machine, ProviderError> {
        let terms = OrderTerms::of(order)?;
        let mut machine = self.insert(order, &terms, session).await?;
        if !terms.billed_market().is_empty() {
            let options = CloudOptions(&self.services.spec);
            machine.price_per_hour =
                options.price(&terms.spec.instance_type, terms.billed_market());
        }
        Ok(machine)
    }

    async fn insert(
        &self,
        order: &Order,
        terms: &OrderTerms,
        session: u64,
    ) -> Result<Machine, ProviderError> {
        let (zone, name) = (zone_of(terms)?, terms.spec.name.as_str());
        if is_older(&order.instance_id, MAX_REQUEST_AGE, &self.api.clock) {
            let why = "the launch request is too old to resend without risking a duplicate";
            return self.find_launched(zone, name, why).await;
        }
        let body = self.insert.body(terms, zone, &self.template(terms).await?)?;
        let mut query = vec![("requestId", request_id(&order.instance_id).to_string())];
        match terms.option("instance_template") {
            "" => {}
            given => query.push(("sourceInstanceTemplate", template::path(&self.project, given))),
        }
        let request = self.request(Method::POST, &["zones", zone, "instances"]).await?;
        let request = self.api.with_session(request.query(&query).json(&body), session);
        let reply = self.send(request, Kind::Change).await?;
        let operation: Operation = match reply.status {
            StatusCode::OK => Kind::Change.decode_proto(&reply)?,
            StatusCode::CONFLICT => {
                let why = "a machine with that name was already launched";
                return self.find_launched(zone, name, why).await;
            }
            _ => return Err(refused(Kind::Change, &reply)),
        };
        let unfinished = (zone.to_owned(), operation.name.clone());
        match self.follow(zone, operation).await {
            Ok(Progress::Done) => {
                self.find_launched(zone, name, "the Compute Engine insert operation succeeded")
                    .await
            }
            Ok(Progress::UnderWay) => {
                const WHY: &str = "the Compute Engine insert operation is still running";
                self.remember(name, unfinished);
                let machine = self.find_launched(zone, name, WHY).await?;
                // An unfinished insert can still fail for lack of capacity, so the launch's outcome
                // is reported as unknown. Flex-start launches are the exception: they can be queued
                // for hours, so they count as booting machines.
                let is_settled = machine.state == MachineState::Running || terms.market == "flex";
                if is_settled { Ok(machine) } else { Err(ProviderError::Ambiguous(WHY.to_owned())) }
            }
            // The instance may exist although its operation failed or cannot be read.
            Err(error) => {
                let found = self.read(zone, name).await.map_err(after_acceptance)?;
                found.filter(|one| one.state == MachineState::Running).ok_or(error)
            }
        }
    }

    fn remember(&self, machine: &str, operation: (String, String)) {
        let mut unfinished = self.unfinished.lock();
        unfinished.insert(machine.to_owned(), operation);
        // If too many unfinished launches are tracked, drop the oldest. Its machine name sorts
        // first.
        if unfinished.len() > MAX_UNFINISHED {
            unfinished.pop_first();
        }
    }

    /// Returns the error of an insert operation that failed after this replica stopped waiting.
    pub(super) async fn late_failure(&self, machine: &str) -> Option<ProviderError> {
        let known = self.unfinished.lock().get(machine).cloned();
        let (zone, operation) = known?;
        self.failure(&zone, &operation).await
    }

    /// Fetches the machine of a launch request without resending the request. If it is missing, the
    /// result is ambiguous.
    async fn find_launched(
        &self,
        zone: &str,
        name: &str,
        why: &str,
    ) -> Result<Machine, ProviderError> {
        let found = self.read(zone, name).await;
        let found = found.map_err(|error| ProviderError::Ambiguous(format!("{why}; {error}")))?;
        found.ok_or_else(|| {
            ProviderError::Ambiguous(format!(
                "{why}, but Compute Engine shows no machine {name} yet"
            ))
        })
    }
}
