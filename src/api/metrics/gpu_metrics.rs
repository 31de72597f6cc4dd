//! What heartbeats said last of each GPU, on the leader. It dies with the session, and is whole again after one heartbeat of each node.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use navarch_fleet::{FleetState, NodeNumber};
use navarch_proto::api::{GpuMetrics, NodeMetrics};

/// Packed: a large fleet has a million of them. The maximum of a field means that the reading is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Figures {
    index: u8,
    celsius: u8,
    percent: u8,
    watts: u16,
    memory_mib: u32,
}

/// When a heartbeat came, in milliseconds of LogTime, and what it said.
type Last = (u64, Box<[Figures]>);

/// By the numbers of nodes. No hash map: all heartbeats would wait while a large one grows.
#[derive(Debug, Default)]
pub(crate) struct GpuFigures(Mutex<BTreeMap<u32, Last>>);

impl GpuFigures {
    /// Takes over what a heartbeat at `now_ms` said.
    pub(crate) fn note(&self, node: NodeNumber, now_ms: u64, metrics: &NodeMetrics) {
        if metrics.gpu_metrics.is_empty() {
            return;
        }
        let figures = metrics.gpu_metrics.iter().map(pack).collect();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(node.0, (now_ms, figures));
    }

    /// What was said last of a node's GPUs, and when; none: nothing in this session.
    pub(crate) fn of(&self, node: NodeNumber) -> Option<(u64, Vec<GpuMetrics>)> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at_ms, figures) = all.get(&node.0)?;
        Some((*at_ms, figures.iter().map(unpack).collect()))
    }

    /// Drops those of nodes whose records are gone, once there are more than nodes.
    pub(crate) fn forget_gone(&self, fleet: &FleetState) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() > fleet.node_count() {
            all.retain(|number, _| fleet.node_by_number(NodeNumber(*number)).is_some());
        }
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a cast of a number with a point stops at the nearest"
)]
fn pack(one: &GpuMetrics) -> Figures {
    let byte = |number: i32| number.clamp(0, 254) as u8;
    let mib = |bytes: i64| (bytes >> 20).min(i64::from(u32::MAX - 1)) as u32;
    Figures {
        index: byte(one.gpu_index),
        celsius: one.known_temperature().map_or(u8::MAX, byte),
        percent: one.known_utilization().map_or(u8::MAX, |percent| percent.round() as u8),
        watts: one.known_power_usage().map_or(u16::MAX, |watts| watts.min(65_534) as u16),
        memory_mib: one.known_memory_used().map_or(u32::MAX, mib),
    }
}

fn unpack(one: &Figures) -> GpuMetrics {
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

    /// Without it the page would show another figure than the agent told.
    #[test]
    fn figures_come_back_as_they_were_told() {
        let told = GpuMetrics {
            gpu_index: 5,
            temperature: 71,
            power_usage: 679,
            utilization_percent: 99.0,
            memory_used: 71 << 30,
        };
        let wild =
            GpuMetrics { temperature: -1, utilization_percent: f64::NAN, memory_used: -1, ..told };
        let figures = GpuFigures::default();
        let metrics = NodeMetrics { gpu_metrics: vec![told, wild], ..NodeMetrics::default() };
        figures.note(NodeNumber(1), 7, &metrics);
        let (at_ms, back) = figures.of(NodeNumber(1)).unwrap();
        assert_eq!((at_ms, back[0]), (7, told));
        assert_eq!((back[1].known_temperature(), back[1].known_memory_used()), (None, None));
        assert_eq!((back[1].known_utilization(), back[1].known_power_usage()), (None, Some(679)));
        assert!(figures.of(NodeNumber(2)).is_none());
    }
}
