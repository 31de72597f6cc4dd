use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures::{
    StreamExt as _,
    future::{BoxFuture, FutureExt as _},
    stream::FuturesUnordered,
};
use navarch_host::{Clock, Instant};

/// The lanes in which a call is under way. Controllers that share them never call in the same lane at the
/// same time, so that what the one tells of a node cannot overtake what the other does.
pub(crate) struct BusyKeys<L>(Arc<Mutex<BTreeSet<L>>>);

impl<L> Default for BusyKeys<L> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<L> Clone for BusyKeys<L> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<L> BusyKeys<L> {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<L>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Calls under way to whoever is told something, one a lane. They outlive the pass that began them, so that
/// one which hangs holds up no other lane; they die with their controller's session.
pub(crate) struct KeyedCalls<L, T> {
    under_way: FuturesUnordered<BoxFuture<'static, (L, T)>>,
    busy_keys: BusyKeys<L>,
}

impl<L: Ord + Clone + Send + 'static, T: Send + 'static> KeyedCalls<L, T> {
    pub(crate) fn new(busy_keys: BusyKeys<L>) -> Self {
        Self { under_way: FuturesUnordered::new(), busy_keys }
    }

    /// Whether a call is under way in the lane.
    pub(crate) fn is_busy(&self, lane: &L) -> bool {
        self.busy_keys.lock().contains(lane)
    }

    /// How many calls of these are under way.
    pub(crate) fn count(&self) -> usize {
        self.under_way.len()
    }

    /// Begins a call in a lane; false: there is one under way.
    pub(crate) fn begin<F>(&mut self, lane: L, call: F) -> bool
    where
        F: Future<Output = T> + Send + 'static,
    {
        let free = self.busy_keys.lock().insert(lane.clone());
        if free {
            self.under_way.push(call.map(|answer| (lane, answer)).boxed());
        }
        free
    }

    /// The next answer; none if nothing is under way, or nothing was answered by `until`.
    pub(crate) async fn next(&mut self, clock: &Clock, until: Instant) -> Option<(L, T)> {
        let answered = clock.timeout_at(until, self.under_way.next()).await;
        let (lane, answer) = answered.ok().flatten()?;
        self.busy_keys.lock().remove(&lane);
        Some((lane, answer))
    }
}
