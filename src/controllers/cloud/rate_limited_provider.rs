use std::{
    iter,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use navarch_host::{Clock, Instant};
use navarch_proto::fleet::ProviderSpec;
use navarch_provider::{CallCounts, CallRate, Provider, ProviderError};

use crate::cloud::offerings::{Offering, Offerings};

/// Calls a second where the configuration says nothing: what large clouds allow for reads and small ones for all.
const CALLS_PER_SECOND: u32 = 50;
/// Calls at once, of each controller, where the configuration says nothing.
const CALLS_AT_ONCE: u32 = 32;
/// A pause that a provider asks for is kept, but not for longer than this.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// A cloud, and how fast it may be called. All controllers share it, since a cloud limits an account, not a caller.
pub(crate) struct RateLimitedProvider {
    provider: Arc<dyn Provider>,
    clock: Clock,
    /// Calls at once, of each controller.
    pub(crate) at_once: usize,
    bucket: Mutex<Bucket>,
    /// For orders, where the provider takes fewer of them.
    orders: Option<Mutex<Bucket>>,
    offerings: Offerings,
    /// It said that it restarts no machines.
    restarts_none: AtomicBool,
    /// Where its calls are counted, and under which name.
    counts: Option<(Arc<CallCounts>, String)>,
}

/// A token bucket, told by time (the "generic cell rate algorithm"): a second's worth of calls may be made at once
/// after a rest.
struct Bucket {
    /// From one call to the next.
    step: Duration,
    /// How much of that may be taken at once.
    burst: Duration,
    /// When all calls so far would be over, had they come evenly.
    paid_until: Instant,
    /// The provider asked not to be called before.
    closed_until: Instant,
}

impl RateLimitedProvider {
    /// The same, which counts its calls.
    pub(crate) fn counted(self, counts: Arc<CallCounts>, name: &str) -> Self {
        Self { counts: Some((counts, name.to_owned())), ..self }
    }

    pub(crate) fn new(provider: Arc<dyn Provider>, spec: &ProviderSpec, clock: Clock) -> Self {
        let or = |given, default| if given == 0 { default } else { given };
        let now = clock.now();
        let bucket = |CallRate { at_once, interval }| {
            let burst = interval * at_once;
            Mutex::new(Bucket { step: interval, burst, paid_until: now, closed_until: now })
        };
        let even = |per_second| CallRate {
            at_once: per_second,
            interval: Duration::from_secs(1) / per_second,
        };
        let rate = match spec.max_calls_per_second {
            0 => provider.call_rate().unwrap_or_else(|| even(CALLS_PER_SECOND)),
            configured => even(configured),
        };
        // Accounts may have other limits than the documents say.
        let told = spec.options.get("launches_per_minute").and_then(|told| told.parse().ok());
        let told = told.map(|told: u32| CallRate {
            at_once: told.div_ceil(60),
            interval: Duration::from_secs(60) / told.max(1),
        });
        Self {
            at_once: or(spec.max_concurrent_calls, CALLS_AT_ONCE) as usize,
            clock,
            bucket: bucket(rate),
            orders: told.or_else(|| provider.order_rate()).map(bucket),
            provider,
            offerings: Offerings::default(),
            restarts_none: AtomicBool::new(false),
            counts: None,
        }
    }

    /// Notes that it restarts no machines, so that nobody waits for that again.
    pub(crate) fn restarts_none(&self) {
        self.restarts_none.store(true, Ordering::Relaxed);
    }

    /// Whether it may restart a machine, as far as is known.
    pub(crate) fn may_restart(&self) -> bool {
        self.provider.may_restart() && !self.restarts_none.load(Ordering::Relaxed)
    }

    /// Whether an order may be asked again without a second machine being bought.
    pub(crate) fn remembers_orders(&self) -> bool {
        self.provider.remembers_orders()
    }

    /// The cloud, when it may be called once. Callers are served in the order in which they came.
    pub(crate) async fn acquire(&self) -> &dyn Provider {
        self.wait(&self.bucket).await;
        &*self.provider
    }

    /// The same for an order.
    pub(crate) async fn acquire_for_order(&self) -> &dyn Provider {
        if let Some(orders) = &self.orders {
            self.wait(orders).await;
        }
        self.acquire().await
    }

    /// Waits for a turn. Whoever's turn comes while the provider is closed takes another, or all of them would call together once it
    /// opens, and be refused again.
    async fn wait(&self, bucket: &Mutex<Bucket>) {
        loop {
            let at = reserve(bucket, self.clock.now());
            self.clock.sleep_until(at).await;
            let closed_until = bucket.lock().unwrap_or_else(PoisonError::into_inner).closed_until;
            if closed_until <= self.clock.now() {
                return;
            }
        }
    }

    /// Asks what the cloud rents out, unless that is known.
    pub(crate) async fn refresh_offers(&self) {
        let ask = async { self.heed(self.acquire().await.instance_types().await) };
        self.offerings.refresh(&self.clock, ask).await;
    }

    /// See [`Provider::zones`].
    pub(crate) fn zones(&self, instance_type: &str, region: &str) -> Vec<String> {
        self.provider.zones(instance_type, region)
    }

    /// What the cloud said last of `instance_type` in any of `regions`.
    pub(crate) fn offering(&self, instance_type: &str, regions: &[String]) -> Offering {
        self.offerings.of(instance_type, regions, self.clock.now())
    }

    /// Hands an answer on; one that asks for a pause keeps all later calls away for it.
    pub(crate) fn heed<T>(&self, answer: Result<T, ProviderError>) -> Result<T, ProviderError> {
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
            let mut bucket = bucket.lock().unwrap_or_else(PoisonError::into_inner);
            bucket.closed_until = bucket.closed_until.max(until);
        }
    }
}

/// When the next call may be made; it is taken.
fn reserve(bucket: &Mutex<Bucket>, now: Instant) -> Instant {
    let mut bucket = bucket.lock().unwrap_or_else(PoisonError::into_inner);
    let tolerance = bucket.burst.saturating_sub(bucket.step);
    let start = now.max(bucket.closed_until);
    let ahead = bucket.paid_until.since(start);
    bucket.paid_until = bucket.paid_until.max(start) + bucket.step;
    start + ahead.saturating_sub(tolerance)
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;
    use crate::testing::ScriptedCloud;

    /// Times, in milliseconds, at which `count` calls that are asked for now may be made.
    fn times(paced: &RateLimitedProvider, start: Instant, count: usize) -> Vec<u128> {
        let now = paced.clock.now();
        (0..count).map(|_| reserve(&paced.bucket, now).since(start).as_millis()).collect()
    }

    /// Without it a burst of orders would be answered with a ban, or a rate that nobody uses would be lost.
    #[tokio::test]
    async fn calls_come_at_the_configured_rate() {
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
        assert_eq!(times(&paced, start, 1), [360_000], "nobody closes a cloud for a day");
    }

    /// Without it one refusal would bring the next: all that waited meanwhile would call at the same moment.
    #[tokio::test]
    async fn orders_that_waited_for_a_closed_provider_keep_their_distance() {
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
                paced.acquire_for_order().await;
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
