use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::oneshot;

use crate::{Mutex, MutexGuard, instant::Instant};

/// How often `advance` yields to other tasks at each deadline. This limits how many tasks can wake
/// each other in turn before time moves on.
const YIELDS_PER_STEP: usize = 64;

/// A clock that tests advance manually. Sleeping tasks wake in deadline order, each exactly at its
/// deadline.
#[derive(Debug)]
pub struct FakeClock {
    yields_per_step: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    now: Duration,
    wall_origin_ms: u64,
    /// The sleeping tasks, keyed by deadline and then by arrival order.
    sleepers: BTreeMap<(Duration, u64), oneshot::Sender<()>>,
    arrivals: u64,
}

impl FakeClock {
    /// Creates a clock set to `wall_ms` milliseconds since the Unix epoch.
    pub fn new(wall_ms: u64) -> Arc<Self> {
        Self::settling(wall_ms, YIELDS_PER_STEP)
    }

    /// Like `new`, but sets how often `advance` yields to other tasks at each deadline. Fewer
    /// yields speed up long, mostly idle tests.
    pub fn settling(wall_ms: u64, yields_per_step: usize) -> Arc<Self> {
        let state = State {
            now: Duration::ZERO,
            wall_origin_ms: wall_ms,
            sleepers: BTreeMap::new(),
            arrivals: 0,
        };
        Arc::new(Self { yields_per_step, state: Mutex::new(state) })
    }

    /// Advances time by `duration`, stopping at each sleeping task's deadline so that the task runs
    /// at that time. Use a current-thread runtime for a deterministic order.
    pub async fn advance(&self, duration: Duration) {
        let end = self.lock().now + duration;
        loop {
            self.settle().await;
            let woken = self.lock().next_sleepers(end);
            if woken.is_empty() {
                break;
            }
            for sleeper in woken {
                // The send fails harmlessly if the sleeping task was dropped.
                let _ = sleeper.send(());
            }
        }
        self.settle().await;
    }

    /// Advances time by `duration` without waking any task. The next [`Self::advance`] wakes the
    /// overdue tasks, so a periodic loop runs once for the whole span.
    pub fn skip(&self, duration: Duration) {
        self.lock().now += duration;
    }

    /// Sets the wall clock without changing monotonic time, as `date` does.
    pub fn set_wall_ms(&self, wall_ms: u64) {
        let mut state = self.lock();
        state.wall_origin_ms = wall_ms.saturating_sub(millis(state.now));
    }

    pub(crate) fn now(&self) -> Instant {
        Instant(self.lock().now)
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        let state = self.lock();
        state.wall_origin_ms.saturating_add(millis(state.now))
    }

    pub(crate) async fn sleep_until(self: Arc<Self>, deadline: Instant) {
        let woken = {
            let mut state = self.lock();
            if deadline.0 <= state.now {
                return;
            }
            let (sender, receiver) = oneshot::channel();
            state.arrivals += 1;
            let key = (deadline.0, state.arrivals);
            state.sleepers.insert(key, sender);
            receiver
        };
        // The receive cannot fail: the fake clock owns the channel's sender, and this future keeps
        // the clock alive until the sender fires.
        let _ = woken.await;
    }

    async fn settle(&self) {
        for _ in 0..self.yields_per_step {
            tokio::task::yield_now().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Advances to the next deadline up to `end`, and returns its sleepers in arrival order. If
    /// there is none, advances to `end`.
    fn next_sleepers(&mut self, end: Duration) -> Vec<oneshot::Sender<()>> {
        // Canceled sleeps are removed, so that the clock does not stop at their deadlines.
        self.sleepers.retain(|_, sleeper| !sleeper.is_closed());
        let next = self.sleepers.first_key_value().map(|(&(deadline, _), _)| deadline);
        let Some(deadline) = next.filter(|&deadline| deadline <= end) else {
            self.now = end;
            return Vec::new();
        };
        self.now = self.now.max(deadline);
        let later = self.sleepers.split_off(&(deadline, u64::MAX));
        std::mem::replace(&mut self.sleepers, later).into_values().collect()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Clock;

    #[tokio::test(flavor = "current_thread")]
    async fn fake_clock_wakes_sleeping_tasks_in_order_at_their_deadlines() {
        let fake = FakeClock::new(1_000);
        let clock = Clock::fake(Arc::clone(&fake));
        let seen = Arc::new(Mutex::new(Vec::new()));
        for seconds in [3, 1, 2] {
            let (clock, seen) = (clock.clone(), Arc::clone(&seen));
            tokio::spawn(async move {
                clock.sleep(Duration::from_secs(seconds)).await;
                seen.lock().push((seconds, clock.wall_ms()));
            });
        }
        fake.advance(Duration::from_secs(10)).await;
        assert_eq!(*seen.lock(), [(1, 2_000), (2, 3_000), (3, 4_000)]);
        assert_eq!(clock.wall_ms(), 11_000);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn periodic_task_runs_once_per_period_when_the_fake_clock_advances_by_an_hour() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let count = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&count);
        tokio::spawn(async move {
            loop {
                clock.sleep(Duration::from_secs(1)).await;
                *counter.lock() += 1;
            }
        });
        fake.advance(Duration::from_secs(3_600)).await;
        assert_eq!(*count.lock(), 3_600);
    }
}
