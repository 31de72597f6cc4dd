//! The totals behind the reliability report.
//!
//! The ledger stores changes of rates: "from this time on, one more node with 8 GPUs is down". Any
//! period's total is their integral, so time passes without log entries, and a change can be
//! backdated. Old changes are merged by day, which keeps the total of every whole day exact.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::model::IncidentClass;
use crate::time::{DAY_MS, LogTime};

/// Changes keep their exact times for 35 days, if there are at most this many.
const EXACT_MS: u64 = 35 * DAY_MS;
const MAX_EXACT: usize = 50_000;
/// Daily sums are kept for five years, if there are at most this many.
const DAILY_MS: u64 = 1_827 * DAY_MS;
const MAX_DAILY: usize = 500_000;
/// How many old entries each booking merges, so that compaction is incremental.
const MERGED_PER_BOOKING: usize = 4;
/// The number of accounts that are interned.
const MAX_SHARED: usize = 16_384;

/// The units of a price in one US dollar.
pub const PRICE_UNITS: f64 = 10_000.0;

/// Nodes, GPUs, GPUs that wait for jobs, GPUs without a price, and the hourly price.
pub(super) type Amounts = [i64; 5];

/// What node time is booked to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account {
    /// The nodes' pool, which may be empty.
    pub pool: Arc<str>,
    /// The nodes' provider, which may be empty.
    pub provider: Arc<str>,
    /// The nodes' instance type, which may be empty.
    pub instance_type: Arc<str>,
    /// `None` for the account that counts all nodes, whatever their state.
    pub class: Option<IncidentClass>,
    /// The fault, such as `xid-79`.
    pub fault: Arc<str>,
}

/// A change of an account, or a sum of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// How the rates change.
    pub change: Amounts,
    /// Each change, multiplied by the milliseconds by which it came after the entry's time.
    pub delay: Amounts,
    /// The number of new faults.
    pub faults: i64,
    /// The number of new outages.
    pub outages: i64,
}

impl Entry {
    pub(super) fn rate(rate: Amounts, times: i64) -> Self {
        Self { change: rate.map(|amount| amount.saturating_mul(times)), ..Self::default() }
    }

    pub(super) fn nodes(count: i64) -> Self {
        Self::rate([1, 0, 0, 0, 0], count)
    }

    /// Returns the sum of two entries.
    pub fn plus(self, other: &Self) -> Self {
        let sum = |left: Amounts, right: Amounts| -> Amounts {
            std::array::from_fn(|index| left[index].saturating_add(right[index]))
        };
        Self {
            change: sum(self.change, other.change),
            delay: sum(self.delay, other.delay),
            faults: self.faults.saturating_add(other.faults),
            outages: self.outages.saturating_add(other.outages),
        }
    }
}

/// Entries by their time in Unix milliseconds.
type Entries = OrdMap<(u64, Arc<Account>), Arc<Entry>>;

/// The changes of all accounts.
#[derive(Clone, Default)]
pub struct Ledger {
    pub(super) exact: Entries,
    /// Sums by the start of their day. The entries at time 0 are the rates left by expired days.
    pub(super) daily: Entries,
    /// The start of the totals.
    pub since_ms: u64,
    /// Before this time, a period can only start or end at midnight.
    pub exact_since_ms: u64,
    accounts: OrdSet<Arc<Account>>,
}

impl Ledger {
    /// Returns the interned copy of an account.
    pub(super) fn share(&mut self, account: Account) -> Arc<Account> {
        let account = Arc::new(account);
        if let Some(shared) = self.accounts.get(&account) {
            return Arc::clone(shared);
        }
        if self.accounts.len() < MAX_SHARED {
            self.accounts.insert(Arc::clone(&account));
        }
        account
    }

    pub(super) fn book(&mut self, at_ms: u64, account: Account, entry: Entry) {
        let account = self.share(account);
        add(&mut self.exact, (at_ms, account), &entry);
        for _ in 0..MERGED_PER_BOOKING {
            self.merge_oldest(at_ms);
            self.expire_oldest(at_ms);
        }
    }

    fn merge_oldest(&mut self, now_ms: u64) {
        let is_full = self.exact.len() > MAX_EXACT;
        let oldest = self.exact.get_min();
        let due = oldest.filter(|((at_ms, _), _)| is_full || *at_ms + EXACT_MS < now_ms);
        let Some((key, entry)) = due.cloned() else { return };
        self.exact.remove(&key);
        let (at_ms, account) = key;
        let delay = Entry::rate(entry.change, (at_ms % DAY_MS).cast_signed()).change;
        add(&mut self.daily, (midnight(at_ms), account), &Entry { delay, ..*entry });
        self.exact_since_ms = self.exact_since_ms.max(at_ms + 1);
    }

    fn expire_oldest(&mut self, now_ms: u64) {
        let is_full = self.daily.len() > MAX_DAILY;
        if !is_full && now_ms <= self.since_ms + DAILY_MS {
            return;
        }
        let oldest = self.daily.get_next(&(1_u64, Arc::<Account>::default()));
        let due = oldest.filter(|((at_ms, _), _)| is_full || *at_ms + DAILY_MS < now_ms);
        let Some((key, change)) = due.map(|(key, entry)| (key.clone(), entry.change)) else {
            return;
        };
        self.daily.remove(&key);
        self.since_ms = self.since_ms.max(key.0 + DAY_MS);
        add(&mut self.daily, (0, key.1), &Entry::rate(change, 1));
    }

    /// Returns the daily sums and the exact changes, each with its time in Unix milliseconds.
    pub fn entries(&self) -> impl Iterator<Item = (u64, &Account, &Entry)> {
        let all = self.daily.iter().chain(self.exact.iter());
        all.map(|((at_ms, account), entry)| (*at_ms, &**account, &**entry))
    }

    /// Returns the last time up to `at_ms` at which a period can start or end.
    pub fn floor(&self, at_ms: u64) -> u64 {
        if at_ms < self.exact_since_ms { midnight(at_ms) } else { at_ms }
    }

    /// Returns the first time from `at_ms` on at which a period can start or end.
    pub fn ceiling(&self, at_ms: u64) -> u64 {
        at_ms.next_multiple_of(DAY_MS).min(self.exact_since_ms).max(at_ms)
    }
}

fn midnight(at_ms: u64) -> u64 {
    LogTime::of_day(LogTime::from_ms(at_ms).day()).as_ms()
}

fn add(entries: &mut Entries, key: (u64, Arc<Account>), entry: &Entry) {
    let sum = entries.get(&key).map_or(*entry, |known| known.plus(entry));
    if sum == Entry::default() {
        entries.remove(&key);
    } else {
        entries.insert(key, Arc::new(sum));
    }
}
