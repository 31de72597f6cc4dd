use std::collections::BTreeMap;

use navarch_host::{Mutex, MutexGuard};

/// Default initial GPU utilization of a pool, in percent.
const INITIAL_UTILIZATION: f64 = 50.0;

/// The simulated GPU utilization of each pool over time.
#[derive(Debug)]
pub struct Loads {
    /// The simulated GPU utilization, in percent, of pools whose load has never been changed.
    initial: f64,
    ramps: Mutex<BTreeMap<String, Ramp>>,
}

#[derive(Clone, Copy, Debug)]
struct Ramp {
    from: f64,
    to: f64,
    begun_ms: u64,
    over_ms: u64,
}

impl Default for Loads {
    fn default() -> Self {
        Self::new(INITIAL_UTILIZATION)
    }
}

impl Loads {
    /// Starts every pool at the given simulated GPU utilization, in percent.
    pub fn new(initial: f64) -> Self {
        Self { initial, ramps: Mutex::default() }
    }

    /// Returns a pool's utilization at `now_ms`, in percent. Times can use any epoch, as long as
    /// the caller is consistent.
    pub fn of(&self, pool: &str, now_ms: u64) -> f64 {
        self.lock().get(pool).map_or(self.initial, |ramp| ramp.at(now_ms))
    }

    /// Starts a linear ramp from the pool's current utilization to `to` percent over `over_ms`.
    pub fn begin(&self, pool: &str, (to, over_ms): (f64, u64), now_ms: u64) {
        let from = self.of(pool, now_ms);
        let ramp = Ramp { from, to, begun_ms: now_ms, over_ms };
        self.lock().insert(pool.to_owned(), ramp);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Ramp>> {
        self.ramps.lock()
    }
}

impl Ramp {
    #[allow(clippy::cast_precision_loss, reason = "milliseconds of a ramp are far below 2^52")]
    fn at(self, now_ms: u64) -> f64 {
        let gone_ms = now_ms.saturating_sub(self.begun_ms);
        if gone_ms >= self.over_ms {
            return self.to;
        }
        self.from + (self.to - self.from) * (gone_ms as f64 / self.over_ms as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_gpu_load_ramps_linearly_from_current_utilization() {
        let loads = Loads::default();
        loads.begin("p", (100.0, 1_000), 10_000);
        assert_eq!(
            [10_000, 10_500, 11_000, 20_000].map(|at| loads.of("p", at)),
            [50.0, 75.0, 100.0, 100.0]
        );
        loads.begin("p", (0.0, 0), 20_000);
        assert_eq!((loads.of("p", 20_000), loads.of("q", 20_000)), (0.0, INITIAL_UTILIZATION));
    }
}
