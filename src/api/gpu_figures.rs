//! What heartbeats said last of each GPU, on the leader. It dies with the session, and is whole again after one heartbeat of each node.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use navarch_fleet::{FleetState, NodeNumber};
use navarch_proto::api::{GpuMetrics, NodeMetrics};

/// Packed: a large fleet has a million of them.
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
pub(super) struct GpuFigures(Mutex<BTreeMap<u32, Last>>);

impl GpuFigures {
    /// Takes over what a heartbeat at `now_ms` said.
    pub(super) fn note(&self, node: NodeNumber, now_ms: u64, metrics: &NodeMetrics) {
        if metrics.gpu_metrics.is_empty() {
            return;
        }
        let figures = metrics.gpu_metrics.iter().map(pack).collect();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(node.0, (now_ms, figures));
    }

    /// What was said last of a node's GPUs, and when; none: nothing in this session.
    pub(super) fn of(&self, node: NodeNumber) -> Option<(u64, Vec<GpuMetrics>)> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at_ms, figures) = all.get(&node.0)?;
        Some((*at_ms, figures.iter().map(unpack).collect()))
    }

    /// Drops those of nodes whose records are gone, once there are more than nodes.
    pub(super) fn forget_gone(&self, fleet: &FleetState) {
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
    let byte = |number: i32| u8::try_from(number.clamp(0, 255)).unwrap_or(u8::MAX);
    Figures {
        index: byte(one.gpu_index),
        celsius: byte(one.temperature),
        percent: one.utilization_percent.clamp(0.0, 100.0).round() as u8,
        watts: u16::try_from(one.power_usage.clamp(0, 65_535)).unwrap_or(u16::MAX),
        memory_mib: u32::try_from(one.memory_used.max(0) >> 20).unwrap_or(u32::MAX),
    }
}

fn unpack(one: &Figures) -> GpuMetrics {
    GpuMetrics {
        gpu_index: one.index.into(),
        temperature: one.celsius.into(),
        power_usage: one.watts.into(),
        utilization_percent: one.percent.into(),
        memory_used: i64::from(one.memory_mib) << 20,
    }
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
        assert_eq!((back[1].temperature, back[1].memory_used), (0, 0));
        assert!(figures.of(NodeNumber(2)).is_none());
    }
}
