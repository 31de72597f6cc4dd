//! The reliability report. Times and counts come from the ledger, and repairs from the records.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{
    Account, DAY_MS, FleetState, IncidentClass, IncidentTable, Ledger, LedgerEntry, LogTime,
    PRICE_UNITS, RepairOutcome, StoredIncident, limits::REPAIR_HOLDS_MS, named_enum,
};
use navarch_proto::{
    api::{
        ClassTotal, GetReliabilityRequest, GetReliabilityResponse, JobOutcome, ReliabilityInterval,
        ReliabilityRow, RepairTotal,
    },
    timestamp::{from_unix_ms, to_unix_ms},
};
use prost_types::Timestamp;

use super::{
    hardware::hardware_rows,
    statistics::{percentile, poisson_interval},
};

pub(super) const DEFAULT_PERIOD_MS: u64 = 30 * DAY_MS;
pub(super) const HOUR_MS: f64 = 3_600_000.0;
const MAX_INTERVALS: u64 = 60;
/// The lengths of intervals that are shorter than a day.
const STEPS_SECONDS: [u64; 8] = [5, 15, 60, 300, 900, 3_600, 10_800, 21_600];

named_enum! {
    /// What the rows of the reliability report stand for.
    ReliabilityGroup {
        /// A provider.
        Provider = "provider",
        /// A pool.
        Pool = "pool",
        /// An instance type.
        Type = "type",
        /// A fault, such as `xid-79`.
        Fault = "fault",
        /// A node.
        Node = "node",
        /// A GPU, wherever it was installed.
        Gpu = "gpu",
        /// An NVLink domain, or else a switch.
        Rack = "rack",
    }
}

impl ReliabilityGroup {
    /// Returns whether the report has `hardware` in place of `rows`.
    pub fn is_hardware(self) -> bool {
        matches!(self, Self::Node | Self::Gpu | Self::Rack)
    }

    fn row_of(self, account: &Account) -> Option<&str> {
        match self {
            Self::Provider => Some(&*account.provider),
            Self::Pool => Some(&*account.pool),
            Self::Type => Some(&*account.instance_type),
            Self::Fault => {
                (account.class > Some(IncidentClass::Unobserved)).then_some(&*account.fault)
            }
            Self::Node | Self::Gpu | Self::Rack => None,
        }
    }
}

/// A period in Unix milliseconds. It includes its start, but not its end.
#[derive(Clone, Copy)]
struct Period {
    since_ms: u64,
    until_ms: u64,
}

/// The total of some accounts in a period.
#[derive(Clone, Copy, Default)]
struct Sum {
    /// Each of the ledger's amounts, multiplied by milliseconds.
    amounts: [i128; 5],
    faults: i128,
    outages: i128,
}

impl Sum {
    /// Returns what an entry contributes to a period that ends after it.
    fn of(at_ms: u64, entry: &LedgerEntry, period: Period) -> Self {
        let length_ms = i128::from(period.until_ms - at_ms.max(period.since_ms));
        let inside = i128::from(at_ms >= period.since_ms);
        Self {
            amounts: std::array::from_fn(|index| {
                i128::from(entry.change[index]) * length_ms
                    - i128::from(entry.delay[index]) * inside
            }),
            faults: i128::from(entry.faults) * inside,
            outages: i128::from(entry.outages) * inside,
        }
    }

    fn add(&mut self, other: &Self) {
        for (amount, more) in self.amounts.iter_mut().zip(other.amounts) {
            *amount = amount.saturating_add(more);
        }
        self.faults += other.faults;
        self.outages += other.outages;
    }

    fn hours(&self) -> [f64; 5] {
        self.amounts.map(|amount| amount.max(0) as f64 / HOUR_MS)
    }
}

/// The sums behind one row.
#[derive(Clone, Default)]
struct Tally {
    /// The time of all nodes, and its parts: unobserved, failed, and out for other reasons.
    sums: [Sum; 4],
    repair_ms: Vec<u64>,
    open: u32,
    /// The nodes that are unobserved at the end of the period.
    silent: u32,
}

/// Returns the index in [`Tally::sums`] of an account.
fn column(account: &Account) -> usize {
    match account.class {
        None => 0,
        Some(IncidentClass::Unobserved) => 1,
        Some(class) if class.is_failure() => 2,
        Some(_) => 3,
    }
}

fn count(value: i128) -> u32 {
    u32::try_from(value.max(0)).unwrap_or(u32::MAX)
}

impl Tally {
    fn observed_hours(&self) -> f64 {
        (self.sums[0].hours()[0] - self.sums[1].hours()[0]).max(0.0)
    }

    fn availability_percent(&self) -> Option<f64> {
        let observed = self.observed_hours();
        (observed > 0.0).then(|| 100.0 * (1.0 - self.sums[2].hours()[0] / observed).max(0.0))
    }

