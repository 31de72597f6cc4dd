//! Explains why a pool's launches are refused or fail.

use navarch_fleet::{FleetState, LaunchFailures, LogTime, Offering, Pool};
use navarch_proto::{
    api::Finding,
    fleet::{FailureKind, PoolProvider, PoolSpec},
};
use navarch_provider::drift::{instance_type, known_types};

use super::lines::{finding, when};

/// Reports locations where instances failed soon after launch, with troubleshooting hints.
pub(super) fn launches(fleet: &FleetState, pool: &Pool, now: LogTime) -> Vec<Finding> {
    let settings = fleet.settings();
    let full = fleet.node_count() >= settings.max_registered_nodes as usize;
    let hint = if full {
        "no more nodes may register: raise server.max_registered_nodes, or delete the records of \
         nodes that are gone with `navarch node forget`"
    } else {
        "if the machine booted but did not register, check its image, the agent's log, the agent's \
         token and the firewall"
    };
    let to_finding = |failures: &LaunchFailures| {
        let LaunchFailures { place, until, last, reason, .. } = failures;
        let machines = failures.in_a_row();
        let next = if *until > now {
            format!("the next launch is {}", when(*until, now))
        } else {
            "the next launch at that location is a single trial instance".to_owned()
        };
        let hint = match fleet.instance(last.as_str()).map(|one| one.failure) {
            Some(FailureKind::NotJoined) => {
                "check how the image and the join script or user data join the machine to the scheduler"
            }
            Some(FailureKind::Preflight) => {
                "if other machines fail too, check the image and `health.preflight`"
            }
            _ => hint,
        };
        let text = format!(
            "{machines} failed soon after launch ({place}); {next}. The most recent failure was \
             {last}: {reason}; {hint}. To retry immediately, run `navarch pool retry {}`",
            pool.name
        );
        finding("purchases", text)
    };
    pool.launch_failures.iter().map(to_finding).collect()
}

/// Reports the pool's locations that are in backoff after a provider refused a launch.
pub(super) fn backoffs(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Vec<Finding> {
    let providers = fleet.spec().map_or(&[][..], |spec| &spec.providers);
    let is_launched = |entry: &PoolProvider, launched: &str| {
        let provider = providers.iter().find(|one| one.name == entry.name);
        let native = provider.and_then(|provider| instance_type(spec, entry, provider).ok());
        native.is_none_or(|native| known_types(entry, native, 0).iter().any(|one| one == launched))
    };
    let of_pool = |Offering { key, zone, market, reservation, pool }: &Offering| {
        let mut entries = spec.providers.iter().filter(|entry| entry.name == key.provider.as_str());
        let fits = |entry: &PoolProvider| {
            let is_same_market = *entry.reservation == **reservation
                && (*entry.market == **market || (market.is_empty() && entry.on_demand_base > 0));
            is_launched(entry, &key.instance_type) && is_same_market
        };
        let is_in_zones = zone.is_empty()
            || spec.zones.is_empty()
            || spec.zones.iter().any(|one| **one == **zone);
        is_in_zones && ["", &spec.name].contains(&&**pool) && entries.any(fits)
    };
    let open = fleet.offering_backoffs().filter(|(closed, backoff)| {
        let is_entry = |entry: &PoolProvider| {
            entry.name == closed.key.provider.as_str()
                && is_launched(entry, &closed.key.instance_type)
        };
        // If launches back off because the provider returned a machine with a quarantined GPU, the
        // backoff applies to every purchase option, such as spot and on-demand.
        let applies =
            if backoff.bad_gpu { spec.providers.iter().any(is_entry) } else { of_pool(closed) };
        applies && backoff.until > now
    });
    open.map(|(key, backoff)| {
        let provider_message =
            fleet.refusal_of(key).map(|words| format!("; provider message: {words}"));
        let times = match backoff.failures {
            1 => "once".to_owned(),
            failures => format!("{failures} times in a row"),
        };
        let what = match fleet.refusal_kind(key) {
            _ if backoff.bad_gpu => "returned a machine with a quarantined GPU for",
            Some(FailureKind::Capacity) => "had no capacity for",
            Some(FailureKind::Quota) => "had no quota for",
            Some(FailureKind::Invalid) => "rejected the launch request for",
            _ => "did not launch",
        };
        let text = format!(
            "{} {what} {key}, {times}; the backoff ends {}, or immediately after `navarch \
             pool retry {}`{}",
            key.key.provider,
            when(backoff.until, now),
            spec.name,
            provider_message.unwrap_or_default()
        );
        finding("capacity", text)
    })
    .collect()
}
