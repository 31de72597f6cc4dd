use std::{path::Path, sync::Arc};

use navarch_config::{DocumentValue, Section, Zero};
use navarch_fleet::RepairAction;
use navarch_proto::fleet::{FleetSpec, PoolSpec};

use crate::scenario::{
    trace::Trace,
    training_plan::{FailureKind, JobPlan, RepairTime, Symptom, TrainingPlan},
};

const HOUR_MS: u64 = 3_600_000;
const MAX_MACHINES: u32 = 100_000;
/// Maximum failure rate per 1,000 node-days. At this rate, every machine fails once a day.
const MAX_RATE: f64 = 1_000.0;
/// The keys of `failures` that describe random failures.
const RANDOM_KEYS: [&str; 3] = ["per_1000_node_days", "kinds", "invisible_percent"];
const JOB_KEYS: [&str; 6] =
    ["pool", "count", "machines", "checkpoint_interval", "restart_time", "hang_timeout"];
/// The default timeout of NCCL operations in PyTorch, after which a job that hangs exits: 10 minutes.
/// Source: the documentation of `torch.distributed.init_process_group`.
const HANG_TIMEOUT_MS: u64 = 600_000;
const REPAIR_TIME: &str = "host_repair_time";

/// Parses `jobs`, `failures`, `reservation`, `spares` and `skip_idle_time`. `spares` overrides the
/// spare count of the jobs' pool in `fleet`.
pub(super) fn read(
    file: &Section<'_>,
    fleet: &mut FleetSpec,
    folder: &Path,
) -> Option<TrainingPlan> {
    let jobs = file.sections("jobs", &JOB_KEYS);
    let Some(first) = jobs.first() else {
        for key in ["failures", "reservation", "spares", "skip_idle_time"]
            .into_iter()
            .filter(|key| file.has(key))
        {
            file.problem(
                key,
                "this key needs `jobs`; write for example `jobs: [{pool: training, machines: 4}]`",
            );
        }
        return None;
    };
    first.required_text("pool", "training")?;
    let name = first
        .choice("pool", &fleet.pools.iter().map(|pool| pool.name.as_str()).collect::<Vec<_>>())?;
    let pool = fleet.pools.iter_mut().find(|pool| pool.name == name)?;
    pool.spares = file
        .whole("spares", 0..=pool.max_nodes.saturating_sub(pool.min_nodes))
        .unwrap_or(pool.spares);
    let keys = [&RANDOM_KEYS[..], &["trace", "by_hand", "time_to_find"]].concat();
    let failures = file.section("failures", &keys);
    let reservation = file.section("reservation", &["machines", REPAIR_TIME]);
    let random = failures.as_ref().filter(|failures| !failures.has("trace"));
    let recorded = failures.as_ref().filter(|failures| failures.has("trace"));
    let time =
        |section: &Option<Section<'_>>, key| section.as_ref()?.duration_ms(key, Zero::Refused);
    Some(TrainingPlan {
        jobs: read_jobs(&jobs, pool)?,
        rates: random.map(rates).unwrap_or_default(),
        kinds: random.map(kinds).unwrap_or_default(),
        invisible_percent: random
            .and_then(|section| section.number("invisible_percent", 0.0..=100.0))
            .unwrap_or(0.0),
        trace: recorded.and_then(|section| trace(section, reservation.as_ref(), pool, folder)),
        time_to_find_ms: time(&failures, "time_to_find").unwrap_or(HOUR_MS),
        by_hand_ms: time(&failures, "by_hand").unwrap_or(HOUR_MS),
        reservation: reservation
            .as_ref()
            .and_then(|section| section.whole("machines", pool.min_nodes..=MAX_MACHINES)),
        host_repair: reservation
            .as_ref()
            .and_then(repair_time)
            .unwrap_or(RepairTime { median_ms: 24 * HOUR_MS, mean_ms: 24 * HOUR_MS }),
        skips_idle_time: file.flag("skip_idle_time").unwrap_or(true),
        pool: name,
    })
}

fn trace(
    failures: &Section<'_>,
    reservation: Option<&Section<'_>>,
    pool: &PoolSpec,
    folder: &Path,
) -> Option<Arc<Trace>> {
    let unused = RANDOM_KEYS.map(|key| (failures, key)).into_iter();
    for (section, key) in unused.chain(reservation.map(|section| (section, REPAIR_TIME))) {
        if section.has(key) {
            section.problem(key, "this key has no effect with `failures.trace`; remove the key");
        }
    }
    let path = folder.join(failures.required_text("trace", "fault_trace.json")?);
    let trace = Trace::load(&path).map_err(|message| failures.problem("trace", message)).ok()?;
    if trace.machines > pool.min_nodes as usize {
        let message = format!(
            "the pool is too small to replay the faults of {} machines; raise `min_nodes` of \
             pool {}, which is {}",
            trace.machines, pool.name, pool.min_nodes
        );
        failures.problem("trace", message);
        return None;
    }
    Some(Arc::new(trace))
}

