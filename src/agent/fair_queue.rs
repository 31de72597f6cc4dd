//! A queue in which a flood of one kind of item displaces only its own kind.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
};

use crate::category::{Category, Key, Severity};

/// Items in the order of their arrival, each with a [`Category`]. The caller enforces its limits
/// with [`Self::evict`], which takes logarithmic time.
#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    items: BTreeMap<u64, (Category, T)>,
    /// The items that are not pinned.
    evictable: Share,
    pinned: Vec<u64>,
    next: u64,
}

/// The items whose categories begin with the same keys, divided by their next key.
#[derive(Debug, Default)]
struct Share {
    members: BTreeSet<u64>,
    parts: HashMap<Key, Share>,
    order: BTreeSet<Rank>,
}

/// The greatest rank loses an item: the largest share, then the least severe, then the stalest.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    size: usize,
    severity: Reverse<Severity>,
    newest: Reverse<u64>,
    key: Key,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), evictable: Share::default(), pinned: Vec::new(), next: 0 }
    }
}

impl<T> FairQueue<T> {
    /// Appends an item, and returns the number by which it can be removed.
    pub(crate) fn push(&mut self, category: Category, item: T) -> u64 {
        let number = self.next;
        self.next += 1;
        self.evictable.set(category.keys(), number, true);
        self.items.insert(number, (category, item));
        number
    }

    /// Appends an item, and returns the one that was evicted to stay within `limit` items.
    pub(crate) fn push_within(&mut self, limit: usize, category: Category, item: T) -> Option<T> {
        self.push(category, item);
        if self.len() > limit { self.evict() } else { None }
    }

    pub(crate) fn remove(&mut self, number: u64) -> Option<T> {
        let (category, item) = self.items.remove(&number)?;
        self.evictable.set(category.keys(), number, false);
        Some(item)
    }

    /// Removes the oldest item of the most frequent category, which is chosen key by key.
    pub(crate) fn evict(&mut self) -> Option<T> {
        self.remove(self.evictable.first_to_evict()?)
    }

    /// Protects the oldest `count` items from eviction, instead of those that were pinned before.
    pub(crate) fn pin(&mut self, count: usize) {
        for number in self.pinned.drain(..) {
            if let Some((category, _)) = self.items.get(&number) {
                self.evictable.set(category.keys(), number, true);
            }
        }
        for (number, (category, _)) in self.items.iter().take(count) {
            self.evictable.set(category.keys(), *number, false);
            self.pinned.push(*number);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    /// Iterates over the items, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.values().map(|(_, item)| item)
    }

    /// Returns the items, oldest first.
    pub(crate) fn into_vec(self) -> Vec<T> {
        self.items.into_values().map(|(_, item)| item).collect()
    }
}

impl Share {
    fn set(&mut self, keys: &[Key], number: u64, is_member: bool) {
        if is_member {
            self.members.insert(number);
        } else {
            self.members.remove(&number);
        }
        let Some((key, rest)) = keys.split_first() else { return };
        let part = self.parts.entry(*key).or_default();
        if let Some(rank) = part.rank(*key) {
            self.order.remove(&rank);
        }
        part.set(rest, number, is_member);
        if let Some(rank) = part.rank(*key) {
            self.order.insert(rank);
        } else {
            self.parts.remove(key);
        }
    }

    /// Returns `None` if the share is empty.
    fn rank(&self, key: Key) -> Option<Rank> {
        let newest = Reverse(*self.members.last()?);
        Some(Rank { size: self.members.len(), severity: Reverse(key.severity), newest, key })
    }

    fn first_to_evict(&self) -> Option<u64> {
        match self.order.last() {
            Some(rank) => self.parts.get(&rank.key)?.first_to_evict(),
            None => self.members.first().copied(),
        }
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::{HealthEvent, HealthEventType};

    use super::*;
    use crate::category::xid;

    fn measured(kind: HealthEventType, name: &str, value: usize) -> HealthEvent {
        let metrics = [(name.to_owned(), value.to_string())].into();
        HealthEvent { event_type: kind.into(), metrics, ..HealthEvent::default() }
    }

    /// Returns a word without digits, which differs for each number.
    fn word(number: usize) -> String {
        number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'g')).collect()
    }

    #[test]
    fn no_flood_evicts_the_only_event_of_another_kind() {
        let action = |to| format!("GPU recovery action changed from 0x0 (None) to {to}");
        let rare = [
            xid(79, 0, "GPU has fallen off the bus."),
            xid(13, 0, "pid=1, name=a, Graphics Exception"),
            xid(154, 0, &action("0x2 (Node Reboot Required)")),
            xid(149, 0, "NETIR_LINK_EVT Fatal XC0"),
            measured(HealthEventType::EccDbe, "ecc_dbe_count", 1),
            measured(HealthEventType::Thermal, "temperature", 96),
        ];
        let floods: [&dyn Fn(usize) -> HealthEvent; 8] = [
            &|n| xid(31, 0, &format!("pid={n}, name=a, MMU Fault")),
            &|n| xid([31, 43, 45, 63][n % 4], n % 8, &word(n)),
            &|n| xid(13, 1, &word(n)),
            &|n| xid(13, 0, &format!("pid={n}, name={}, Warp Exception at 0x{n:x}", word(n))),
            &|_| xid(154, 0, &action("0x0 (None)")),
            &|n| xid(149, 0, &format!("{} Nonfatal XC0", word(n))),
            &|n| xid(1_000 + n, 0, ""),
            &|n| measured(HealthEventType::EccSbe, "ecc_sbe_count", n),
        ];
        for (number, flood) in floods.into_iter().enumerate() {
            let mut queue = FairQueue::default();
            for event in (0..100).map(flood).chain(rare.clone()).chain((100..1_000).map(flood)) {
                queue.push_within(64, Category::of_event(&event), event);
            }
            assert_eq!((queue.len(), queue.evictable.members.len()), (64, 64));
            let kept = queue.into_vec();
            assert!(rare.iter().all(|event| kept.contains(event)), "flood {number}");
        }
    }

    #[test]
    fn flood_keeps_the_repeats_of_a_rarer_xid_and_its_own_newest_events() {
        let mut queue = FairQueue::default();
        for (number, code) in [63; 5].into_iter().chain([31; 100]).enumerate() {
            queue.push_within(12, Category::of_event(&xid(code, 0, "")), number);
        }
        assert_eq!(queue.into_vec(), Vec::from_iter((0..5).chain(98..105)));
    }

    #[test]
    fn pinned_items_are_evicted_only_after_they_are_released() {
        let mut queue = FairQueue::default();
        for number in 0..3 {
            queue.push(Category::of_event(&xid(31, 0, "")), number);
        }
        queue.pin(2);
        assert_eq!([queue.evict(), queue.evict()], [Some(2), None]);
        queue.pin(1);
        assert_eq!([queue.evict(), queue.evict()], [Some(1), None]);
        assert_eq!(queue.remove(0), Some(0));
        assert!(queue.evictable.parts.is_empty() && queue.evictable.order.is_empty());
    }
}
