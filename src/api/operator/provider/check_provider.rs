//! Tests a provider's credentials and the launch requests of its pools, without launching anything.

use std::{sync::Arc, time::Duration};

use navarch_config::ProviderType;
use navarch_fleet::{FleetState, LogTime};
use navarch_proto::{
    api::{CheckProviderRequest, CheckProviderResponse, ProviderCheck},
    fleet::{PoolProvider, PoolSpec, ProviderSpec},
};
use navarch_provider::{
    InstanceType, Order, OrderCheck, Provider, ProviderError, Reservation,
    drift::{instance_type, regions},
    labels,
    launch::{
        EXAMPLE_INSTANCE, NoPlace, Place, PlacementState, Places, Reading, describe, obstacle,
    },
};
use navarch_scaling::LaunchHold;
use tonic::Status;

use super::providers::{provider, within};
use crate::{
    call::{Answer, Call},
    operator::instance::adopt_mode::cluster_id,
};

/// The `topic` of the launch request test in the response. API clients match on this text.
const LAUNCH: &str = "buy machines";
/// The maximum number of locations in which a launch is tested, for each entry in a pool's
/// `providers`.
const MAX_LOCATIONS: usize = 8;
/// The longest wait before a dry-run launch that the provider throttled is repeated.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Checks the provider access that Navarch needs.
pub(crate) async fn check_provider(
    call: Call,
    request: CheckProviderRequest,
) -> Result<Answer<CheckProviderResponse>, Status> {
    let view = call.view().await?;
    let (fleet, mut checks) = (&*view.fleet, Checks::default());
    match (provider(&call, fleet, &request.provider), fleet.provider_spec(&request.provider)) {
        (Ok(provider), Some(spec)) => {
            let (cluster_id, now) = (cluster_id(&call.api, fleet), call.api.clock().wall_ms());
            let now = LogTime::from_ms(now);
            Checker { call: &call, fleet, spec, provider, cluster_id, now }.run(&mut checks).await;
        }
        (Err(status), _) => checks.fail("configuration", status.message()),
        (Ok(_), None) => {}
    }
    Ok(Answer { message: CheckProviderResponse { checks: checks.0 }, index: view.index })
}

#[derive(Default)]
struct Checks(Vec<ProviderCheck>);

impl Checks {
    fn add(&mut self, topic: &str, text: String, (passed, warning): (bool, bool)) {
        let check = ProviderCheck { topic: topic.to_owned(), passed, text, warning };
        if !self.0.contains(&check) {
            self.0.push(check);
        }
    }

    fn pass(&mut self, topic: &str, text: impl ToString) {
        self.add(topic, text.to_string(), (true, false));
    }

    fn warn(&mut self, topic: &str, text: impl ToString) {
        self.add(topic, text.to_string(), (true, true));
    }

    fn fail(&mut self, topic: &str, text: impl ToString) {
        self.add(topic, text.to_string(), (false, false));
    }

    /// Returns the locations to test, and warns if that leaves any out.
    fn limit_locations<'a, T>(&mut self, pool: &str, all: &'a [T]) -> &'a [T] {
        let count = all.len();
        if count > MAX_LOCATIONS {
            let text = format!("launches are not tested beyond the first {MAX_LOCATIONS}");
            self.warn("locations", format!("pool {pool} has {count} locations; {text}"));
        }
        all.get(..MAX_LOCATIONS).unwrap_or(all)
    }

    fn note(&mut self, topic: &str, result: Result<String, ProviderError>) {
        match result {
            Ok(text) => self.pass(topic, text),
            Err(error) => self.fail(topic, error),
        }
    }
}

struct Checker<'a> {
    call: &'a Call,
    fleet: &'a FleetState,
    spec: &'a ProviderSpec,
    provider: Arc<dyn Provider>,
    cluster_id: String,
    now: LogTime,
}

