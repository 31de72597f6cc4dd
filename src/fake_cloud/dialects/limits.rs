use std::{collections::HashMap, time::Duration};

use navarch_host::{Clock, Instant, Mutex};

/// EC2's burst size and refill rate per second for the actions that the provider uses. Source:
/// "Request throttling for the Amazon EC2 API".
const LIMITS: [(&str, u32, u32); 3] =
    [("RunInstances", 5, 2), ("TerminateInstances", 100, 5), ("", 100, 20)];

/// One token bucket per EC2 action.
#[derive(Default)]
pub(super) struct Limits(Mutex<HashMap<String, (Instant, f64)>>);

impl Limits {
    /// Takes a token from the action's bucket. Returns `false` if the call is throttled.
    pub(super) fn take(&self, action: &str, clock: &Clock) -> bool {
        let limit = LIMITS.iter().find(|(name, ..)| name.is_empty() || *name == action);
        let Some((_, capacity, refill)) = limit else { return true };
        let now = clock.now();
        let mut buckets = self.0.lock();
        let full = f64::from(*capacity);
        let (last, tokens) = buckets.entry(action.to_owned()).or_insert((now, full));
        let gained = now.since(*last).as_secs_f64() * f64::from(*refill);
        *tokens = (*tokens + gained).min(full);
        *last = now;
        // The comparison tolerates rounding errors, so that a caller at exactly the documented rate
        // is not throttled.
        let is_served = *tokens > 1.0 - Duration::from_millis(1).as_secs_f64();
        if is_served {
            *tokens -= 1.0;
        }
        is_served
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_host::FakeClock;

    use super::*;

    #[tokio::test]
    async fn fake_ec2_throttles_run_instances_requests_at_the_documented_rate() {
        let time = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&time));
        let limits = Limits::default();
        let served = || (0..10).filter(|_| limits.take("RunInstances", &clock)).count();
        assert_eq!(served(), 5);
        time.advance(Duration::from_secs(1)).await;
        assert_eq!(served(), 2);
        assert!(limits.take("DescribeInstances", &clock));
    }
}
