//! A pool's `autoscaling` block.

use std::collections::BTreeSet;

use navarch_proto::fleet::{
    Autoscaling, Composite, Demand, PoolSpec, Predictive, Queue, Reactive, Scheduled, Window,
    autoscaling::Strategy,
};

use crate::{
    key::{
        block::keys,
        declaration::{Key, KeyInfo},
        leaves::Leaves,
        types::{choice, flag, number, text, texts, whole},
    },
    pool::providers::MAX_NODES,
    rollout::windows::{
        LocalTime, check_ends, describe_times, ends_of, read_days, read_time, read_time_zone,
        time_of_day,
    },
    syntax::{section::Section, yaml::Yaml},
};

const TYPES: [&str; 6] = ["demand", "reactive", "queue", "scheduled", "predictive", "composite"];
/// Maximum nesting depth of autoscaling strategies.
const MAX_DEPTH: usize = 8;

/// The values of an `autoscaling` block. Only the strategy that `kind` names is stored.
#[derive(Default)]
pub(crate) struct Strategies {
    kind: String,
    reactive: Reactive,
    queue: Queue,
    scheduled: Scheduled,
    predictive: Predictive,
    composite: Composite,
    fallback: Option<Box<Autoscaling>>,
}

// `read_nested` reads the nested blocks, because they need the pool's limits.
keys! {
    /// A scaling strategy.
    pub(crate) static AUTOSCALING: Strategies = "autoscaling".reads(applies).writes(applies) {
        /// `reactive` uses utilization, `queue` counts of jobs, and `demand` the jobs that Slurm or
        /// Kubernetes lists.
        type: choice(TYPES).kind("reactive,queue,demand,scheduled,predictive,composite")
            .required("reactive") => kind;
        /// Reactive: the upper utilization, in percent.
        scale_up_at: number(0.0..=100.0).default(80.0).keeps_zero().used_by(&["reactive"])
            => reactive.scale_up_at;
        /// Reactive: the lower utilization, in percent.
        scale_down_at: number(0.0..=100.0).default(20.0).keeps_zero().used_by(&["reactive"])
            => reactive.scale_down_at;
        /// Queue: pending and running jobs per node.
        jobs_per_node: whole(0..=1_000_000).default(10).keeps_zero().used_by(&["queue"])
            => queue.jobs_per_node;
        /// Scheduled: the first window that matches applies.
        schedule: SCHEDULE_WINDOW.list().read(|_, _, _| ()).used_by(&["scheduled"])
            => scheduled.schedule;
        /// Scheduled: an IANA name. Default: `UTC`.
        time_zone: text().parsed(read_time_zone).used_by(&["scheduled"]) => scheduled.time_zone;
        /// Predictive: the number of samples. There is one per `autoscale_interval`, or per
        /// pushed value.
        lookback_window: whole(1..=1_000).default(10).keeps_zero().used_by(&["predictive"])
            => predictive.lookback_window;
        /// Predictive: the factor on the trend.
        growth_factor: number(0.0..=100.0).default(1.2).keeps_zero().used_by(&["predictive"])
            => predictive.growth_factor;
        /// Predictive: whether it also shrinks the pool.
        scale_down: flag().default(true).keeps_zero().used_by(&["predictive"])
            => predictive.scale_down;
        /// Scheduled and predictive: the underlying strategy.
        fallback: nested(|all: &Strategies| all.fallback.as_deref())
            .used_by(&["scheduled", "predictive"]);
        /// Composite: how the targets are combined.
        mode: choice(["max", "min", "avg"]).default("max".into()).used_by(&["composite"])
            => composite.mode;
        /// Another name for `strategies`.
        autoscalers: Key::new("list of autoscaling").diff(diff_members).used_by(&["composite"])
            => composite;
        /// Composite: its members.
        strategies: Key::new("list of autoscaling").write(write_members).used_by(&["composite"])
            => composite;
    }

    /// A weekly period with its own limits.
    pub(crate) static SCHEDULE_WINDOW: Window = "schedule-window".check(check_window)
        .summary(summarize)
    {
        /// The days on which it starts. Default: every day.
        days: texts().parsed(read_days).summarized() => days;
        /// When it starts: an hour, or a time such as `06:30`.
        start: time_of_day(23, "9").converted(|one: &Window| ends_of(one)[0], |one, time| {
            (one.start_hour, one.start_minute) = (time / 60, time % 60);
        });
        /// When it ends, up to 24.
        end: time_of_day(24, "18").converted(|one: &Window| ends_of(one)[1], |one, time| {
            (one.end_hour, one.end_minute) = (time / 60, time % 60);
        });
        /// The smallest target. Default: the pool's.
        min_nodes: whole(0..=MAX_NODES).keeps_zero().summarized() => min_nodes;
        /// The largest target. Default: the pool's.
        max_nodes: whole(0..=MAX_NODES).keeps_zero().summarized() => max_nodes;
    }
}