    fn unobserved_percent(&self) -> f64 {
        let [all, unobserved] = [self.sums[0].hours()[0], self.sums[1].hours()[0]];
        if all > 0.0 { (100.0 * unobserved / all).min(100.0) } else { 0.0 }
    }

    fn is_empty(&self) -> bool {
        self.sums.iter().all(|sum| sum.amounts[0] == 0 && sum.outages == 0)
    }

    fn into_row(mut self, name: &str, target_percent: Option<f64>) -> ReliabilityRow {
        self.repair_ms.sort_unstable();
        let [_, unobserved, failed, other] = self.sums;
        let [down, gpus, waiting, unpriced, price] = failed.hours();
        let (observed, faults) = (self.observed_hours(), count(failed.faults));
        let rate = |faults: f64| (observed > 0.0).then(|| faults * 24_000.0 / observed);
        let (low, high) = poisson_interval(faults);
        let repair_hours: f64 = self.repair_ms.iter().map(|ms| *ms as f64 / HOUR_MS).sum();
        let repaired = self.repair_ms.len();
        ReliabilityRow {
            name: name.to_owned(),
            observed_node_days: observed / 24.0,
            unobserved_node_days: unobserved.hours()[0] / 24.0,
            unavailable_node_days: down / 24.0,
            availability_percent: self.availability_percent(),
            faults,
            outages: count(failed.outages),
            faults_per_thousand_node_days: rate(faults.into()),
            fault_rate_low: rate(low),
            fault_rate_high: rate(high),
            median_repair_hours: percentile(&self.repair_ms, 50).map(|ms| ms / HOUR_MS),
            p90_repair_hours: percentile(&self.repair_ms, 90).map(|ms| ms / HOUR_MS),
            mean_repair_hours: (repaired > 0).then(|| repair_hours / repaired as f64),
            open_incidents: self.open,
            lost_gpu_hours: gpus,
            job_wait_gpu_hours: waiting,
            unpriced_gpu_hours: unpriced,
            estimated_dollars: (down <= 0.0 || price > 0.0 || unpriced < gpus)
                .then_some(price / PRICE_UNITS),
            shortfall_node_hours: target_percent
                .filter(|_| observed > 0.0)
                .map(|target| (down - observed * (1.0 - target / 100.0)).max(0.0)),
            other_gpu_hours: other.hours()[1],
            unobserved_nodes: self.silent,
            pools: Vec::new(),
        }
    }
}

/// The entries and records that one report reads.
struct Report<'a> {
    entries: Vec<(u64, &'a Account, &'a LedgerEntry)>,
    records: Vec<&'a StoredIncident>,
    period: Period,
}

/// Computes the reliability report. Open incidents count up to `now`.
///
/// # Errors
///
/// Returns a message for the user if the request is invalid.
pub fn reliability(
    fleet: &FleetState,
    request: &GetReliabilityRequest,
    now: LogTime,
) -> Result<GetReliabilityResponse, String> {
    let name = if request.by.is_empty() { "provider" } else { request.by.as_str() };
    let by = ReliabilityGroup::named(name).ok_or_else(|| {
        format!("cannot group by {name:?}; use provider, pool, type, fault, node, gpu or rack")
    })?;
    let target = request.target_percent;
    if let Some(target) = target.filter(|target| !(0.0..=100.0).contains(target)) {
        return Err(format!("the target {target} is no percentage; use a number such as 99.9"));
    }
    let table = fleet.incidents();
    // The period includes the last log entry.
    let now_ms = now.max(fleet.log_time().plus_ms(1)).as_ms();
    let (period, notes) = period_of(table, request, now_ms)?;
    let is_selected = |account: &Account| {
        table.scope.has(&account.pool)
            && (request.pool.is_empty() || *account.pool == *request.pool)
    };
    let entries = table.ledger.entries().filter(|(at_ms, ..)| *at_ms < period.until_ms);
    let report = Report {
        entries: entries.filter(|(_, account, _)| is_selected(account)).collect(),
        records: table.all().filter(|one| is_selected(&one.account)).collect(),
        period,
    };
    let restarted = fleet.job_records().filter(|job| {
        job.outcome() == JobOutcome::RanAgain
            && (request.pool.is_empty() || job.pool == request.pool)
            && job
                .at
                .is_some_and(|at| (period.since_ms..period.until_ms).contains(&to_unix_ms(&at)))
    });
    let lost: Vec<_> = restarted.map(|job| job.lost_gpu_seconds as f64 / 3_600.0).collect();
    Ok(GetReliabilityResponse {
        restarted_jobs: u32::try_from(lost.len()).unwrap_or(u32::MAX),
        job_lost_gpu_hours: lost.iter().fold(0.0, |sum, hours| sum + hours),
        since: Some(from_unix_ms(period.since_ms)),
        until: Some(from_unix_ms(period.until_ms)),
        by: by.to_string(),
        hardware: match by.is_hardware() {
            true => {
                hardware_rows(fleet, (by, &request.pool), period.since_ms..period.until_ms, now)
            }
            false => Vec::new(),
        },
        repairs: report.repairs(now_ms),
        intervals: report.intervals(&table.ledger),
        notes,
        ..report.totals(by, target)
    })
}