/// Parses the host repair time, which is a duration or a map with a median and a mean.
fn repair_time(reservation: &Section<'_>) -> Option<RepairTime> {
    if !matches!(reservation.entry(REPAIR_TIME)?.node.value, DocumentValue::Map(_)) {
        let ms = reservation.duration_ms(REPAIR_TIME, Zero::Refused)?;
        return Some(RepairTime { median_ms: ms, mean_ms: ms });
    }
    let section = reservation.section(REPAIR_TIME, &["median", "mean"])?;
    let [median_ms, mean_ms] = [("median", "33h"), ("mean", "189h")].map(|(key, example)| {
        if !section.has(key) {
            section.missing(key, example);
        }
        section.duration_ms(key, Zero::Refused)
    });
    let time = RepairTime { median_ms: median_ms?, mean_ms: mean_ms? };
    if time.mean_ms < time.median_ms {
        section.problem(
            "mean",
            "the mean is below the median repair time; raise `mean` or lower `median`",
        );
        return None;
    }
    Some(time)
}

fn read_jobs(sections: &[Section<'_>], pool: &PoolSpec) -> Option<Vec<JobPlan>> {
    let (mut jobs, mut needed) = (Vec::new(), 0);
    for section in sections {
        if section.text("pool").is_some_and(|other| other != pool.name) {
            section.problem(
                "pool",
                format!(
                    "all jobs must run in one pool; write `{}`, the pool of the first job",
                    pool.name
                ),
            );
        }
        if !section.has("machines") {
            section.missing("machines", "64");
        }
        let job = JobPlan {
            machines: section.whole("machines", 1..=MAX_MACHINES)?,
            checkpoint_interval_ms: section
                .duration_ms("checkpoint_interval", Zero::Refused)
                .unwrap_or(HOUR_MS),
            restart_ms: section.duration_ms("restart_time", Zero::Allowed).unwrap_or(300_000),
            hang_timeout_ms: section
                .duration_ms("hang_timeout", Zero::Allowed)
                .unwrap_or(HANG_TIMEOUT_MS),
        };
        let count = section.whole("count", 1..=MAX_MACHINES).unwrap_or(1);
        needed += u64::from(count) * u64::from(job.machines);
        if needed > u64::from(pool.min_nodes) {
            section.problem(
                "machines",
                format!(
                    "the jobs need {needed} machines; raise `min_nodes` of pool {}, which is {}",
                    pool.name, pool.min_nodes
                ),
            );
            return None;
        }
        jobs.extend((0..count).map(|_| job));
    }
    Some(jobs)
}

/// Parses the failure rates, which are a single number or a list.
fn rates(failures: &Section<'_>) -> Vec<f64> {
    const KEY: &str = "per_1000_node_days";
    match failures.entry(KEY).map(|entry| &entry.node.value) {
        Some(DocumentValue::List(items)) if !items.is_empty() => {}
        Some(_) => return Vec::from_iter(failures.number(KEY, 0.0..=MAX_RATE)),
        None => failures.missing(KEY, "6.5"),
    }
    let rate = |text: &String| {
        let rate = text.parse().ok().filter(|rate| (0.0..=MAX_RATE).contains(rate));
        if rate.is_none() {
            failures.problem(
                KEY,
                format!("`{text}` is not a number from 0 to {MAX_RATE}; write for example 6.5"),
            );
        }
        rate
    };
    failures.texts(KEY).unwrap_or_default().iter().filter_map(rate).collect()
}

fn kinds(failures: &Section<'_>) -> Vec<FailureKind> {
    let Some(kinds) =
        failures.free_section("kinds").filter(|kinds| kinds.entries().next().is_some())
    else {
        failures.missing("kinds", "{gpu: {how: xid, xid: 79}}");
        return Vec::new();
    };
    kinds
        .entries()
        .filter_map(|entry| {
            let Some(section) = kinds.section(&entry.key, &["weight", "how", "xid", "mended_by"])
            else {
                kinds.missing(&entry.key, "{how: silent}");
                return None;
            };
            kind(&section)
        })
        .collect()
}

fn kind(section: &Section<'_>) -> Option<FailureKind> {
    section.required_text("how", "silent")?;
    let symptom = match section.choice("how", &["xid", "silent", "job"])?.as_str() {
        "xid" => Symptom::Xid(section.whole("xid", 0..=100_000).unwrap_or(79)),
        "silent" => Symptom::Silent,
        _ => Symptom::JobCrash,
    };
    let repairs = [RepairAction::ResetGpu, RepairAction::Reboot, RepairAction::RepairHost];
    let fixed_by = section.choice("mended_by", &repairs.map(RepairAction::name));
    Some(FailureKind {
        weight: section.whole("weight", 1..=1_000_000).unwrap_or(1),
        symptom,
        fixed_by: fixed_by
            .as_deref()
            .and_then(RepairAction::named)
            .unwrap_or(RepairAction::ResetGpu),
    })
}
