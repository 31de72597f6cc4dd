use std::{collections::BTreeSet, sync::Arc};

use futures::{
    StreamExt as _,
    future::{BoxFuture, FutureExt as _},
    stream::FuturesUnordered,
};
use navarch_host::{Clock, Instant, Mutex, MutexGuard};

/// The keys that have a call in flight. Controllers that share this set never call concurrently for
/// the same key, so their notifications about a node stay in order.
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
        self.0.lock()
    }
}

/// In-flight notification calls, at most one per key. A call outlives the controller run that
/// started it, so a hung call does not block other keys. Calls are canceled when the leader session
/// closes.
pub(crate) struct KeyedCalls<L, T> {
    under_way: FuturesUnordered<BoxFuture<'static, (L, T)>>,
    busy_keys: BusyKeys<L>,
}

impl<L: Ord + Clone + Send + 'static, T: Send + 'static> KeyedCalls<L, T> {
    pub(crate) fn new(busy_keys: BusyKeys<L>) -> Self {
        Self { under_way: FuturesUnordered::new(), busy_keys }
    }

    /// Returns whether a call is in flight for `key`.
    pub(crate) fn is_busy(&self, key: &L) -> bool {
        self.busy_keys.lock().contains(key)
    }

    pub(crate) fn count(&self) -> usize {
        self.under_way.len()
    }

    /// Starts a call for `key`. Returns false if one is already in flight.
    pub(crate) fn begin<F>(&mut self, key: L, call: F) -> bool
    where
        F: Future<Output = T> + Send + 'static,
    {
        let free = self.busy_keys.lock().insert(key.clone());
        if free {
            self.under_way.push(call.map(|answer| (key, answer)).boxed());
        }
        free
    }

    /// Waits for the next call to finish. Returns `None` if no call is in flight or none finishes
    /// by `until`.
    pub(crate) async fn next(&mut self, clock: &Clock, until: Instant) -> Option<(L, T)> {
        let answered = clock.timeout_at(until, self.under_way.next()).await;
        let (key, answer) = answered.ok().flatten()?;
        self.busy_keys.lock().remove(&key);
        Some((key, answer))
    }
}
