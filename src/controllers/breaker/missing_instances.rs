use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_host::{Mutex, MutexGuard};

/// The IDs of instances that were absent from each provider's last complete listing. The orphans
/// controller writes them, and the breaker counts them as missing heartbeats. Discarded when the
/// leader session closes.
#[derive(Clone, Default)]
pub(crate) struct MissingInstances(Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>);

impl MissingInstances {
    /// Replaces the set of instances missing from `provider`'s listing.
    pub(crate) fn listed(&self, provider: &str, missing: impl Iterator<Item = String>) {
        let missing: BTreeSet<_> = missing.collect();
        let mut all = self.lock();
        if missing.is_empty() {
            all.remove(provider);
        } else {
            all.insert(provider.to_owned(), missing);
        }
    }

    /// Drops the entries of providers for which `is_known` returns false.
    pub(crate) fn retain(&self, is_known: impl Fn(&str) -> bool) {
        self.lock().retain(|provider, _| is_known(provider));
    }

    /// Returns the IDs of the missing instances of all providers.
    pub(crate) fn all(&self) -> BTreeSet<String> {
        self.lock().values().flatten().cloned().collect()
    }

    /// Returns the total number of missing instances.
    pub(crate) fn count(&self) -> usize {
        self.lock().values().map(BTreeSet::len).sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<String>>> {
        self.0.lock()
    }
}
