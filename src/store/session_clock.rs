use std::time::Duration;

use navarch_host::{Clock, Instant, Mutex};

/// Limits how fast the replicated clock is adjusted toward the wall clock: by at most 1% of the
/// elapsed time. A wall-clock jump therefore does not make deadlines expire immediately.
const SLEW_DIVISOR: u32 = 100;

/// If the replicated clock is more than this far ahead of the majority's wall clocks when a session
/// opens, it runs at half speed until they catch up. It cannot be set back, because deadlines would
/// then stall; running slower only delays them.
const LARGE_LEAD: Duration = Duration::from_secs(60);

/// The replicated clock within a leader session: the time at which the session opened plus the
/// monotonic time elapsed since, gradually adjusted toward the wall clock.
#[derive(Debug)]
pub struct SessionClock {
    clock: Clock,
    reading: Mutex<Reading>,
}

#[derive(Debug)]
struct Reading {
    log_time: Duration,
    at: Instant,
    /// How far the replicated clock is still ahead of the wall clock. It runs at half speed until
    /// this is 0.
    lead: Duration,
}

impl SessionClock {
    /// Creates a clock that starts at zero. Call [`SessionClock::open`] to set it.
    pub fn new(clock: Clock) -> Self {
        let reading = Reading { log_time: Duration::ZERO, at: clock.now(), lead: Duration::ZERO };
        Self { clock, reading: Mutex::new(reading) }
    }

    /// Sets the clock to `log_time_ms`, the timestamp of the Raft log entry that opened the
    /// session.
    pub fn open(&self, log_time_ms: u64) {
        self.open_beside(log_time_ms, log_time_ms);
    }

    /// Like [`SessionClock::open`], but slows the clock if it is far ahead of `majority_ms`, the
    /// wall-clock time of a majority of the replicas.
    pub(crate) fn open_beside(&self, log_time_ms: u64, majority_ms: u64) {
        let lead = Duration::from_millis(log_time_ms.saturating_sub(majority_ms));
        let lead = if lead > LARGE_LEAD { lead } else { Duration::ZERO };
        let reading =
            Reading { log_time: Duration::from_millis(log_time_ms), at: self.clock.now(), lead };
        *self.reading.lock() = reading;
    }

    /// Returns the current time on the replicated clock, in milliseconds since the Unix epoch. The
    /// value never decreases within a leader session.
    pub fn now_ms(&self) -> u64 {
        let mut reading = self.reading.lock();
        let now = self.clock.now();
        let elapsed = now.since(reading.at);
        let slew = elapsed / SLEW_DIVISOR;
        let straight = reading.log_time + elapsed;
        let wall = Duration::from_millis(self.clock.wall_ms());
        let brake = reading.lead.min(elapsed / 2);
        reading.lead -= brake;
        reading.log_time = wall.clamp(straight.saturating_sub(slew.max(brake)), straight + slew);
        reading.at = now;
        u64::try_from(reading.log_time.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test]
    async fn wall_clock_jump_changes_replicated_clock_rate_by_at_most_one_percent() {
        let fake = FakeClock::new(1_000_000);
        let session = SessionClock::new(Clock::fake(fake.clone()));
        session.open(1_000_000);
        for leap_ms in [1_000_000 + 3_600_000 * 5, 0] {
            let before = session.now_ms();
            fake.set_wall_ms(leap_ms);
            fake.advance(HOUR).await;
            let passed = session.now_ms() - before;
            assert!((3_564_000..=3_636_000).contains(&passed), "an hour took {passed} ms");
        }
    }

    #[tokio::test]
    async fn replicated_clock_converges_to_wall_clock() {
        let fake = FakeClock::new(10_000_000);
        let session = SessionClock::new(Clock::fake(fake.clone()));
        session.open(10_030_000);
        for _ in 0..100 {
            fake.advance(Duration::from_secs(60)).await;
            session.now_ms();
        }
        assert_eq!(session.now_ms(), 10_000_000 + 100 * 60_000);
    }

    #[tokio::test]
    async fn replicated_clock_8_hours_ahead_of_most_replicas_wall_clocks_converges_in_16_hours() {
        let fake = FakeClock::new(0);
        let session = SessionClock::new(Clock::fake(fake.clone()));
        session.open_beside(8 * 3_600_000, 0);
        for expected_hours in [12, 16, 24] {
            fake.advance(8 * HOUR).await;
            assert_eq!(session.now_ms(), expected_hours * 3_600_000);
        }
    }
}
