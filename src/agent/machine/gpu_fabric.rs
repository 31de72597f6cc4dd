//! Checks a GPU's registration with the NVLink fabric. Source: the `NVML_GPU_FABRIC_` constants in
//! nvml.h.

use super::scan::{Part, Scan, State};
use crate::gpu::{Fabric, GpuLinks};

const CHECK: &str = "nvlink-fabric";
const COMPLETED: u8 = 3;
/// Values of the health summary.
const UNHEALTHY: u8 = 2;
const LIMITED_CAPACITY: u8 = 3;
/// Values of the two-bit fields in the health mask.
const TRUE: u32 = 1;
const FALSE: u32 = 2;
/// Bit offsets in the health mask.
const ROUTE_UNHEALTHY: u32 = 4;
const CONFIGURATION: u32 = 8;
const DEGRADATIONS: [(u32, u32, &str); 4] = [
    (0, TRUE, "has degraded bandwidth"),
    (2, TRUE, "is recovering a route"),
    (6, TRUE, "is recovering from an access timeout"),
    (12, FALSE, "has assigned it no partition"),
];

fn flag(fabric: Fabric, offset: u32) -> u32 {
    (fabric.health_mask >> offset) & 3
}

fn misconfiguration(fabric: Fabric) -> Option<&'static str> {
    Some(match (fabric.health_mask >> CONFIGURATION) & 0xf {
        0 | 1 => return None,
        2 => "wrong system GUID",
        3 => "wrong chassis serial number",
        4 => "no partition",
        5 => "too few NVLinks",
        6 => "incompatible GPU firmware",
        7 => "invalid location",
        8 => "invalid GPU state",
        _ => "incorrect configuration",
    })
}

pub(super) fn check(
    scan: &mut Scan<'_>,
    gpu: &GpuLinks,
    gpus: usize,
    (part, name): (Part<'_>, &str),
) {
    let key = format!("{} fabric", gpu.uuid);
    let Some(fabric) = gpu.fabric else {
        if scan.memory.best.contains_key(&key) {
            scan.note(
                CHECK,
                part,
                State::Unknown,
                format!("cannot read the fabric state of {name}"),
            );
        }
        return;
    };
    let defect = misconfiguration(fabric)
        .or((gpu.fabric_summary == UNHEALTHY).then_some("NVML gives no cause"));
    let (found, what) = match (fabric.state, fabric.status, defect) {
        (COMPLETED, 0, _) if flag(fabric, ROUTE_UNHEALTHY) == TRUE => {
            (State::Bad, "has an unhealthy route in the NVLink fabric".to_owned())
        }
        (COMPLETED, 0, None) => (State::Good, "has joined the NVLink fabric".to_owned()),
        (COMPLETED, 0, Some(why)) => (
            State::Held,
            format!("has an unhealthy NVLink fabric ({why}); check the fabric manager"),
        ),
        (COMPLETED, status, _) => {
            (State::Bad, format!("failed to join the NVLink fabric (NVML error {status})"))
        }
        _ => (State::Bad, "has not joined the NVLink fabric; check the fabric manager".to_owned()),
    };
    let state = if scan.memory.best(&key, (found == State::Good).into()) > 0 {
        found
    } else if gpus == 1 {
        // A single GPU, as in a GH200, may have no fabric manager and needs none.
        State::Unknown
    } else if scan.absent() == State::Starting {
        State::Starting
    } else {
        found
    };
    scan.note(CHECK, part, state, format!("{name} {what}"));
    let degradation = DEGRADATIONS
        .into_iter()
        .find_map(|(offset, value, what)| (flag(fabric, offset) == value).then_some(what))
        .or((gpu.fabric_summary == LIMITED_CAPACITY).then_some("has limited capacity"));
    if let Some(what) = degradation {
        scan.note(
            "nvlink-degraded",
            part,
            State::Bad,
            format!("the NVLink fabric of {name} {what}"),
        );
    }
}