fn applies(all: &Strategies, key: &KeyInfo) -> bool {
    key.is_used_by(&all.kind)
}

/// Returns a pool's `autoscaling` key.
pub(crate) fn key() -> Key<PoolSpec> {
    nested(|pool: &PoolSpec| pool.autoscaling.as_ref()).read(|section, key, pool| {
        let block = AUTOSCALING.open(section, key);
        pool.autoscaling = block.and_then(|block| read_nested(&block, pool, 0));
    })
}

fn nested<T: 'static>(get: fn(&T) -> Option<&Autoscaling>) -> Key<T> {
    Key::new(AUTOSCALING.name)
        .write(move |parent| Some(AUTOSCALING.write(&stored(get(parent)?))))
        .diff(move |parent, path, leaves| {
            get(parent).iter().for_each(|one| AUTOSCALING.diff(&stored(one), path, leaves));
        })
}

fn stored(spec: &Autoscaling) -> Strategies {
    let of =
        |kind: &str, fallback| Strategies { kind: kind.into(), fallback, ..Default::default() };
    match spec.strategy.clone() {
        None => of("", None),
        Some(Strategy::Demand(_)) => of("demand", None),
        Some(Strategy::Reactive(reactive)) => Strategies { reactive, ..of("reactive", None) },
        Some(Strategy::Queue(queue)) => Strategies { queue, ..of("queue", None) },
        Some(Strategy::Composite(composite)) => Strategies { composite, ..of("composite", None) },
        Some(Strategy::Scheduled(one)) => {
            Strategies { scheduled: (*one).clone(), ..of("scheduled", one.fallback) }
        }
        Some(Strategy::Predictive(one)) => {
            Strategies { predictive: (*one).clone(), ..of("predictive", one.fallback) }
        }
    }
}

fn read_nested(section: &Section<'_>, pool: &PoolSpec, depth: usize) -> Option<Autoscaling> {
    if depth >= MAX_DEPTH {
        let message =
            format!("autoscaling strategies are nested more than {MAX_DEPTH} levels deep");
        section.report.problem(&section.path, section.at.clone(), message);
        return None;
    }
    let all = AUTOSCALING.read_over(section, Strategies::default());
    for entry in section.entries().filter(|entry| AUTOSCALING.ignores(&all.kind, &entry.key)) {
        section.warning(&entry.key, format!("not used by autoscaling of type `{}`", all.kind));
    }
    let inner = |block: Section<'_>| read_nested(&block, pool, depth + 1);
    let fallback = || AUTOSCALING.open(section, "fallback").and_then(inner).map(Box::new);
    let strategy = match all.kind.as_str() {
        "demand" => Strategy::Demand(Demand::default()),
        "reactive" => Strategy::Reactive(checked_reactive(section, all.reactive)),
        "queue" => Strategy::Queue(checked_queue(section, all.queue)),
        "scheduled" => {
            let (schedule, fallback) = (read_schedule(section, pool), fallback());
            Strategy::Scheduled(Box::new(Scheduled { schedule, fallback, ..all.scheduled }))
        }
        "predictive" => {
            Strategy::Predictive(Box::new(Predictive { fallback: fallback(), ..all.predictive }))
        }
        "composite" => {
            let autoscalers = members(section).into_iter().filter_map(inner).collect();
            Strategy::Composite(Composite { autoscalers, ..all.composite })
        }
        _ => return None,
    };
    Some(Autoscaling { strategy: Some(strategy) })
}

