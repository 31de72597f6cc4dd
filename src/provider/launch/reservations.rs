use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_fleet::{LogTime, NEAR_MS};
use navarch_host::{Clock, Mutex};
use navarch_proto::fleet::PoolProvider;

use crate::{ProviderError, Reservation};

/// Minimum interval between queries for a reservation, whether or not the last one succeeded.
const REFRESH_MS: u64 = 20_000;
/// Age after which cached reservation data is ignored.
const STALE_MS: u64 = 600_000;
/// Timeout for querying a provider for a capacity reservation. Launches wait for the query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum time that a new machine must have for booting and running jobs before it is drained for
/// the end of its reservation.
const MIN_USEFUL_LIFE_MS: u64 = 1_800_000;

/// The result of querying a provider for the reservations with one ID.
#[derive(Debug)]
pub struct Reading {
    /// When the provider was queried for the capacity reservations.
    pub at: LogTime,
    /// One reservation for each zone.
    pub found: Vec<Reservation>,
}

/// A cache of one provider's reservations, by ID.
#[derive(Default)]
pub struct Reservations(Mutex<BTreeMap<String, Cached>>);

/// The time of the last query, and the last successful result.
type Cached = (LogTime, Option<Arc<Reading>>);

impl Reservations {
    /// Refreshes a cached capacity reservation by awaiting `query`, unless it was queried recently.
    /// A failure keeps the cached result.
    pub async fn refresh(
        &self,
        id: &str,
        (clock, now): (&Clock, LogTime),
        query: impl Future<Output = Result<Vec<Reservation>, ProviderError>>,
    ) {
        let cache = || self.0.lock();
        {
            let mut cache = cache();
            if cache.get(id).is_some_and(|(at, _)| now < at.plus_ms(REFRESH_MS)) {
                return;
            }
            cache.entry(id.to_owned()).or_default().0 = now;
        }
        match clock.timeout(QUERY_TIMEOUT, query).await {
            Ok(Ok(found)) => {
                let reading = (!found.is_empty()).then(|| Arc::new(Reading { at: now, found }));
                cache().insert(id.to_owned(), (now, reading));
            }
            Ok(Err(error)) => {
                tracing::warn!(reservation = id, %error, "cannot read a capacity reservation")
            }
            Err(_) => tracing::warn!(reservation = id, "timed out reading a capacity reservation"),
        }
    }

    /// Returns the cached query result for a reservation, unless it is too old.
    pub fn get(&self, id: &str, now: LogTime) -> Option<Arc<Reading>> {
        let cache = self.0.lock();
        cache.get(id)?.1.clone().filter(|reading| now < reading.at.plus_ms(STALE_MS))
    }
}

fn time(ms: u64) -> impl std::fmt::Display {
    LogTime::from_ms(ms).to_timestamp()
}

/// Returns why a machine of `instance_type` cannot be launched into the reservation now, or `None`
/// if it can.
pub fn obstacle(
    reservation: &Reservation,
    entry: &PoolProvider,
    instance_type: &str,
    now: LogTime,
) -> Option<String> {
    let is_bound = entry.market == "reservation-bound";
    let reclaimed = reservation.reclaimed_at_ms.or(reservation.ends_at_ms.filter(|_| is_bound));
    let start = reservation.starts_at_ms.filter(|at| *at > now.as_ms());
    let text = match (&reservation.closed_state, start, reclaimed) {
        _ if !["", instance_type].contains(&reservation.instance_type.as_str()) => {
            format!("is for {}, not for {instance_type}", reservation.instance_type)
        }
        (Some(state), Some(start), _) => format!("is {state}, and begins at {}", time(start)),
        (Some(state), None, _) => format!("is {state}"),
        (None, _, Some(at)) if at <= now.as_ms() + NEAR_MS + MIN_USEFUL_LIFE_MS => {
            format!(
                "will have its machines reclaimed at {}, too soon for a new machine to be useful",
                time(at)
            )
        }
        (None, ..) => return None,
    };
    Some(format!("reservation {} {text}", entry.reservation))
}

/// Describes a reservation for an operator.
pub fn describe(reservation: &Reservation) -> String {
    let Reservation { zone, free, ends_at_ms, reclaimed_at_ms, .. } = reservation;
    let parts = [
        Some(format!("in {zone}")),
        free.map(|free| format!("{free} free")),
        ends_at_ms.map(|at| format!("ends at {}", time(at))),
        reclaimed_at_ms.map(|at| format!("machines will be reclaimed at {}", time(at))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
