use navarch_host::{Clock, Instant};

/// Measures the time since the start of a run, on a real or simulated clock.
#[derive(Clone)]
pub struct Stopwatch {
    clock: Clock,
    start: Instant,
}

impl Stopwatch {
    /// Starts a stopwatch at the clock's current time.
    pub fn start(clock: &Clock) -> Self {
        Self { clock: clock.clone(), start: clock.now() }
    }

    /// Returns the elapsed microseconds.
    pub fn at_us(&self) -> u64 {
        u64::try_from(self.clock.now().since(self.start).as_micros()).unwrap_or(u64::MAX)
    }
}
