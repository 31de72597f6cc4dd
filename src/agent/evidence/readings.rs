use std::collections::{BTreeMap, VecDeque};

use navarch_proto::{api::GpuMetrics, timestamp::from_unix_ms};

use crate::gpu::GpuReading;

/// How many samples of each GPU are kept: ten minutes at the default heartbeat interval.
const MAX_SAMPLES: usize = 20;

/// The last readings of each GPU, by index. They remain when the GPU stops answering.
#[derive(Clone, Debug, Default)]
pub(super) struct Readings {
    metrics: BTreeMap<i32, VecDeque<(u64, GpuMetrics)>>,
    counters: BTreeMap<i32, GpuReading>,
}

impl Readings {
    pub(super) fn add_metrics(&mut self, wall_ms: u64, metrics: &[GpuMetrics]) {
        for gpu in metrics.iter().filter(|gpu| gpu.temperature >= 0 || gpu.memory_used >= 0) {
            let samples = self.metrics.entry(gpu.gpu_index).or_default();
            if samples.len() == MAX_SAMPLES {
                samples.pop_front();
            }
            samples.push_back((wall_ms, *gpu));
        }
    }

    pub(super) fn add_counters(&mut self, counters: Vec<GpuReading>) {
        let known = counters.into_iter().filter(|one| one.corrected.or(one.uncorrected).is_some());
        self.counters.extend(known.map(|one| (one.gpu_index, one)));
    }

    /// Describes the readings, the most important first: the faulty GPU's latest, those of the other
    /// GPUs, and then the faulty GPU's earlier ones.
    pub(super) fn by_importance(&self, faulty: Option<i32>) -> Vec<String> {
        let samples = || faulty.and_then(|index| self.metrics.get(&index)).into_iter().flatten();
        let mut lines = Vec::from_iter(samples().next_back().map(metrics_line));
        lines.extend(faulty.and_then(|index| self.counters.get(&index)).map(counters_line));
        let metrics = self.metrics.iter().filter(|(index, _)| Some(**index) != faulty);
        lines.extend(metrics.filter_map(|(_, samples)| samples.back()).map(metrics_line));
        let counters = self.counters.values().filter(|gpu| Some(gpu.gpu_index) != faulty);
        lines.extend(counters.map(counters_line));
        lines.extend(samples().rev().skip(1).map(metrics_line));
        lines
    }

    /// Describes all readings, one in each line.
    pub(super) fn all(&self) -> Vec<String> {
        let metrics = self.metrics.values().flatten().map(metrics_line);
        metrics.chain(self.counters.values().map(counters_line)).collect()
    }
}

fn metrics_line((wall_ms, gpu): &(u64, GpuMetrics)) -> String {
    let values = [
        (gpu.temperature >= 0).then(|| format!("{} C", gpu.temperature)),
        (gpu.power_usage >= 0).then(|| format!("{} W", gpu.power_usage)),
        (gpu.utilization_percent >= 0.0).then(|| format!("{:.0}% busy", gpu.utilization_percent)),
        (gpu.memory_used >= 0).then(|| format!("{} MiB used", gpu.memory_used >> 20)),
    ];
    line(*wall_ms, gpu.gpu_index, &values)
}

fn counters_line(gpu: &GpuReading) -> String {
    let values = [
        gpu.corrected.map(|count| format!("{count} corrected ECC errors")),
        gpu.uncorrected.map(|count| format!("{count} uncorrected ECC errors")),
    ];
    line(gpu.wall_ms, gpu.gpu_index, &values)
}

/// Formats the values that are known.
fn line(wall_ms: u64, index: i32, values: &[Option<String>]) -> String {
    let known: Vec<_> = values.iter().filter_map(Option::as_deref).collect();
    format!("{} GPU {index}: {}", from_unix_ms(wall_ms / 1_000 * 1_000), known.join(", "))
}