/// Returns the period that the ledger can answer for, and why it differs from the requested one.
fn period_of(
    table: &IncidentTable,
    request: &GetReliabilityRequest,
    now_ms: u64,
) -> Result<(Period, Vec<String>), String> {
    let ms = |time: Option<Timestamp>| time.map(|at| LogTime::from_ms(to_unix_ms(&at)).as_ms());
    let date = |ms: u64| from_unix_ms(ms - ms % 1_000);
    let until_ms = ms(request.until).map_or(now_ms, |ms| ms.min(now_ms));
    let since_ms = ms(request.since).unwrap_or(until_ms.saturating_sub(DEFAULT_PERIOD_MS));
    if since_ms >= until_ms {
        let (since, until) = (date(since_ms), date(until_ms));
        return Err(format!(
            "the period from {since} to {until} is empty; choose an earlier start"
        ));
    }
    let (ledger, mut notes) = (&table.ledger, Vec::new());
    if since_ms < ledger.since_ms {
        notes.push(format!("the records begin at {}", date(ledger.since_ms)));
    }
    if until_ms <= ledger.since_ms {
        return Ok((Period { since_ms: until_ms, until_ms }, notes));
    }
    let first_ms = since_ms.max(ledger.since_ms);
    let period = Period { since_ms: ledger.floor(first_ms), until_ms: ledger.ceiling(until_ms) };
    if period.since_ms < since_ms || period.until_ms > until_ms {
        notes.push(format!(
            "the period was widened, because totals before {} are kept by UTC day",
            date(ledger.exact_since_ms)
        ));
    }
    if period.since_ms < table.dropped_until_ms {
        notes.push(format!(
            "incidents up to {} have been deleted; the totals include them, but repair times, outcomes and \
             the rows of nodes, GPUs and racks do not",
            date(table.dropped_until_ms)
        ));
    }
    Ok((period, notes))
}

impl<'a> Report<'a> {
    /// Adds the repair times, and the incidents that were open at the end of the period.
    fn count_records(&self, by: ReliabilityGroup, rows: &mut BTreeMap<Option<&'a str>, Tally>) {
        let Period { since_ms, until_ms } = self.period;
        for one in self.records.iter().filter(|one| one.classified_ms < until_ms) {
            let row = rows.entry(by.row_of(&one.account)).or_default();
            match one.ended_ms.filter(|end| *end < until_ms) {
                Some(end) if one.is_failure() && end >= since_ms => {
                    row.repair_ms.push(one.repair_ms)
                }
                None if one.is_failure() => row.open += 1,
                None if one.account.class == Some(IncidentClass::Unobserved) => row.silent += 1,
                Some(_) | None => {}
            }
        }
    }

    fn pools_without_name(&self, by: ReliabilityGroup) -> Vec<String> {
        let accounts = self.entries.iter().map(|(_, account, _)| *account);
        let unnamed = accounts.filter(|one| by.row_of(one) == Some("") && !one.pool.is_empty());
        let pools: BTreeSet<&str> = unnamed.map(|one| &*one.pool).collect();
        pools.into_iter().map(str::to_owned).collect()
    }

