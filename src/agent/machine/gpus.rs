//! Checks the GPUs' NVLinks, their registration with the NVLink fabric, and hardware throttling.

use super::scan::{MACHINE, Part, Scan, State, span};
use crate::gpu::GpuLinks;

pub(super) const CHECKS: [&str; 2] = ["nvlink-down", "nvlink-fabric"];
/// `NVML_GPU_FABRIC_STATE_COMPLETED` in nvml.h.
const COMPLETED: u8 = 3;
/// Bit offsets of the fields in the fabric health mask (nvml.h). Each field has two bits, and the
/// value 1 means true.
const ROUTE_UNHEALTHY: u32 = 4;
const DEGRADATIONS: [(u32, &str); 3] = [
    (0, "has degraded bandwidth"),
    (2, "is recovering a route"),
    (6, "is recovering from an access timeout"),
];

pub(super) fn check(scan: &mut Scan<'_>, gpus: &[GpuLinks]) {
    for gpu in gpus {
        let name = format!("GPU {}", gpu.index);
        let part = (&*gpu.uuid, &*gpu.uuid);
        check_links(scan, gpus, gpu, (part, &name));
        check_fabric(scan, gpu, gpus.len(), (part, &name));
        check_slowdown(scan, gpu, (part, &name));
    }
    let total: Option<u32> = gpus.iter().map(|gpu| gpu.nvlinks).sum();
    let Some(total) = total.filter(|_| !gpus.is_empty()) else { return };
    scan.memory.best("nvlinks", total);
    let is_explained =
        scan.findings.iter().any(|one| one.check == "nvlink-down" && one.state != State::Good);
    let expected = scan.expected("nvlinks", |one| one.nvlinks, total);
    if let Some(expected) = expected.filter(|one| total < one.count && !is_explained) {
        let (state, wanted, source) = (scan.absent(), expected.count, expected.source);
        let message =
            format!("the GPUs have {total} active NVLinks, but {wanted} are expected, {source}");
        scan.note("nvlink-down", MACHINE, state, message);
    }
}

/// Returns the number of NVLinks that most other GPUs have, if `gpu` has fewer.
fn links_of_peers(gpus: &[GpuLinks], gpu: &GpuLinks) -> Option<u32> {
    let peers = gpus.iter().filter(|one| one.model == gpu.model).filter_map(|one| one.nvlinks);
    let (own, peers): (u32, Vec<u32>) = (gpu.nvlinks?, peers.collect());
    let most = *peers.iter().max()?;
    let full = peers.iter().filter(|links| **links == most).count();
    // PCIe GPUs are joined in pairs by optional NVLink bridges, so some may have no NVLinks by
    // design.
    let may_lack_bridge = own == 0 && (full.is_multiple_of(2) || full == 1);
    (own < most && full * 2 >= peers.len() && !may_lack_bridge).then_some(most)
}

/// Describes the first GPU that has fewer NVLinks than its peers.
pub(crate) fn missing_links(gpus: &[GpuLinks]) -> Option<String> {
    gpus.iter().find_map(|gpu| {
        let (own, most) = (gpu.nvlinks?, links_of_peers(gpus, gpu)?);
        Some(format!("GPU {} has {own} of {most} NVLinks active", gpu.index))
    })
}

fn check_links(
    scan: &mut Scan<'_>,
    gpus: &[GpuLinks],
    gpu: &GpuLinks,
    (part, name): (Part<'_>, &str),
) {
    let key = format!("{} nvlinks", gpu.uuid);
    if gpu.has_mig {
        scan.memory.best.remove(&key);
        return;
    }
    let best = scan.memory.best(&key, gpu.nvlinks.unwrap_or(0));
    let wanted = links_of_peers(gpus, gpu).unwrap_or(0).max(best);
    let Some(active) = gpu.nvlinks.filter(|_| wanted > 0) else {
        if wanted > 0 {
            scan.note(
                "nvlink-down",
                part,
                State::Unknown,
                format!("cannot read the NVLinks of {name}"),
            );
        }
        return;
    };
    let state = match active {
        _ if active < best => State::Bad,
        _ if active < wanted => scan.absent(),
        _ => State::Good,
    };
    scan.note(
        "nvlink-down",
        part,
        state,
        format!("{name} has {active} of {wanted} NVLinks active"),
    );
}

fn check_fabric(scan: &mut Scan<'_>, gpu: &GpuLinks, gpus: usize, (part, name): (Part<'_>, &str)) {
    let key = format!("{} fabric", gpu.uuid);
    let Some(fabric) = gpu.fabric else {
        if scan.memory.best.contains_key(&key) {
            scan.note(
                "nvlink-fabric",
                part,
                State::Unknown,
                format!("cannot read the fabric state of {name}"),
            );
        }
        return;
    };
    let is_set = |shift: u32| (fabric.health_mask >> shift) & 3 == 1;
    let problem = match (fabric.state, fabric.status) {
        (COMPLETED, 0) => is_set(ROUTE_UNHEALTHY)
            .then(|| "has an unhealthy route in the NVLink fabric".to_owned()),
        (COMPLETED, status) => {
            Some(format!("failed to join the NVLink fabric (NVML error {status})"))
        }
        _ => Some("has not joined the NVLink fabric; check the fabric manager".to_owned()),
    };
    let has_joined = scan.memory.best(&key, problem.is_none().into()) > 0;
    let state = match problem {
        None => State::Good,
        Some(_) if has_joined => State::Bad,
        // A single GPU, as in a GH200, may have no fabric manager and needs none.
        Some(_) if gpus == 1 => State::Unknown,
        Some(_) => scan.absent(),
    };
    let what = problem.unwrap_or_else(|| "has joined the NVLink fabric".to_owned());
    scan.note("nvlink-fabric", part, state, format!("{name} {what}"));
    if let Some((_, what)) = DEGRADATIONS.into_iter().find(|(shift, _)| is_set(*shift)) {
        scan.note(
            "nvlink-degraded",
            part,
            State::Bad,
            format!("the NVLink fabric of {name} {what}"),
        );
    }
}

fn check_slowdown(scan: &mut Scan<'_>, gpu: &GpuLinks, (part, name): (Part<'_>, &str)) {
    /// The throttling time, in seconds, that is counted for each scan that finds the GPU throttled.
    const SECONDS: u64 = super::inspector::SLOW_SCAN_MS / 1_000;
    let (rule, now_ms) = (scan.rule("gpu-slowdown"), scan.now_ms);
    let tally = scan.memory.tallies.entry(format!("{} slowdown", gpu.uuid)).or_default();
    tally.add(if gpu.is_slowed { SECONDS } else { 0 }, now_ms);
    tally.forget(now_ms, rule.window_ms);
    let seconds = tally.within(rule.window_ms, now_ms);
    if rule.limit.is_some_and(|limit| seconds > limit.into()) {
        let (time, window) = (span(seconds * 1_000), span(rule.window_ms));
        let message = format!("{name} was hardware-throttled for {time} of the last {window}");
        scan.note("gpu-slowdown", part, State::Bad, message);
    }
}
