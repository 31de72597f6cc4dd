use std::{path::Path, sync::Arc};

use navarch_config::{Section, Zero, format_millis};
use navarch_fleet::RepairAction;
use navarch_provider::fake::CloudFault;

use super::{configuration, names::Names};
use crate::scenario::{
    TimedStep,
    rates::{MAX_NUMBER, Rates},
    step::{CapacityOutage, Choice, Count, Failure, Load, Queue, Step, Work},
};

const KEYS: [&str; 19] = [
    "at",
    "load",
    "work",
    "queue",
    "fail",
    "revive",
    "capacity_outage",
    "capacity_outage_ends",
    "drought",
    "drought_ends",
    "cloud_fault",
    "cloud_fault_ends",
    "cordon",
    "drain",
    "uncordon",
    "scale",
    "pause",
    "resume",
    "apply",
];
const FAILURES: [&str; 4] = ["silent", "vanish", "xid", "check"];

/// Upper limit for node and job counts in a step.
const MAX_COUNT: u32 = 1_000_000;
/// Default and maximum TTL of reported queue metrics.
const DEFAULT_TTL_MS: u64 = 300_000;
const MAX_TTL_MS: u64 = 3_600_000;
/// Default time for which the autoscaler leaves a manually set pool size unchanged: one hour.
const HOLD_MS: u64 = 3_600_000;

/// Parses the `timeline` list and sorts it by time.
pub(super) fn read(
    file: &Section<'_>,
    names: &Names,
    duration_ms: u64,
    folder: &Path,
) -> Vec<TimedStep> {
    let marks = file.sections("timeline", &KEYS);
    let read = |mark: &Section<'_>| {
        let at_ms = time(mark, "at", duration_ms);
        let step = step(mark, names, folder);
        Some(TimedStep { at_ms: at_ms?, step: step? })
    };
    let mut timeline: Vec<_> = marks.iter().filter_map(read).collect();
    timeline.sort_by_key(|mark| mark.at_ms);
    timeline
}

/// Parses a required time, which must be within the scenario's duration.
pub(super) fn time(section: &Section<'_>, key: &str, duration_ms: u64) -> Option<u64> {
    if !section.has(key) {
        section.missing(key, "30s");
    }
    let at_ms = section.duration_ms(key, Zero::Allowed)?;
    if at_ms > duration_ms {
        let end = format_millis(duration_ms);
        section.problem(
            key,
            format!("this time is after the end of the scenario, whose duration is {end}"),
        );
        return None;
    }
    Some(at_ms)
}

fn step(mark: &Section<'_>, names: &Names, folder: &Path) -> Option<Step> {
    let steps = KEYS[1..].iter().copied().filter(|key| mark.has(key));
    let steps: Vec<&str> = steps.collect();
    let &[key] = steps.as_slice() else {
        // Skip this error if the entry has an unknown key, which already has its own error.
        if mark.entries().all(|entry| KEYS.contains(&entry.key.as_str())) {
            let expected = KEYS[1..].join(", ");
            let message = format!(
                "a timeline entry needs exactly one step besides `at`, found {}; valid \
                     steps: {expected}",
                steps.len()
            );
            mark.problem("at", message);
        }
        return None;
    };
    match key {
        "load" => load(mark, names),
        "work" => work(mark, names, folder),
        "queue" => queue(mark, names),
        "fail" => fail(mark, names),
        "revive" => Some(Step::Revive(choice(mark, "revive", names)?)),
        "capacity_outage" | "drought" => Some(Step::CapacityOutage(outage(mark, key, names)?)),
        "capacity_outage_ends" | "drought_ends" => {
            Some(Step::CapacityOutageEnds(outage(mark, key, names)?))
        }
        "cloud_fault" => cloud_fault(mark, names),
        "cloud_fault_ends" => {
            let ends = mark.section("cloud_fault_ends", &["provider"])?;
            Some(Step::CloudFault { provider: names.provider(&ends, "provider")?, fault: None })
        }
        "cordon" => Some(Step::Cordon(choice(mark, "cordon", names)?)),
        "drain" => drain(mark, names),
        "uncordon" => uncordon(mark, names),
        "scale" => scale(mark, names),
        "pause" | "resume" => {
            let pool = names.pool(&mark.section(key, &["pool"])?, "pool")?;
            Some(Step::Pause { pool, resumes: key == "resume" })
        }
        _ => {
            let apply = mark.section("apply", &["config", "force"])?;
            if !apply.has("config") {
                apply.missing("config", "changed.yaml");
            }
            let force = apply.flag("force").unwrap_or(false);
            let config = configuration::read(&apply, "config", folder)?;
            Some(Step::Apply(Box::new(config), force))
        }
    }
}

fn load(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let load = mark.section("load", &["pool", "to", "over"])?;
    let pool = names.pool(&load, "pool");
    if !load.has("to") {
        load.missing("to", "90");
    }
    let to = load.number("to", 0.0..=100.0);
    let over_ms = load.duration_ms("over", Zero::Allowed).unwrap_or(0);
    Some(Step::Load(Load { pool: pool?, to: to?, over_ms }))
}

