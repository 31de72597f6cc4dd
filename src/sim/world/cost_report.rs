use std::collections::BTreeMap;

use navarch_host::{Mutex, MutexGuard};
use navarch_provider::{Machine, labels};

use crate::losses::hours;

/// Records the lifetime and price of every machine in all simulated clouds.
#[derive(Debug, Default)]
pub(crate) struct CostReport(Mutex<Records>);

#[derive(Debug, Default)]
struct Records {
    /// Launches by provider and machine ID. An ID can be reused after its machine is terminated.
    launches: BTreeMap<(String, String), Vec<Launch>>,
    live: BTreeMap<String, u32>,
    peaks: BTreeMap<String, u32>,
}

#[derive(Debug)]
struct Launch {
    pool: String,
    request_id: String,
    price_per_hour: f64,
    from_ms: u64,
    until_ms: Option<u64>,
}

/// Totals across all simulated clouds.
pub(crate) struct Total {
    pub(crate) launched: u32,
    /// Total cost, in dollars.
    pub(crate) spending: f64,
    /// Number of live machines by provider and pool.
    pub(crate) machines: BTreeMap<(String, String), u32>,
    /// Peak number of machines in each pool.
    pub(crate) peaks: BTreeMap<String, u32>,
    /// Launch requests that produced more than one machine.
    pub(crate) duplicate_launches: Vec<String>,
}

impl CostReport {
    /// Records a launched machine. Repeated calls for the same machine and launch request are
    /// ignored.
    pub(crate) fn record_launch(&self, provider: &str, machine: &Machine, now_ms: u64) {
        let label = |key| machine.labels.get(key).cloned().unwrap_or_default();
        let launch = Launch {
            pool: label(labels::POOL),
            request_id: label(labels::INSTANCE),
            price_per_hour: machine.price_per_hour,
            from_ms: now_ms,
            until_ms: None,
        };
        let mut records = self.lock();
        let launches =
            records.launches.entry((provider.to_owned(), machine.id.clone())).or_default();
        if launches.iter().any(|before| before.request_id == launch.request_id) {
            return;
        }
        let pool = launch.pool.clone();
        launches.push(launch);
        let live = records.live.entry(pool.clone()).or_default();
        *live += 1;
        let live = *live;
        let peak = records.peaks.entry(pool).or_default();
        *peak = live.max(*peak);
    }

    /// Records a machine's termination, which stops its billing.
    pub(crate) fn ended(&self, provider: &str, id: &str, now_ms: u64) {
        let mut records = self.lock();
        let launches = records.launches.get_mut(&(provider.to_owned(), id.to_owned()));
        let Some(launch) = launches.and_then(|launches| launches.last_mut()) else { return };
        if launch.until_ms.is_none() {
            launch.until_ms = Some(now_ms);
            let pool = launch.pool.clone();
            if let Some(live) = records.live.get_mut(&pool) {
                *live = live.saturating_sub(1);
            }
        }
    }

    /// Returns how many machines of a pool are being billed.
    pub(crate) fn billed(&self, pool: &str) -> u32 {
        self.lock().live.get(pool).copied().unwrap_or(0)
    }

    /// Returns the totals as of `now_ms`.
    pub(crate) fn total(&self, now_ms: u64) -> Total {
        let records = self.lock();
        let mut requests: BTreeMap<&str, u32> = BTreeMap::new();
        let mut machines: BTreeMap<(String, String), u32> = BTreeMap::new();
        let mut spending = 0.0;
        let launches = records.launches.iter().flat_map(|((provider, _), launches)| {
            launches.iter().map(move |launch| (provider, launch))
        });
        let mut launched = 0_u32;
        for (provider, launch) in launches {
            launched += 1;
            *requests.entry(&launch.request_id).or_default() += 1;
            let had_ms =
                launch.until_ms.unwrap_or(now_ms).min(now_ms).saturating_sub(launch.from_ms);
            spending += launch.price_per_hour * hours(had_ms);
            if launch.until_ms.is_none() {
                *machines.entry((provider.clone(), launch.pool.clone())).or_default() += 1;
            }
        }
        let twice = requests.iter().filter(|(_, count)| **count > 1);
        Total {
            launched,
            spending,
            machines,
            peaks: records.peaks.clone(),
            duplicate_launches: twice.map(|(request_id, _)| (*request_id).to_owned()).collect(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(id: &str, request_id: &str) -> Machine {
        let labels = serde_json::json!({ labels::POOL: "p", labels::INSTANCE: request_id });
        let json = serde_json::json!({
            "id": id, "state": "running", "labels": labels, "price_per_hour": 2.0
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn cost_report_bills_machine_lifetimes_and_detects_duplicate_launches() {
        let bills = CostReport::default();
        bills.record_launch("a", &machine("m-1", "i-1"), 0);
        bills.record_launch("a", &machine("m-1", "i-1"), 5);
        bills.ended("a", "m-1", 3_600_000);
        bills.ended("a", "m-1", 7_200_000);
        bills.record_launch("b", &machine("m-1", "i-2"), 3_600_000);
        let total = bills.total(7_200_000);
        assert_eq!((total.launched, total.spending, total.peaks["p"]), (2, 4.0, 1));
        assert_eq!(total.machines, BTreeMap::from([(("b".to_owned(), "p".to_owned()), 1)]));
        assert!(total.duplicate_launches.is_empty());
        bills.record_launch("b", &machine("m-2", "i-2"), 7_200_000);
        assert_eq!(bills.total(7_200_000).duplicate_launches, ["i-2"]);
    }
}
