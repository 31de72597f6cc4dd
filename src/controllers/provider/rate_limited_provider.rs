use std::{
    iter,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use navarch_fleet::LogTime;
use navarch_host::{Clock, Instant, Mutex};
use navarch_proto::fleet::ProviderSpec;
use navarch_provider::{
    CallCounts, CallRate, Provider, ProviderError,
    launch::{Offer, Offers, Reservations},
};

use super::client::Client;

/// Default rate limit, in calls per second. Large clouds allow this rate for reads, and small
/// clouds for all calls.
const CALLS_PER_SECOND: u32 = 50;
/// Default maximum number of concurrent calls per controller.
const MAX_CONCURRENT_CALLS: u32 = 32;
/// Upper bound on a retry delay requested by a provider.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// A provider client with rate limits. All controllers share it, because clouds limit requests per
/// account.
pub(crate) struct RateLimitedProvider {
    provider: Arc<dyn Provider>,
    clock: Clock,
    /// Maximum number of concurrent calls per controller.
    pub(crate) at_once: usize,
    bucket: Mutex<Bucket>,
    /// A separate limit for launch requests, if the provider has one.
    orders: Option<Mutex<Bucket>>,
    offers: Offers,
    pub(crate) reservations: Reservations,
    /// Set once the provider has reported that it does not support restarts.
    restarts_none: AtomicBool,
    /// The call counters, and the provider name to record calls under.
    counts: Option<(Arc<CallCounts>, String)>,
}

/// A token bucket implemented as the generic cell rate algorithm (GCRA). It allows a burst of calls
/// after an idle period.
struct Bucket {
    /// The interval between calls at the steady rate.
    step: Duration,
    /// The burst size, expressed as time at the steady rate.
    burst: Duration,
    /// The time by which all reserved calls would be complete if they were spaced at the steady
    /// rate.
    reserved_until: Instant,
    /// The time until which calls are suspended after a rate-limit error from the provider.
    paused_until: Instant,
}

impl RateLimitedProvider {
    /// Records this provider's calls in `counts` under `name`.
    pub(crate) fn counted(self, counts: Arc<CallCounts>, name: &str) -> Self {
        Self { counts: Some((counts, name.to_owned())), ..self }
    }

    pub(crate) fn new(provider: Arc<dyn Provider>, spec: &ProviderSpec, clock: Clock) -> Self {
        let or = |given, default| if given == 0 { default } else { given };
        let now = clock.now();
        let bucket = |CallRate { at_once, interval }| {
            let burst = interval * at_once;
            Mutex::new(Bucket { step: interval, burst, reserved_until: now, paused_until: now })
        };
        let even = |per_second| CallRate {
            at_once: per_second,
            interval: Duration::from_secs(1) / per_second,
        };
        let rate = match spec.max_calls_per_second {
            0 => provider.call_rate().unwrap_or_else(|| even(CALLS_PER_SECOND)),
            configured => even(configured),
        };
        // The launch rate is configurable because an account's limit can differ from the documented
        // one.
        let launch_rate = spec
            .options
            .get("launches_per_minute")
            .and_then(|launch_rate| launch_rate.parse().ok());
        let launch_rate = launch_rate.map(|launch_rate: u32| CallRate {
            at_once: launch_rate.div_ceil(60),
            interval: Duration::from_secs(60) / launch_rate.max(1),
        });
        Self {
            at_once: or(spec.max_concurrent_calls, MAX_CONCURRENT_CALLS) as usize,
            clock,
            bucket: bucket(rate),
            orders: launch_rate.or_else(|| provider.order_rate()).map(bucket),
            provider,
            offers: Offers::default(),
            reservations: Reservations::default(),
            restarts_none: AtomicBool::new(false),
            counts: None,
        }
    }

    /// Records that the provider does not support restarts, so that none is attempted again.
    pub(crate) fn restarts_none(&self) {
        self.restarts_none.store(true, Ordering::Relaxed);
    }

    /// Returns whether the provider supports restarting machines, as far as is known.
    pub(crate) fn may_restart(&self) -> bool {
        self.provider.may_restart() && !self.restarts_none.load(Ordering::Relaxed)
    }

    /// Returns whether a launch request can be repeated without launching a second machine.
    pub(crate) fn remembers_orders(&self) -> bool {
        self.provider.remembers_orders()
    }

    /// Waits until the rate limit allows one call, and returns the client. Callers are served in
    /// arrival order.
    pub(crate) async fn acquire(&self) -> Client<'_> {
        self.wait(&self.bucket).await;
        Client(&*self.provider)
    }

    /// Returns the interval between calls at the steady rate.
    pub(crate) fn call_interval(&self) -> Duration {
        self.bucket.lock().step
    }

    /// Like `acquire`, but also applies the rate limit for launch requests.
    pub(crate) async fn acquire_for_launch(&self) -> Client<'_> {
        if let Some(orders) = &self.orders {
            self.wait(orders).await;
        }
        self.acquire().await
    }

    /// Waits for a time slot in the rate limiter `bucket`. If the slot falls within a pause that
    /// the provider requested, the caller reserves a new slot, so that waiting calls are not all
    /// sent together when the pause ends.
    async fn wait(&self, bucket: &Mutex<Bucket>) {
        loop {
            let at = reserve(bucket, self.clock.now());
            self.clock.sleep_until(at).await;
            let paused_until = bucket.lock().paused_until;
            if paused_until <= self.clock.now() {
                return;
            }
        }
    }

    /// Refreshes the provider's instance types and prices, unless that was done recently.
    pub(crate) async fn refresh_offers(&self) {
        let request =
            async { self.record_retry_after(self.acquire().await.instance_types().await) };
        self.offers.refresh(&self.clock, request).await;
    }

    /// Refreshes the cached state of a capacity reservation, unless that was done recently.
    pub(crate) async fn refresh_reservation(&self, id: &str, now: LogTime) {
        let request =
            async { self.record_retry_after(self.acquire().await.reservations(id).await) };
        self.reservations.refresh(id, (&self.clock, now), request).await;
    }

    /// Returns whether the provider last listed the machine as powered off.
    pub(crate) fn is_stopped(&self, provider_ref: &str) -> bool {
        self.provider.is_stopped(provider_ref)
    }

    /// Returns whether the provider reports network topology.
    pub(crate) fn has_topology(&self) -> bool {
        self.provider.has_topology()
    }

    /// Returns the zones of `region` that offer `instance_type`; see [`Provider::zones`].
    pub(crate) fn zones(&self, instance_type: &str, region: &str) -> Vec<String> {
        self.provider.zones(instance_type, region)
    }

    /// Returns the cached price of `instance_type` and its availability in any of `regions`.
    pub(crate) fn offer(&self, instance_type: &str, regions: &[String]) -> Offer {
        self.offers.of(instance_type, regions, self.clock.now())
    }

    /// Counts a provider response and returns it unchanged. A rate-limit error pauses all later
    /// calls for the requested time.
    pub(crate) fn record_retry_after<T>(
        &self,
        answer: Result<T, ProviderError>,
    ) -> Result<T, ProviderError> {
        if let Some((counts, name)) = &self.counts {
            counts.note(name, &answer);
        }
        if let Err(ProviderError::RateLimited { retry_after, .. }) = &answer {
            self.pause(*retry_after);
        }
        answer
    }

    fn pause(&self, pause: Duration) {
        let until = self.clock.now() + pause.min(LONGEST_PAUSE);
        for bucket in iter::once(&self.bucket).chain(&self.orders) {
            let mut bucket = bucket.lock();
            bucket.paused_until = bucket.paused_until.max(until);
        }
    }
}

