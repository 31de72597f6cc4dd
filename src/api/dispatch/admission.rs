//! Admits the registrations of agents at the rate at which the group completes them.
//!
//! A new agent costs far more than a connected one. Each replica therefore limits the registrations
//! in progress, and adapts that limit as delay-based congestion control does: it grows while they
//! are about as fast as the fastest recent one, and shrinks when they queue. The delay includes the
//! leader, Raft and the disks, so no capacity needs to be configured.

use std::time::Duration;

use navarch_host::{Clock, Instant, Mutex};
use tokio::sync::Semaphore;

use crate::turns::Turns;

/// The number of registrations that may be in progress at first, and at most.
const FIRST_LIMIT: u32 = 4;
const MAX_LIMIT: u32 = 512;
/// The limit grows by one after this many fast registrations. A slow one cancels two of them, which
/// halves the limit with each round of slow registrations.
const FAST_PER_STEP: u32 = 4;
/// A registration is slow if it takes this much longer than twice the fastest one. A heartbeat waits
/// in the same queues, and times out after a second.
const ALLOWED_DELAY: Duration = Duration::from_millis(200);
/// How long the fastest registration counts, because disks and networks change.
const FASTEST_LIFETIME: Duration = Duration::from_mins(10);

/// The registrations that are in progress on one replica, and those that wait.
pub(crate) struct Admission {
    places: Semaphore,
    state: Mutex<State>,
}

struct State {
    /// The limit times [`FAST_PER_STEP`].
    credit: u32,
    /// The duration of the fastest recent registration, and its end.
    fastest: Option<(Duration, Instant)>,
    /// A moving average of the time between two registrations at the limit.
    spacing: Duration,
    retries: Turns<Instant>,
}

impl Default for Admission {
    fn default() -> Self {
        let state = State {
            credit: FIRST_LIMIT * FAST_PER_STEP,
            fastest: None,
            spacing: Duration::from_millis(10),
            retries: Turns::default(),
        };
        Self { places: Semaphore::new(FIRST_LIMIT as usize), state: Mutex::new(state) }
    }
}

impl Admission {
    /// Waits for a place until `deadline`.
    pub(crate) async fn enter<'a>(
        &'a self,
        clock: &'a Clock,
        deadline: Instant,
    ) -> Option<Place<'a>> {
        clock.timeout_at(deadline, self.places.acquire()).await.ok()?.ok()?.forget();
        Some(Place { admission: self, clock, entered: clock.now() })
    }

    /// Returns a delay of at most `longest`, with which the agents that got no place return at the
    /// rate of admission.
    pub(crate) fn retry_delay(&self, now: Instant, longest: Duration) -> Duration {
        let state = &mut *self.state.lock();
        // The spacing is overestimated while the limit grows, so the surplus fills the whole span.
        let turn = state.retries.take(now, state.spacing, longest);
        turn.map_or_else(|| rand::random_range(Duration::ZERO..=longest), |turn| turn.since(now))
    }
}

impl State {
    fn limit(&self) -> u32 {
        self.credit / FAST_PER_STEP
    }
}

/// A registration in progress. Its duration adjusts the limit, even if the caller gives up.
pub(crate) struct Place<'a> {
    admission: &'a Admission,
    clock: &'a Clock,
    entered: Instant,
}

impl Place<'_> {
    /// Ends a successful registration. A rejected one may be fast only because it wrote nothing.
    pub(crate) fn succeeded(self) {
        let (now, mut state) = (self.clock.now(), self.admission.state.lock());
        let took = now.since(self.entered);
        let faster =
            state.fastest.filter(|(one, at)| *one < took && now.since(*at) < FASTEST_LIFETIME);
        state.fastest = faster.or(Some((took, now)));
        state.spacing = (state.spacing * 15 + took / state.limit()) / 16;
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let (places, mut state) = (&self.admission.places, self.admission.state.lock());
        let (before, fastest) = (state.limit(), state.fastest.map_or(Duration::ZERO, |one| one.0));
        if self.clock.now().since(self.entered) > 2 * fastest + ALLOWED_DELAY {
            state.credit = (state.credit - 2).max(FAST_PER_STEP);
        } else if places.available_permits() == 0 {
            state.credit = (state.credit + 1).min(MAX_LIMIT * FAST_PER_STEP);
        }
        places.add_permits((1 + state.limit() - before) as usize);
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::VecDeque, sync::Arc};

    use navarch_host::FakeClock;

    use super::*;

    /// Keeps all places taken for a minute at a group that needs `cost_ms` of its one CPU for each
    /// registration, and then `disk_ms`. Returns their number and the longest duration.
    async fn saturate(cost_ms: u64, disk_ms: u64) -> (u64, Duration) {
        let (fake, admission) = (FakeClock::new(0), Admission::default());
        let (clock, ms) = (Clock::fake(Arc::clone(&fake)), Duration::from_millis);
        let (end, mut busy_until) = (clock.now() + ms(60_000), clock.now());
        let (mut running, mut count, mut longest) = (VecDeque::new(), 0, Duration::ZERO);
        while clock.now() < end {
            while admission.places.available_permits() > 0 {
                busy_until = busy_until.max(clock.now()) + ms(cost_ms);
                running.push_back((
                    admission.enter(&clock, end).await.unwrap(),
                    busy_until + ms(disk_ms),
                ));
            }
            let (place, done) = running.pop_front().unwrap();
            fake.advance(done.since(clock.now())).await;
            (count, longest) = (count + 1, longest.max(done.since(place.entered)));
            place.succeeded();
        }
        (count, longest)
    }

    #[tokio::test]
    async fn registrations_use_the_groups_capacity_without_queuing_for_a_heartbeats_timeout() {
        for (cost_ms, disk_ms) in [(10, 2), (100, 2), (10, 300)] {
            let (count, longest) = saturate(cost_ms, disk_ms).await;
            assert!(count * cost_ms > 54_000, "{cost_ms}, {disk_ms}: {count} registrations");
            let queued = longest - Duration::from_millis(disk_ms);
            assert!(queued < Duration::from_millis(800), "{cost_ms}, {disk_ms}: {queued:?}");
        }
    }

    #[tokio::test]
    async fn deferred_agents_get_spaced_retry_times_and_abandoned_registrations_leave_one_place() {
        let (fake, admission) = (FakeClock::new(0), Admission::default());
        let clock = Clock::fake(Arc::clone(&fake));
        for _ in 0..20 {
            let _abandoned = admission.enter(&clock, clock.now() + ALLOWED_DELAY).await.unwrap();
            fake.advance(Duration::from_secs(5)).await;
        }
        let _only = admission.enter(&clock, clock.now() + ALLOWED_DELAY).await.unwrap();
        assert!(admission.enter(&clock, clock.now()).await.is_none());
        let longest = Duration::from_secs(5);
        let delays = [(); 600].map(|()| admission.retry_delay(clock.now(), longest));
        assert_eq!(delays[..3], [0, 10, 20].map(Duration::from_millis));
        assert!(delays.iter().all(|delay| *delay <= longest));
        assert!(delays[500..].iter().any(|delay| *delay < longest / 2));
    }
}
