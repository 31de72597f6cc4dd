//! Orphaned machines that are not terminated automatically because there are too many. The orphans
//! controller records them, and an operator approves their termination through the API.

use std::collections::BTreeMap;

use navarch_host::{Mutex, MutexGuard};
use navarch_proto::api::OrphanInfo;

/// The orphaned machines of each provider that this leader has listed: those that await an
/// operator's approval (held), and those approved for termination (released).
#[derive(Debug, Default)]
pub struct HeldOrphans(Mutex<BTreeMap<String, Listing>>);

#[derive(Debug, Default)]
struct Listing {
    held: Vec<OrphanInfo>,
    /// Who approved each machine's termination and why, by machine ID.
    released: BTreeMap<String, String>,
    has_new_release: bool,
}

impl HeldOrphans {
    /// Replaces a provider's list of orphaned machines. Machines that are still listed keep their
    /// approval for termination.
    pub fn listed(&self, provider: &str, orphans: Vec<OrphanInfo>) {
        let mut all = self.lock();
        let listing = all.entry(provider.to_owned()).or_default();
        let mut before = std::mem::take(&mut listing.released);
        listing.held.clear();
        for orphan in orphans {
            match before.remove(&orphan.provider_ref) {
                Some(release) => drop(listing.released.insert(orphan.provider_ref, release)),
                None => listing.held.push(orphan),
            }
        }
    }

    /// Drops the entries of providers for which `is_known` returns false.
    pub fn retain(&self, is_known: impl Fn(&str) -> bool) {
        self.lock().retain(|provider, _| is_known(provider));
    }

    /// Returns how many of a provider's orphaned machines await approval for termination, or `None`
    /// if the provider's machines have not been listed yet.
    pub fn count(&self, provider: &str) -> Option<usize> {
        self.lock().get(provider).map(|listing| listing.held.len())
    }

    /// Returns the orphaned machines of all providers that await approval for termination.
    pub fn all(&self) -> Vec<OrphanInfo> {
        self.lock().values().flat_map(|listing| listing.held.clone()).collect()
    }

    /// Approves the termination of all orphaned machines that await approval, and returns them.
    /// Orphans that are found later need a new approval.
    pub fn release(&self, description: &str) -> Vec<OrphanInfo> {
        let mut released = Vec::new();
        for listing in self.lock().values_mut() {
            listing.has_new_release |= !listing.held.is_empty();
            for orphan in listing.held.drain(..) {
                listing.released.insert(orphan.provider_ref.clone(), description.to_owned());
                released.push(orphan);
            }
        }
        released
    }

    /// Returns who approved the machine's termination and why, or `None` if it is not approved.
    pub fn release_of(&self, provider: &str, machine_id: &str) -> Option<String> {
        self.lock().get(provider)?.released.get(machine_id).cloned()
    }

    /// Returns whether an operator has approved the termination of any of the provider's orphans
    /// since the last call.
    pub fn take_new_release(&self, provider: &str) -> bool {
        self.lock().get_mut(provider).is_some_and(|one| std::mem::take(&mut one.has_new_release))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Listing>> {
        self.0.lock()
    }
}