/// Reserves the next slot in `bucket` and returns the time at which the call may be made.
fn reserve(bucket: &Mutex<Bucket>, now: Instant) -> Instant {
    let mut bucket = bucket.lock();
    let tolerance = bucket.burst.saturating_sub(bucket.step);
    let start = now.max(bucket.paused_until);
    let ahead = bucket.reserved_until.since(start);
    bucket.reserved_until = bucket.reserved_until.max(start) + bucket.step;
    start + ahead.saturating_sub(tolerance)
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;
    use crate::testing::ScriptedCloud;

    /// Reserves `count` calls and returns their times, in milliseconds since `start`.
    fn times(paced: &RateLimitedProvider, start: Instant, count: usize) -> Vec<u128> {
        let now = paced.clock.now();
        (0..count).map(|_| reserve(&paced.bucket, now).since(start).as_millis()).collect()
    }

    #[tokio::test]
    async fn provider_calls_are_limited_to_configured_rate() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let cloud: Arc<dyn Provider> = Arc::new(ScriptedCloud::new(clock.clone()));
        let spec = ProviderSpec { max_calls_per_second: 4, ..ProviderSpec::default() };
        let start = clock.now();
        let paced = RateLimitedProvider::new(cloud, &spec, clock);
        assert_eq!(times(&paced, start, 6), [0, 0, 0, 0, 250, 500]);
        fake.advance(Duration::from_secs(60)).await;
        assert_eq!(times(&paced, start, 5), [60_000, 60_000, 60_000, 60_000, 60_250]);
        paced.pause(Duration::from_secs(7));
        assert_eq!(times(&paced, start, 1), [67_000]);
        paced.pause(Duration::from_secs(86_400));
        assert_eq!(times(&paced, start, 1), [360_000], "a requested pause must be capped");
    }

    #[tokio::test]
    async fn launches_queued_while_provider_calls_are_paused_stay_rate_limited_after_the_pause() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let cloud: Arc<dyn Provider> = Arc::new(ScriptedCloud::new(clock.clone()));
        let options = [("launches_per_minute".to_owned(), "120".to_owned())].into();
        let spec = ProviderSpec { options, ..ProviderSpec::default() };
        let paced = Arc::new(RateLimitedProvider::new(cloud, &spec, clock.clone()));
        let start = clock.now();
        let order = || {
            let (paced, clock) = (Arc::clone(&paced), clock.clone());
            tokio::spawn(async move {
                paced.acquire_for_launch().await;
                clock.now().since(start).as_millis()
            })
        };
        let orders: Vec<_> = (0..12).map(|_| order()).collect();
        fake.advance(Duration::from_millis(100)).await;
        paced.pause(Duration::from_secs(5));
        for _ in 0..200 {
            fake.advance(Duration::from_millis(100)).await;
        }
        let mut times = Vec::new();
        for order in orders {
            times.push(order.await.unwrap());
        }
        times.sort_unstable();
        let after: Vec<_> = times.iter().filter(|at| **at >= 5_100).copied().collect();
        assert_eq!(after.len(), 10, "{times:?}");
        assert!(after.windows(2).all(|two| two[1] - two[0] >= 400), "{times:?}");
    }
}
