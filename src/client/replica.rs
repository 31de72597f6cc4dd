use std::{
    sync::Arc,
    sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering},
    time::Duration,
};

use navarch_host::Instant;

use super::{
    address::Address,
    connection::Connection,
    error::TryError,
    slot::{Dialler, Slot},
};

/// How often the time in which a replica that failed is tried last doubles, once with each failure in a row.
const MAX_DOUBLINGS: u32 = 3;

/// A replica as a client sees it: its address, its connections, and how it behaved lately.
pub(super) struct Replica {
    pub(super) address: Address,
    slots: Box<[Slot]>,
    turn: AtomicUsize,
    health: Health,
}

impl Replica {
    /// After a failure it is tried last for as long as `suspicion`, and up to eight times as long after several in a row.
    pub(super) fn new(
        address: Address,
        connections: usize,
        (origin, suspicion): (Instant, Duration),
    ) -> Self {
        Self {
            address,
            slots: (0..connections.max(1)).map(|_| Slot::default()).collect(),
            turn: AtomicUsize::new(0),
            health: Health {
                origin,
                suspicion,
                suspect_until_ms: AtomicU64::new(0),
                failures: AtomicU32::new(0),
            },
        }
    }

    /// An open connection, opened now if there is none.
    pub(super) async fn connection(&self, dialler: &Arc<Dialler>) -> Result<Connection, TryError> {
        let turn = match self.slots.len() {
            1 => 0,
            count => self.turn.fetch_add(1, Ordering::Relaxed) % count,
        };
        self.slots[turn].connection(&self.address, dialler).await
    }

    /// Whether it failed so lately that others should be tried first.
    pub(super) fn is_suspect(&self, now: Instant) -> bool {
        self.health.is_suspect(now)
    }

    /// Notes that it answered.
    pub(super) fn succeeded(&self) {
        self.health.succeeded();
    }

    /// Notes that it could not be used.
    pub(super) fn failed(&self, now: Instant) {
        self.health.failed(now);
    }
}

/// How a replica behaved lately.
struct Health {
    origin: Instant,
    suspicion: Duration,
    suspect_until_ms: AtomicU64,
    failures: AtomicU32,
}

impl Health {
    fn is_suspect(&self, now: Instant) -> bool {
        let until = self.suspect_until_ms.load(Ordering::Relaxed);
        until != 0 && self.ms(now) < until
    }

    fn succeeded(&self) {
        // Nearly always there is nothing to forget; a load is cheaper than a store on a shared line.
        if self.suspect_until_ms.load(Ordering::Relaxed) != 0 {
            self.suspect_until_ms.store(0, Ordering::Relaxed);
            self.failures.store(0, Ordering::Relaxed);
        }
    }

    fn failed(&self, now: Instant) {
        // Many calls in flight fail together with their connection: that is one failure.
        if self.is_suspect(now) {
            return;
        }
        let doublings = self.failures.fetch_add(1, Ordering::Relaxed).min(MAX_DOUBLINGS);
        let until = self.ms(now + self.suspicion * (1 << doublings));
        self.suspect_until_ms.store(until, Ordering::Relaxed);
    }

    fn ms(&self, moment: Instant) -> u64 {
        u64::try_from(moment.since(self.origin).as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::{Clock, FakeClock};

    use super::*;

    /// Without it a dead replica would be asked first again at once, or never again.
    #[tokio::test]
    async fn suspicion_doubles_three_times_and_ends_with_an_answer() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let begun = (clock.now(), Duration::from_secs(1));
        let replica = Replica::new(Address::parse("a:1", false).unwrap(), 1, begun);
        assert!(!replica.is_suspect(clock.now()));
        for seconds in [1, 2, 4, 8, 8] {
            replica.failed(clock.now());
            replica.failed(clock.now());
            fake.advance(Duration::from_secs(seconds) - Duration::from_millis(1)).await;
            assert!(replica.is_suspect(clock.now()), "within {seconds} s");
            fake.advance(Duration::from_millis(1)).await;
            assert!(!replica.is_suspect(clock.now()), "after {seconds} s");
        }
        replica.failed(clock.now());
        replica.succeeded();
        assert!(!replica.is_suspect(clock.now()));
    }
}
