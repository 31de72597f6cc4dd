use std::{sync::Arc, time::Duration};

use navarch_host::{Clock, Instant, Mutex};

use crate::{InstanceType, ProviderError};

/// Minimum interval between queries for a provider's instance types, whether or not the last query
/// succeeded.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Age after which cached instance types are ignored.
const STALE: Duration = Duration::from_secs(600);
/// Timeout for the instance type query, during which launches wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// A cache of one provider's instance types and prices.
#[derive(Default)]
pub struct Offers {
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    queried_at: Option<Instant>,
    answer: Option<(Instant, Arc<Vec<InstanceType>>)>,
}

/// The known price and availability of one instance type.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Offer {
    /// The price in US dollars per hour, if known.
    pub price_per_hour: Option<f64>,
    /// Whether the provider has capacity, if known.
    pub available: Option<bool>,
}

impl Offers {
    /// Refreshes the cache by awaiting `query`, unless the cache was refreshed recently. A failed
    /// query also counts as a refresh, so that an unresponsive provider does not delay every run of
    /// a controller.
    pub async fn refresh(
        &self,
        clock: &Clock,
        query: impl Future<Output = Result<Vec<InstanceType>, ProviderError>>,
    ) {
        let now = clock.now();
        {
            let mut cache = self.cache.lock();
            if cache.queried_at.is_some_and(|at| now.since(at) < REFRESH_INTERVAL) {
                return;
            }
            cache.queried_at = Some(now);
        }
        match clock.timeout(QUERY_TIMEOUT, query).await {
            Ok(Ok(types)) => {
                let mut cache = self.cache.lock();
                cache.answer = Some((clock.now(), Arc::new(types)));
            }
            Ok(Err(error)) => tracing::warn!(%error, "cannot list the provider's instance types"),
            Err(_) => tracing::warn!("timed out listing the provider's instance types"),
        }
    }

    /// Returns the price of `instance_type` and its availability in any of `regions`. An empty
    /// region matches every region.
    pub fn of(&self, instance_type: &str, regions: &[String], now: Instant) -> Offer {
        let cache = self.cache.lock();
        let answer = cache.answer.as_ref().filter(|(at, _)| now.since(*at) <= STALE);
        let Some((_, types)) = answer else { return Offer::default() };
        let Some(found) = types.iter().find(|one| one.name == instance_type) else {
            return Offer { price_per_hour: None, available: Some(false) };
        };
        let is_offered_in = |region: &String| {
            region.is_empty() || found.regions.is_empty() || found.regions.contains(region)
        };
        let price = Some(found.price_per_hour).filter(|price| price.is_finite() && *price > 0.0);
        let available = found.available && regions.iter().any(is_offered_in);
        Offer { price_per_hour: price, available: Some(available) }
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;

    fn h100(price_per_hour: f64, regions: &[&str], available: bool) -> InstanceType {
        let regions: Vec<String> = regions.iter().map(|region| (*region).to_owned()).collect();
        let json = serde_json::json!({
            "name": "h100", "price_per_hour": price_per_hour, "regions": regions, "available": available
        });
        serde_json::from_value(json).unwrap()
    }

    #[tokio::test]
    async fn instance_type_price_of_zero_means_unknown_and_availability_depends_on_the_region() {
        let clock = Clock::fake(FakeClock::new(0));
        let table = [
            (h100(2.5, &[], true), Some(2.5), true),
            (h100(0.0, &["eu"], true), None, true),
            (h100(2.5, &["us"], true), Some(2.5), false),
            (h100(2.5, &["eu"], false), Some(2.5), false),
        ];
        for (offer, price_per_hour, available) in table {
            let offers = Offers::default();
            offers.refresh(&clock, async { Ok(vec![offer]) }).await;
            let seen = offers.of("h100", &["eu".to_owned()], clock.now());
            assert_eq!(seen, Offer { price_per_hour, available: Some(available) });
            assert_eq!(offers.of("l4", &[], clock.now()).available, Some(false));
        }
    }

    #[tokio::test]
    async fn cached_provider_prices_and_availability_are_refreshed_once_a_minute_and_expire() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let offers = Offers::default();
        let refuse = || async { Err(ProviderError::Unanswered("down".to_owned())) };
        offers.refresh(&clock, refuse()).await;
        assert_eq!(offers.of("h100", &[], clock.now()), Offer::default());
        offers.refresh(&clock, async { Ok(vec![h100(1.0, &[], true)]) }).await;
        assert_eq!(offers.of("h100", &[], clock.now()), Offer::default(), "too soon");
        fake.advance(REFRESH_INTERVAL).await;
        offers.refresh(&clock, async { Ok(vec![h100(1.0, &[], true)]) }).await;
        assert_eq!(offers.of("h100", &[String::new()], clock.now()).available, Some(true));
        fake.advance(STALE + Duration::from_secs(1)).await;
        assert_eq!(offers.of("h100", &[String::new()], clock.now()), Offer::default());
    }
}