fn checked_reactive(section: &Section<'_>, reactive: Reactive) -> Reactive {
    let (up, down) = (reactive.scale_up_at, reactive.scale_down_at);
    if section.has("scale_up_at") && up > 0.0 && up <= 1.0 {
        let message = format!(
            "{up} is less than 1 %: utilization is in percent; did you mean {}?",
            up * 100.0
        );
        section.warning("scale_up_at", message);
    }
    let key = if section.has("scale_down_at") { "scale_down_at" } else { "scale_up_at" };
    if down > up {
        section.problem(key, format!("`scale_down_at` ({down}) is above `scale_up_at` ({up})"));
    } else if section.has(key) && down.total_cmp(&up).is_eq() {
        section.warning(
            key,
            "`scale_down_at` equals `scale_up_at`: small changes in load will resize the pool",
        );
    }
    reactive
}

fn checked_queue(section: &Section<'_>, queue: Queue) -> Queue {
    if queue.jobs_per_node == 0 {
        section.warning(
            "jobs_per_node",
            "a value of 0 disables queue-based scaling and keeps the pool at its current size",
        );
    }
    queue
}

fn read_schedule(section: &Section<'_>, pool: &PoolSpec) -> Vec<Window> {
    let windows = SCHEDULE_WINDOW.open_list(section, "schedule");
    if windows.is_empty() {
        section.missing(
            "schedule",
            "[{days: [monday], start: 9, end: 18, min_nodes: 1, max_nodes: 8}]",
        );
    }
    let limits =
        Window { min_nodes: pool.min_nodes, max_nodes: pool.max_nodes, ..Window::default() };
    let schedule: Vec<_> =
        windows.iter().map(|window| SCHEDULE_WINDOW.read_over(window, limits.clone())).collect();
    let (week, mut taken) = (LocalTime::week(schedule.iter().flat_map(ends_of)), BTreeSet::new());
    for (section, window) in windows.iter().zip(&schedule) {
        if window.max_nodes > pool.max_nodes {
            let most = pool.max_nodes;
            section.warning("max_nodes", format!("the pool's max_nodes of {most} still applies"));
        }
        let parts = week.iter().enumerate().filter(|(_, (start, _))| start.is_in_schedule(window));
        let shared: u32 = parts
            .filter(|(number, _)| !taken.insert(*number))
            .map(|(_, (_, minutes))| minutes)
            .sum();
        if shared > 0 {
            let shared = if shared.is_multiple_of(60) {
                format!("{} h", shared / 60)
            } else {
                format!("{shared} min")
            };
            section.warning(
                "start",
                format!(
                    "earlier schedule windows overlap this one for {shared} a week, and take \
                     precedence"
                ),
            );
        }
    }
    schedule
}

fn check_window(window: &Section<'_>, Window { min_nodes: min, max_nodes: max, .. }: &mut Window) {
    check_ends(window, |key, last_hour| read_time(window, key, last_hour));
    if min > max {
        let key = if window.has("min_nodes") { "min_nodes" } else { "max_nodes" };
        window.problem(key, format!("the window's minimum {min} is more than its maximum {max}"));
    }
}

fn summarize(window: &Window, path: &str, leaves: &mut Leaves) {
    let (Window { days, min_nodes, max_nodes, .. }, times) = (window, describe_times(window));
    let days = if days.is_empty() { "every day".into() } else { format!("[{}]", days.join(", ")) };
    leaves.put(path, format!("{days} {times}: {min_nodes} to {max_nodes} nodes"));
}

fn members<'a>(section: &Section<'a>) -> Vec<Section<'a>> {
    let key = if section.has("autoscalers") { "autoscalers" } else { "strategies" };
    if key == "autoscalers" && section.has("strategies") {
        section.problem(
            "strategies",
            "is an alias of `autoscalers`, which is also set; keep only one of them",
        );
    }
    let members = AUTOSCALING.open_list(section, key);
    if members.is_empty() {
        section.missing("autoscalers", "[{type: reactive}, {type: queue}]");
    }
    members
}

fn write_members(composite: &Composite) -> Option<Yaml> {
    let members = composite.autoscalers.iter().map(|one| AUTOSCALING.write(&stored(one)));
    Yaml::List(members.collect()).nonempty()
}

fn diff_members(composite: &Composite, path: &str, leaves: &mut Leaves) {
    for (position, one) in composite.autoscalers.iter().enumerate() {
        AUTOSCALING.diff(&stored(one), &format!("{path}[{position}]"), leaves);
    }
}
