//! Briefly delays non-urgent relayed calls to batch them into one message, because sending a
//! message costs far more than adding a call to it.

use std::time::Duration;

use navarch_host::Clock;
use tokio::sync::mpsc;

/// The batching window, which is the longest time that a call is delayed.
pub(super) const WINDOW: Duration = Duration::from_millis(10);
/// How long batching is suspended after a call was delayed and no other call joined it. Otherwise a
/// caller that sends calls sequentially would be slowed for no benefit.
const PAUSE: Duration = Duration::from_secs(1);

/// Moves non-urgent calls from `routine` to the send `queue` in batches, until either channel
/// closes. Unless batching is suspended, at most one batch is moved per `WINDOW`.
pub(super) async fn gather<T>(
    clock: Clock,
    mut routine: mpsc::Receiver<T>,
    queue: mpsc::Sender<T>,
) {
    let (mut due, mut paused_until) = (clock.now(), clock.now());
    while let Some(first) = routine.recv().await {
        if (paused_until..due).contains(&clock.now()) {
            clock.sleep_until(due).await;
            if routine.is_empty() {
                paused_until = clock.now() + PAUSE;
            }
        }
        due = clock.now() + WINDOW;
        let others = (0..routine.len()).map_while(|_| routine.try_recv().ok());
        for call in [first].into_iter().chain(others) {
            if queue.send(call).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{pin::pin, sync::Arc};

    use navarch_host::FakeClock;

    use super::*;

    #[tokio::test]
    async fn non_urgent_calls_are_delayed_only_while_other_calls_arrive_to_batch_with_them() {
        let fake = FakeClock::new(0);
        let ((calls, routine), (queue, sent)) = (mpsc::channel(16), mpsc::channel(16));
        let mut task = pin!(gather(Clock::fake(Arc::clone(&fake)), routine, queue));
        let steps = [
            (0, 1, 1, "the first call is not delayed"),
            (2, 3, 1, "later calls wait"),
            (8, 0, 4, "until the window ends"),
            (2, 1, 4, "a call waits alone"),
            (8, 0, 5, "until the window ends"),
            (1, 1, 6, "and the next is not delayed"),
            (995, 1, 7, "during the pause"),
            (5, 2, 7, "after which calls wait again"),
        ];
        for (after_ms, count, total, why) in steps {
            fake.advance(Duration::from_millis(after_ms)).await;
            (0..count).for_each(|call| calls.try_send(call).unwrap());
            assert!(futures::poll!(&mut task).is_pending());
            assert_eq!(sent.len(), total, "{why}");
        }
    }
}
