//! Shares each pool's requests among its machines, and accounts for what was paid and served.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde::Serialize;

use crate::scenario::step::Work;

/// The pools that have been given work.
#[derive(Debug, Default)]
pub(crate) struct SharedWork {
    /// The present work of each pool, with the time of its step.
    current: BTreeMap<String, (Work, u64)>,
    totals: BTreeMap<String, WorkTotals>,
}

/// What a pool paid and served while it had work.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct WorkTotals {
    /// The hours of all its machines, from launch to termination.
    pub paid_machine_hours: f64,
    /// The hours that fully loaded machines would need for all requests.
    pub work_machine_hours: f64,
    /// The share of that work for which no machine was free, in percent.
    pub unserved_percent: f64,
    /// The same in machine-hours.
    pub unserved_machine_hours: f64,
}

/// The numbers of a pool's machines.
#[derive(Clone, Copy)]
pub(crate) struct Machines {
    pub(crate) paid: u32,
    pub(crate) serving: u32,
}

impl SharedWork {
    pub(crate) fn begin(&mut self, work: &Work, now_ms: u64) {
        self.current.insert(work.pool.clone(), (work.clone(), now_ms));
        self.totals.entry(work.pool.clone()).or_default();
    }

    pub(crate) fn end(&mut self, pool: &str) {
        self.current.remove(pool);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.current.is_empty()
    }

    /// Serves the requests of the `tick_ms` before `now_ms`. Returns the utilization of each pool's
    /// serving machines, in percent.
    pub(crate) fn serve(
        &mut self,
        now_ms: u64,
        tick_ms: u64,
        machines: impl Fn(&str) -> Machines,
    ) -> BTreeMap<String, f64> {
        let hours = crate::losses::hours(tick_ms);
        let serve = |(pool, (work, begun_ms)): (&String, &(Work, u64))| {
            let seconds = Duration::from_millis(now_ms - begun_ms).as_secs_f64();
            let needed = work.rates.at(seconds) / work.per_node;
            let Machines { paid, serving } = machines(pool);
            let totals = self.totals.entry(pool.clone()).or_default();
            totals.paid_machine_hours += f64::from(paid) * hours;
            totals.work_machine_hours += needed * hours;
            totals.unserved_machine_hours += (needed - f64::from(serving)).max(0.0) * hours;
            if totals.work_machine_hours > 0.0 {
                totals.unserved_percent =
                    100.0 * totals.unserved_machine_hours / totals.work_machine_hours;
            }
            (pool.clone(), (100.0 * needed / f64::from(serving.max(1))).min(100.0))
        };
        self.current.iter().map(serve).collect()
    }

    pub(crate) fn totals(&self) -> BTreeMap<String, WorkTotals> {
        self.totals.clone()
    }
}

impl fmt::Display for WorkTotals {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { paid_machine_hours: paid, work_machine_hours: work, unserved_percent, .. } =
            self;
        write!(
            formatter,
            "{paid:.1} machine-hours paid for {work:.1} of work; {unserved_percent:.3} % of the work unserved"
        )
    }
}
