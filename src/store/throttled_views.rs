use std::time::Duration;

use navarch_host::{Clock, Instant};
use tokio::sync::watch;

use super::View;

/// A rate-limited stream of views (versions of the fleet state). Under load, thousands of views are
/// published per second, and a task that waits for a rare change does not need to wake for each.
pub struct ThrottledViews {
    views: watch::Receiver<View>,
    clock: Clock,
    interval: Duration,
    not_before: Instant,
}

impl ThrottledViews {
    /// Creates a stream that yields views at least `interval` apart.
    pub(super) fn new(views: watch::Receiver<View>, clock: Clock, interval: Duration) -> Self {
        let not_before = clock.now();
        Self { views, clock, interval, not_before }
    }

    /// Sets the minimum interval between subsequent fleet state updates.
    pub fn set_rest(&mut self, interval: Duration) {
        self.interval = interval;
    }

    /// Returns the latest fleet state without waiting.
    pub fn newest(&mut self) -> View {
        self.views.borrow_and_update().clone()
    }

    /// Waits for a view newer than the last one returned, or returns `None` once the replica stops.
    /// The first view of a burst is not delayed. This method is cancel safe.
    pub async fn next(&mut self) -> Option<View> {
        self.clock.sleep_until(self.not_before).await;
        self.views.changed().await.ok()?;
        self.not_before = self.clock.now() + self.interval;
        Some(self.newest())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_host::FakeClock;

    use super::*;

    const INTERVAL: Duration = Duration::from_millis(10);

    fn view(index: u64) -> View {
        View { index, ..View::default() }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn throttle_delivers_first_state_update_immediately_and_only_the_last_of_a_burst() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let (sender, views) = watch::channel(View::default());
        let mut paced = ThrottledViews::new(views, clock, INTERVAL);
        sender.send_replace(view(1));
        assert_eq!(paced.next().await.unwrap().index, 1);
        sender.send_replace(view(2));
        sender.send_replace(view(3));
        let next = tokio::spawn(async move { paced.next().await.unwrap().index });
        fake.advance(INTERVAL - Duration::from_millis(1)).await;
        assert!(!next.is_finished());
        fake.advance(Duration::from_millis(1)).await;
        assert_eq!(next.await.unwrap(), 3);
    }
}