impl Checker<'_> {
    async fn run(&self, checks: &mut Checks) {
        let Self { call, provider, .. } = self;
        let listed = within(call, provider.list((labels::CLUSTER, &self.cluster_id))).await;
        let is_unusable = matches!(listed, Err(ProviderError::Unreachable(_)));
        checks.note("list machines", listed.map(|all| format!("{} in this group", all.len())));
        let types = within(call, provider.instance_types()).await;
        let count = types.as_ref().map(|all| format!("{} with GPUs", all.len()));
        checks.note("list instance types", count.map_err(Clone::clone));
        if is_unusable {
            return;
        }
        match within(call, async { provider.identity().await.transpose() }).await {
            Ok(identity) => identity.into_iter().for_each(|text| checks.pass("identity", text)),
            Err(error) => checks.warn("identity", format!("unknown: {error}")),
        }
        let pools = self.fleet.spec().into_iter().flat_map(|spec| &spec.pools);
        let entries = pools.filter(|pool| !pool.retiring).flat_map(|pool| {
            pool.providers
                .iter()
                .filter(|entry| entry.name == self.spec.name)
                .map(move |one| (pool, one))
        });
        for (pool, entry) in entries.collect::<Vec<_>>() {
            self.check_entry(pool, entry, types.as_deref().unwrap_or_default(), checks).await;
        }
        if !checks.0.iter().any(|check| check.topic == LAUNCH) {
            let allowed = within(call, async { provider.may_order().await.transpose() }).await;
            if let Some(result) = allowed.transpose() {
                checks.note(LAUNCH, result.map(|()| "allowed".to_owned()));
            }
        }
    }

    async fn check_entry(
        &self,
        pool: &PoolSpec,
        entry: &PoolProvider,
        types: &[InstanceType],
        checks: &mut Checks,
    ) {
        let of_pool = |text: &dyn ToString| format!("pool {}: {}", pool.name, text.to_string());
        let native_type = match instance_type(pool, entry, self.spec) {
            Ok(name) => name,
            Err(error) => return checks.fail(LAUNCH, of_pool(&error)),
        };
        let is_cloud = ProviderType::of(self.spec).is_some_and(ProviderType::is_cloud);
        if is_cloud && !types.is_empty() && !types.iter().any(|one| one.name == native_type) {
            let text = format!("{native_type} is not one of the provider's GPU instance types");
            checks.warn("instance type", of_pool(&text));
        }
        let delivery = self.call.api.delivery.get().cloned().unwrap_or_default();
        let boot = delivery.plan(pool, entry, self.spec, EXAMPLE_INSTANCE);
        boot.faults.iter().for_each(|fault| checks.fail("agent", of_pool(fault)));
        boot.doubts.iter().for_each(|doubt| checks.warn("agent", of_pool(doubt)));
        // The rest of the request is tested even if its user data is unusable.
        let user_data = if boot.faults.is_empty() { boot.user_data } else { String::new() };
        let reading = self.reservation(entry, native_type, checks).await;
        let begins_later = |one: &Reservation| one.starts_at_ms > Some(self.now.as_ms());
        let is_awaited = reading.as_ref().is_some_and(|one| one.found.iter().any(begins_later));
        let places = Places { pool, entry, provider: self.spec, native_type, reading };
        let offered = |region: &str| self.provider.zones(native_type, region);
        let (provider, regions) = (entry.name.clone(), regions(pool, entry, self.spec).to_vec());
        let why = match places.list(&PlacementState::default(), self.now, offered) {
            Ok(places) => {
                for place in checks.limit_locations(&pool.name, &places) {
                    self.check_place(place, user_data.clone(), checks).await;
                }
                return;
            }
            Err(NoPlace::Excluded(why)) => LaunchHold::Excluded(why),
            Err(NoPlace::ZonesOutsideRegions) => {
                LaunchHold::ZonesOutsideRegions { provider, regions }
            }
            Err(NoPlace::NoZoneOffered) => LaunchHold::NoZoneOffered {
                provider,
                instance_type: native_type.to_owned(),
                regions,
            },
        };
        // If launches at one of a pool's providers cannot be tested, that is only a warning when
        // the pool has other providers or its reservation has not started yet.
        match pool.providers.len() > 1 || is_awaited {
            true => checks.warn(LAUNCH, of_pool(&format!("not tested, because {why}"))),
            false => checks.fail(LAUNCH, of_pool(&why)),
        }
    }

    async fn reservation(
        &self,
        entry: &PoolProvider,
        native_type: &str,
        checks: &mut Checks,
    ) -> Option<Arc<Reading>> {
        const TOPIC: &str = "reservation";
        let id = Some(&entry.reservation).filter(|id| !id.is_empty())?;
        let found = match within(self.call, self.provider.reservations(id)).await {
            Ok(found) => found,
            Err(ProviderError::Invalid(text)) => {
                checks.fail(TOPIC, format!("{text}; correct `reservation`"));
                return None;
            }
            Err(error) => {
                checks.warn(
                    TOPIC,
                    format!("cannot read the zone and end time of reservation {id}: {error}"),
                );
                return None;
            }
        };
        for one in &found {
            let is_block = entry.market == "capacity-block";
            match obstacle(one, entry, native_type, self.now) {
                Some(why) if !["", native_type].contains(&&*one.instance_type) => {
                    checks.fail(TOPIC, why)
                }
                Some(why) => checks.warn(TOPIC, why),
                None if one.reclaimed_at_ms.is_some() && !is_block => {
                    checks.fail(
                        TOPIC,
                        format!("{id} is a Capacity Block; set `market: capacity-block`"),
                    );
                }
                None if is_block && one.reclaimed_at_ms.is_none() => {
                    checks.fail(
                        TOPIC,
                        format!("{id} is not a Capacity Block; set `market: reserved`"),
                    );
                }
                None => checks.pass(TOPIC, format!("{id}: {}", describe(one))),
            }
        }
        (!found.is_empty()).then(|| Arc::new(Reading { at: self.now, found }))
    }

    async fn check_place(&self, place: &Place<'_>, user_data: String, checks: &mut Checks) {
        let (Some(offering), pool) = (place.offering(), place.pool) else { return };
        let instance_id = format!("check-{}", self.now.as_ms());
        let terms = place.terms((self.fleet, &self.cluster_id), &instance_id, user_data);
        let order = Order { instance_id, request_body: terms.request_body() };
        let subject = format!("pool {}, {offering}", pool.name);
        match self.check_order(&order).await {
            Ok(None) => {}
            Ok(Some(check)) => {
                if !check.shown.is_empty() {
                    checks.pass(LAUNCH, format!("{subject}: {}", check.shown));
                }
                for warning in check.warnings {
                    checks.warn(LAUNCH, format!("pool {}: {warning}", pool.name));
                }
            }
            Err(
                error @ (ProviderError::Capacity(_)
                | ProviderError::Quota(_)
                | ProviderError::RateLimited { .. }),
            ) => checks.warn(LAUNCH, format!("{subject}: {error}")),
            Err(error) => checks.fail(LAUNCH, format!("{subject}: {error}")),
        }
    }

    /// Tests a launch request. Dry runs count toward the provider's rate limit, so a throttled one
    /// is repeated once.
    async fn check_order(&self, order: &Order) -> Result<Option<OrderCheck>, ProviderError> {
        let test =
            || within(self.call, async { self.provider.check_order(order).await.transpose() });
        match test().await {
            Err(ProviderError::RateLimited { retry_after, .. }) if retry_after <= MAX_PAUSE => {
                self.call.api.clock().sleep(retry_after).await;
                test().await
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_check_warns_about_untested_locations() {
        let mut checks = Checks::default();
        assert_eq!(checks.limit_locations("a", &[0; 8]).len(), 8);
        assert!(checks.0.is_empty());
        assert_eq!(checks.limit_locations("a", &[0; 9]).len(), 8);
        let check = &checks.0[0];
        assert!(check.passed && check.warning, "{check:?}");
        assert!(check.text.starts_with("pool a has 9 locations"), "{check:?}");
    }
}
