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

keys! {
    /// Selects a pool's jobs.
    pub(crate) static WORKLOAD: Workload = "workload" {
        /// The Slurm partition. Default: the pool's name.
        partition: text() => partition;
        /// The labels of the pool's Kubernetes nodes.
        node_labels: text_map() => node_labels;
        /// How long a drain waits for jobs. Default: `1h`; no limit for a scale-down with a
        /// workload system.
        drain_deadline: duration() => drain_deadline_ms;
        /// How long a job stays on a GPU that a fault has stopped: a duration, or `off`. Default:
        /// `30s`, or `off` if `drain_deadline` is set.
        fatal_deadline: Key::new("text").read(read_fatal_deadline)
            .write(|one| fatal_deadline(one).map(|text| Yaml::plain(&text)))
            .diff(|one, path, leaves| leaves.put(path, fatal_deadline(one).unwrap_or_default()));
        /// Whether drains and terminations disregard the GPU processes that agents report. Default:
        /// `false`.
        ignore_gpu_processes: flag() => ignores_gpu_processes;
        /// How long the scheduler may be unable to use a node. Default: twice
        /// `registration_timeout`.
        join_timeout: duration() => join_timeout_ms;
    }
}

fn read_fatal_deadline(block: &Section<'_>, key: &str, workload: &mut Workload) {
    let Some(text) = block.text(key) else { return };
    match parse_duration(&text).ok().and_then(|one| u64::try_from(one.as_millis()).ok()) {
        Some(ms @ 1..) => workload.fatal_deadline_ms = ms,
        _ if text == OFF => workload.keeps_dead_jobs = true,
        _ => {
            let remedy = "use a duration greater than zero, such as `30s`, or `off`";
            block.problem(key, format!("{text:?} is not valid; {remedy}"));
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