fn work(mark: &Section<'_>, names: &Names, folder: &Path) -> Option<Step> {
    let work = mark.section("work", &["pool", "trace", "rate", "per_node"])?;
    let pool = names.pool(&work, "pool");
    if !work.has("per_node") {
        work.missing("per_node", "25");
    }
    let per_node = work.number("per_node", 0.000_001..=MAX_NUMBER);
    let (rates, source) = if !work.has("rate") && !work.has("trace") {
        work.problem("rate", "the step needs its requests; add `rate: 40` or `trace: load.csv`");
        return None;
    } else if !work.has("rate") {
        let file = work.required_text("trace", "load.csv")?;
        (Rates::load(&folder.join(&file)).map_err(|why| work.problem("trace", why)).ok()?, file)
    } else if work.has("trace") {
        work.problem("rate", "`rate` cannot be combined with `trace`; keep one of them");
        return None;
    } else {
        let rate = work.number("rate", 0.0..=MAX_NUMBER)?;
        (Rates::constant(rate), format!("{rate} requests per second"))
    };
    Some(Step::Work(Work { pool: pool?, rates: Arc::new(rates), source, per_node: per_node? }))
}

fn queue(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let queue = mark.section("queue", &["pool", "depth", "pending", "ttl"])?;
    let pool = names.pool(&queue, "pool");
    let (depth, pending) =
        (queue.whole("depth", 0..=MAX_COUNT), queue.whole("pending", 0..=MAX_COUNT));
    if !queue.has("depth") && !queue.has("pending") {
        queue.missing("depth", "40");
    }
    let ttl_ms = queue.duration_ms("ttl", Zero::Refused).unwrap_or(DEFAULT_TTL_MS);
    if ttl_ms > MAX_TTL_MS {
        queue.problem(
            "ttl",
            "the maximum TTL is one hour; add another `queue` step to keep the queue metrics valid \
             for longer",
        );
        return None;
    }
    Some(Step::Queue(Queue { pool: pool?, depth, pending, ttl_ms }))
}

fn fail(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let keys = ["pool", "nodes", "percent", "how", "xid", "mended_by", "check"];
    let fail = mark.section("fail", &keys)?;
    let choice = read_choice(&fail, names);
    if !fail.has("how") {
        fail.missing("how", "silent");
    }
    let how = fail.choice("how", &FAILURES)?;
    for (key, of) in [("xid", "xid"), ("mended_by", "xid"), ("check", "check")] {
        if fail.has(key) && of != how {
            fail.problem(key, format!("this key has no effect with `how: {how}`; remove the key"));
        }
    }
    let failure = match how.as_str() {
        "silent" => Failure::Silent,
        "vanish" => Failure::Vanish,
        "xid" => {
            if !fail.has("xid") {
                fail.missing("xid", "79");
            }
            let fixed_by = fail.choice("mended_by", &RepairAction::ALL.map(RepairAction::name));
            let fixed_by = fixed_by.as_deref().and_then(RepairAction::named);
            Failure::Xid(fail.whole("xid", 0..=100_000)?, fixed_by)
        }
        _ => Failure::Check(fail.required_text("check", "gpu")?),
    };
    Some(Step::Fail(choice?, failure))
}

fn drain(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let drain = mark.section("drain", &["pool", "nodes", "percent", "deadline"])?;
    let choice = read_choice(&drain, names);
    let deadline_ms = drain.duration_ms("deadline", Zero::Allowed).unwrap_or(0);
    Some(Step::Drain(choice?, deadline_ms))
}

fn uncordon(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let uncordon = mark.section("uncordon", &["pool", "nodes", "percent", "clear_faults"])?;
    let (choice, clears) = (read_choice(&uncordon, names), uncordon.flag("clear_faults"));
    Some(if clears == Some(true) { Step::ClearFaults(choice?) } else { Step::Uncordon(choice?) })
}

fn scale(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let scale = mark.section("scale", &["pool", "nodes", "hold"])?;
    let pool = names.pool(&scale, "pool");
    if !scale.has("nodes") {
        scale.missing("nodes", "4");
    }
    let nodes = scale.whole("nodes", 0..=MAX_COUNT);
    let hold_ms = scale.duration_ms("hold", Zero::Allowed).unwrap_or(HOLD_MS);
    Some(Step::Scale { pool: pool?, nodes: nodes?, hold_ms })
}

fn outage(mark: &Section<'_>, key: &str, names: &Names) -> Option<CapacityOutage> {
    let outage = mark.section(key, &["provider", "instance_type"])?;
    let provider = names.provider(&outage, "provider");
    let instance_type = outage.text("instance_type");
    Some(CapacityOutage { provider: provider?, instance_type })
}

fn cloud_fault(mark: &Section<'_>, names: &Names) -> Option<Step> {
    let section = mark.section("cloud_fault", &["provider", "kind"])?;
    let provider = names.provider(&section, "provider");
    if !section.has("kind") {
        section.missing("kind", "never-boots");
    }
    let kind = section.choice("kind", <CloudFault as strum::VariantNames>::VARIANTS)?;
    Some(Step::CloudFault { provider: provider?, fault: Some(kind.parse().ok()?) })
}

fn choice(mark: &Section<'_>, key: &str, names: &Names) -> Option<Choice> {
    read_choice(&mark.section(key, &["pool", "nodes", "percent"])?, names)
}

/// Parses a node selection: `pool`, and optionally `nodes` or `percent`. The default is all nodes.
fn read_choice(section: &Section<'_>, names: &Names) -> Option<Choice> {
    let pool = names.pool(section, "pool");
    let nodes = section.whole("nodes", 1..=MAX_COUNT);
    let percent = section.number("percent", 0.1..=100.0);
    let count = match (section.has("nodes"), section.has("percent")) {
        (true, true) => {
            section
                .problem("percent", "`percent` cannot be combined with `nodes`; keep one of them");
            return None;
        }
        (true, false) => Count::Nodes(nodes?),
        (false, true) => Count::Percent(percent?),
        (false, false) => Count::All,
    };
    Some(Choice { pool: pool?, count })
}
