use std::{collections::HashMap, time::Duration};

use navarch_host::{Instant, Mutex};

use crate::turns::Turns;

/// The maximum number of nodes whose registration slots are tracked, sized for a large fleet. Any
/// further node gets a new slot on every request.
const MAX_TRACKED: usize = 200_000;
/// A node that has still not registered this long after its assigned time is assigned a new time.
const SLOT_TTL: Duration = Duration::from_secs(60);
/// The maximum registration delay. Nodes whose slot would be later all get this delay.
const MAX_DELAY: Duration = Duration::from_secs(600);

/// Assigns each unknown node a time slot in which to register, so that a group that lost its node
/// records is not flooded with simultaneous registrations.
#[derive(Debug, Default)]
pub(crate) struct RegistrationLimiter(Mutex<Slots>);

#[derive(Debug, Default)]
struct Slots {
    turns: Turns<Instant>,
    /// When the nodes' expired registration times were last removed.
    swept: Option<Instant>,
    assigned: HashMap<String, Instant>,
}

impl RegistrationLimiter {
    /// Returns how long a node should wait before registering, given a total rate of `per_second`.
    /// Repeated requests from a node return the same slot.
    pub(crate) fn turn(&self, node_id: &str, now: Instant, per_second: u32) -> Duration {
        let mut slots = self.0.lock();
        if let Some(turn) = slots.assigned.get(node_id).filter(|turn| now.since(**turn) <= SLOT_TTL)
        {
            return turn.since(now);
        }
        let spacing = Duration::from_secs(1) / per_second.max(1);
        let turn = slots.turns.take(now, spacing, MAX_DELAY).unwrap_or(now + MAX_DELAY);
        let sweep_due = slots.swept.is_none_or(|swept| now.since(swept) > SLOT_TTL);
        if slots.assigned.len() >= MAX_TRACKED && sweep_due {
            slots.swept = Some(now);
            slots.assigned.retain(|_, turn| now.since(*turn) <= SLOT_TTL);
        }
        if slots.assigned.len() < MAX_TRACKED {
            slots.assigned.insert(node_id.to_owned(), turn);
        }
        turn.since(now)
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{Clock, FakeClock};

    use super::*;

    #[test]
    fn registration_rate_limiter_spaces_out_nodes_and_keeps_their_queue_position_on_retry() {
        let now = Clock::fake(FakeClock::new(0)).now();
        let limiter = RegistrationLimiter::default();
        let wait = |node: usize, after_ms: u64| {
            let now = now + Duration::from_millis(after_ms);
            limiter.turn(&format!("n{node}"), now, 1_000).as_millis()
        };
        for node in 0..130_000 {
            assert_eq!(wait(node, 0), node as u128);
        }
        assert_eq!([wait(5_000, 2_000), wait(130_000, 2_000)], [3_000, 128_000]);
        // A rate-limited node that retries shortly after its assigned registration time does not
        // have to queue again.
        assert_eq!([wait(1_000, 3_000), wait(130_001, 3_000)], [0, 127_001]);
        // A node that missed its assigned registration time moves to the end of the queue.
        assert_eq!(wait(0, 70_000), 130_002 - 70_000);
    }

    #[test]
    fn node_registration_rate_limiter_bounds_its_delay_and_queue_size() {
        let now = Clock::fake(FakeClock::new(0)).now();
        let limiter = RegistrationLimiter::default();
        let longest = (0..300_000).map(|node: u32| limiter.turn(&node.to_string(), now, 100)).max();
        assert_eq!(longest, Some(MAX_DELAY));
        assert_eq!(limiter.0.lock().assigned.len(), MAX_TRACKED);
    }
}
