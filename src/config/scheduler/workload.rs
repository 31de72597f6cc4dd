//! The jobs that belong to a pool, and how long drains wait for them.

use navarch_proto::fleet::Workload;

use crate::{
    key::{
        block::keys,
        declaration::Key,
        types::{duration, flag, text, text_map},
    },
    syntax::{
        duration::{format_millis, parse_duration},
        section::Section,
        yaml::Yaml,
    },
};

/// The value of `fatal_deadline` that turns early evictions off.
const OFF: &str = "off";
/// The value of `gang_timeout` that keeps an incomplete launch group.
const NEVER: &str = "never";

keys! {
    /// Selects a pool's jobs.
    pub(crate) static WORKLOAD: Workload = "workload" {
        /// The Slurm partition. Default: the pool's name.
        partition: text() => partition;
        /// The labels of the pool's Kubernetes nodes.
        node_labels: text_map() => node_labels;
        /// How long a repair waits for working jobs. Default: `1h` on a faulty node, and no limit on a
        /// healthy one.
        drain_deadline: duration() => drain_deadline_ms;
        /// How long a job stays on a GPU that a fault has stopped: a duration, or `off`. Default:
        /// `30s`.
        fatal_deadline: Key::new("text").read(read_fatal_deadline)
            .write(|one| fatal_deadline(one).map(|text| Yaml::plain(&text)))
            .diff(|one, path, leaves| leaves.put(path, fatal_deadline(one).unwrap_or_default()));
        /// Whether drains, scale-downs and terminations disregard the use of GPUs that agents report.
        /// Default: `false`.
        ignore_gpu_processes: flag() => ignores_gpu_processes;
        /// Whether a fault of one GPU is repaired by resetting only that GPU, while the jobs on the
        /// others keep running. Default: `false`.
        reset_one_gpu: flag() => resets_single_gpus;
        /// How long the scheduler may be unable to use a node. Default: twice
        /// `registration_timeout` with `demand`, `partition` or `node_labels`.
        join_timeout: duration() => join_timeout_ms;
        /// How long idle machines wait for the others that their multi-node job needs: a duration,
        /// or `never`. Default: `10m`.
        gang_timeout: Key::new("text").read(read_gang_timeout)
            .write(|one| gang_timeout(one).map(|text| Yaml::plain(&text)))
            .diff(|one, path, leaves| leaves.put(path, gang_timeout(one).unwrap_or_default()));
    }
}

fn read_fatal_deadline(block: &Section<'_>, key: &str, workload: &mut Workload) {
    (workload.fatal_deadline_ms, workload.keeps_dead_jobs) = read_limit(block, key, OFF);
}

fn read_gang_timeout(block: &Section<'_>, key: &str, workload: &mut Workload) {
    (workload.gang_timeout_ms, workload.keeps_partial_gangs) = read_limit(block, key, NEVER);
}

/// Reads a time limit in milliseconds, and whether the value is the word `unlimited` instead.
fn read_limit(block: &Section<'_>, key: &str, unlimited: &str) -> (u64, bool) {
    let Some(text) = block.text(key) else { return (0, false) };
    match parse_duration(&text).ok().and_then(|one| u64::try_from(one.as_millis()).ok()) {
        Some(ms @ 1..) => (ms, false),
        _ if text == unlimited => (0, true),
        _ => {
            let remedy = "use a duration greater than zero, such as `30s`";
            block.problem(key, format!("{text:?} is not valid; {remedy}, or `{unlimited}`"));
            (0, false)
        }
    }
}

/// Formats `fatal_deadline`. Returns `None` for the default.
fn fatal_deadline(workload: &Workload) -> Option<String> {
    match workload.fatal_deadline_ms {
        0 => workload.keeps_dead_jobs.then(|| OFF.to_owned()),
        ms => Some(format_millis(ms)),
    }
}

/// Formats `gang_timeout`. Returns `None` for the default.
fn gang_timeout(workload: &Workload) -> Option<String> {
    match workload.gang_timeout_ms {
        0 => workload.keeps_partial_gangs.then(|| NEVER.to_owned()),
        ms => Some(format_millis(ms)),
    }
}
