//! The leader's cache of the latest GPU metrics from heartbeats. A new leader refills it after one
//! heartbeat from each node.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, NodeNumber};
use navarch_host::Mutex;
use navarch_proto::api::{GpuMetrics, NodeMetrics};

/// One GPU's metrics, packed because a large fleet has a million GPUs. A field's maximum value
/// means that the reading is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PackedMetrics {
    index: u8,
    celsius: u8,
    percent: u8,
    watts: u16,
    memory_mib: u32,
}

/// The time of a heartbeat, in milliseconds on the replicated clock, and its GPU metrics.
type Last = (u64, Box<[PackedMetrics]>);

/// The latest GPU metrics by node number. A hash map is avoided because resizing a large one would
/// block all heartbeats.
#[derive(Debug, Default)]
pub(crate) struct GpuMetricsCache(Mutex<BTreeMap<u32, Last>>);

impl GpuMetricsCache {
    /// Stores the GPU metrics of a heartbeat received at `now_ms`.
    pub(crate) fn note(&self, node: NodeNumber, now_ms: u64, metrics: &NodeMetrics) {
        if metrics.gpu_metrics.is_empty() {
            return;
        }
        let cached = metrics.gpu_metrics.iter().map(pack).collect();
        let mut all = self.0.lock();
        all.insert(node.0, (now_ms, cached));
    }

    /// Returns the time and values of a node's latest GPU metrics, or `None` if none are cached.
    pub(crate) fn of(&self, node: NodeNumber) -> Option<(u64, Vec<GpuMetrics>)> {
        let all = self.0.lock();
        let (at_ms, cached) = all.get(&node.0)?;
        Some((*at_ms, cached.iter().map(unpack).collect()))
    }

    /// Evicts the metrics of deleted nodes, once the cache has more entries than the fleet has
    /// nodes.
    pub(crate) fn forget_gone(&self, fleet: &FleetState) {
        let mut all = self.0.lock();
        if all.len() > fleet.node_count() {
            all.retain(|number, _| fleet.node_by_number(NodeNumber(*number)).is_some());
        }
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "float-to-integer casts saturate"
)]
fn pack(one: &GpuMetrics) -> PackedMetrics {
    let byte = |number: i32| number.clamp(0, 254) as u8;
    let mib = |bytes: i64| (bytes >> 20).min(i64::from(u32::MAX - 1)) as u32;
    PackedMetrics {
        index: byte(one.gpu_index),
        celsius: one.known_temperature().map_or(u8::MAX, byte),
        percent: one.known_utilization().map_or(u8::MAX, |percent| percent.round() as u8),
        watts: one.known_power_usage().map_or(u16::MAX, |watts| watts.min(65_534) as u16),
        memory_mib: one.known_memory_used().map_or(u32::MAX, mib),
    }
}

fn unpack(one: &PackedMetrics) -> GpuMetrics {
    let mut metrics = GpuMetrics { gpu_index: one.index.into(), ..GpuMetrics::UNKNOWN };
    if one.celsius != u8::MAX {
        metrics.temperature = one.celsius.into();
    }
    if one.watts != u16::MAX {
        metrics.power_usage = one.watts.into();
    }
    if one.percent != u8::MAX {
        metrics.utilization_percent = one.percent.into();
    }
    if one.memory_mib != u32::MAX {
        metrics.memory_used = i64::from(one.memory_mib) << 20;
    }
    metrics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpu_metrics_round_trip_through_the_cache() {
        let reported = GpuMetrics {
            gpu_index: 5,
            temperature: 71,
            power_usage: 679,
            utilization_percent: 99.0,
            memory_used: 71 << 30,
        };
        let invalid = GpuMetrics {
            temperature: -1,
            utilization_percent: f64::NAN,
            memory_used: -1,
            ..reported
        };
        let cached = GpuMetricsCache::default();
        let metrics =
            NodeMetrics { gpu_metrics: vec![reported, invalid], ..NodeMetrics::default() };
        cached.note(NodeNumber(1), 7, &metrics);
        let (at_ms, back) = cached.of(NodeNumber(1)).unwrap();
        assert_eq!((at_ms, back[0]), (7, reported));
        assert_eq!((back[1].known_temperature(), back[1].known_memory_used()), (None, None));
        assert_eq!((back[1].known_utilization(), back[1].known_power_usage()), (None, Some(679)));
        assert!(cached.of(NodeNumber(2)).is_none());
    }
}