    fn totals(&self, by: ReliabilityGroup, target: Option<f64>) -> GetReliabilityResponse {
        let mut rows: BTreeMap<Option<&str>, Tally> = BTreeMap::new();
        let mut classes: BTreeMap<Option<IncidentClass>, Sum> = BTreeMap::new();
        for (at_ms, account, entry) in &self.entries {
            let sum = Sum::of(*at_ms, entry, self.period);
            rows.entry(by.row_of(account)).or_default().sums[column(account)].add(&sum);
            classes.entry(account.class).or_default().add(&sum);
        }
        self.count_records(by, &mut rows);
        let mut total = Tally::default();
        for row in rows.values() {
            total.sums.iter_mut().zip(&row.sums).for_each(|(sum, more)| sum.add(more));
            total.repair_ms.extend(&row.repair_ms);
            total.open += row.open;
            total.silent += row.silent;
        }
        let to_row = |(name, mut row): (Option<&str>, Tally)| {
            let name = name.filter(|_| !row.is_empty())?;
            if by == ReliabilityGroup::Fault {
                // Any node can have any fault.
                row.sums[..2].copy_from_slice(&total.sums[..2]);
            }
            let pools = if name.is_empty() { self.pools_without_name(by) } else { Vec::new() };
            Some(ReliabilityRow { pools, ..row.into_row(name, target) })
        };
        let mut rows: Vec<_> = rows.into_iter().filter_map(to_row).collect();
        rows.sort_by(|left, right| right.lost_gpu_hours.total_cmp(&left.lost_gpu_hours));
        let to_class = |(class, sum): (Option<IncidentClass>, Sum)| {
            let class = class.filter(|_| sum.amounts[0] > 0 || sum.outages > 0)?;
            Some(ClassTotal {
                class: class.to_string(),
                outages: count(sum.outages),
                node_hours: sum.hours()[0],
                gpu_hours: (class != IncidentClass::Unobserved).then(|| sum.hours()[1]),
            })
        };
        GetReliabilityResponse {
            rows,
            total: Some(total.into_row("total", target)),
            classes: classes.into_iter().rev().filter_map(to_class).collect(),
            ..GetReliabilityResponse::default()
        }
    }

    fn repairs(&self, now_ms: u64) -> Vec<RepairTotal> {
        // A recent repair can only have failed so far, so the percentage uses older ones.
        let mut totals: BTreeMap<&str, (RepairTotal, u32)> = BTreeMap::new();
        let period = self.period.since_ms..self.period.until_ms;
        for one in &self.records {
            for (action, at_ms, outcome) in one.repairs.iter().filter(|one| period.contains(&one.1))
            {
                let (total, old_failures) = totals.entry(&**action).or_default();
                match outcome.at(one.ended_ms, now_ms) {
                    RepairOutcome::Lasted => total.lasted += 1,
                    RepairOutcome::Pending => total.pending += 1,
                    RepairOutcome::Unknown => total.unknown += 1,
                    RepairOutcome::Failed => {
                        total.failed += 1;
                        *old_failures += u32::from(at_ms.saturating_add(REPAIR_HOLDS_MS) <= now_ms);
                    }
                }
            }
        }
        let finish = |(action, (total, old_failures)): (&str, (RepairTotal, u32))| {
            let (lasted, old) = (f64::from(total.lasted), f64::from(total.lasted + old_failures));
            let lasted_percent = (old > 0.0).then(|| 100.0 * lasted / old);
            RepairTotal { action: action.to_owned(), lasted_percent, ..total }
        };
        totals.into_iter().map(finish).collect()
    }

    fn intervals(&self, ledger: &Ledger) -> Vec<ReliabilityInterval> {
        let Period { since_ms, until_ms } = self.period;
        if since_ms == until_ms {
            return Vec::new();
        }
        let least_ms = (until_ms - since_ms).div_ceil(MAX_INTERVALS);
        let mut short = STEPS_SECONDS.into_iter().map(|seconds| seconds * 1_000);
        let short = short.find(|ms| *ms >= least_ms && since_ms >= ledger.exact_since_ms);
        let step_ms = short.unwrap_or(least_ms.next_multiple_of(DAY_MS));
        let part = |index: u64| Period {
            since_ms: (index * step_ms).max(since_ms),
            until_ms: ((index + 1) * step_ms).min(until_ms),
        };
        let parts: Vec<_> = (since_ms / step_ms..until_ms.div_ceil(step_ms)).map(part).collect();
        // Each part has its own sums, and the changes of rates that it passes on to later parts.
        let mut tallies = vec![(Tally::default(), [LedgerEntry::default(); 4]); parts.len()];
        for (at_ms, account, entry) in &self.entries {
            let (index, column) =
                (parts.partition_point(|one| one.until_ms <= *at_ms), column(account));
            let (tally, changes) = &mut tallies[index];
            tally.sums[column].add(&Sum::of(*at_ms, entry, parts[index]));
            changes[column] = changes[column].plus(entry);
        }
        let mut rates = [LedgerEntry::default(); 4];
        let finish = |(part, (mut tally, changes)): (Period, (Tally, [LedgerEntry; 4]))| {
            for ((sum, rate), change) in tally.sums.iter_mut().zip(&mut rates).zip(&changes) {
                sum.add(&Sum::of(0, rate, part));
                *rate = rate.plus(change);
            }
            ReliabilityInterval {
                since: Some(from_unix_ms(part.since_ms)),
                availability_percent: tally.availability_percent(),
                faults: count(tally.sums[2].faults),
                lost_gpu_hours: tally.sums[2].hours()[1],
                unobserved_percent: tally.unobserved_percent(),
            }
        };
        parts.into_iter().zip(tallies).map(finish).collect()
    }
}
