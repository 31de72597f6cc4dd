//! Checks the GPUs' NVLinks, SRAM and throttling.

use super::{
    coverage::Source,
    gpu_fabric,
    scan::{MACHINE, Part, Scan, State, span},
};
use crate::gpu::GpuLinks;

pub(super) const CHECKS: [&str; 3] = ["nvlink-down", "nvlink-fabric", "gpu-sram"];
const SRAM: Source = Source { name: "gpu-sram", checks: &["gpu-sram"] };

pub(super) fn check(scan: &mut Scan<'_>, gpus: &[GpuLinks]) {
    scan.not_present(SRAM, "no GPU reports an SRAM error threshold");
    for gpu in gpus {
        let name = format!("GPU {}", gpu.index);
        let part = (&*gpu.uuid, &*gpu.uuid);
        check_links(scan, gpus, gpu, (part, &name));
        count_link_errors(scan, gpu, part);
        check_sram(scan, gpu, (part, &name));
        gpu_fabric::check(scan, gpu, gpus.len(), (part, &name));
        check_slowdown(scan, gpu, (part, &name));
    }
    let usual = scan.settings.majority_gpus as usize;
    if (1..usual).contains(&gpus.len()) {
        let message =
            format!("{} GPUs were found, but most nodes of this type have {usual}", gpus.len());
        scan.note("gpu-missing", MACHINE, State::Held, message);
    }
    let total: Option<u32> = gpus.iter().map(|gpu| gpu.nvlinks).sum();
    let Some(total) = total.filter(|_| !gpus.is_empty()) else { return };
    scan.memory.best("nvlinks", total);
    let is_explained = scan
        .findings
        .iter()
        .any(|one| one.check == "nvlink-down" && !matches!(one.state, State::Good | State::Held));
    let expected = scan.expected("nvlinks", |one| one.nvlinks, total);
    if let Some(expected) = expected.filter(|one| total < one.count && !is_explained) {
        let (state, wanted, source) =
            (expected.shortfall(scan.absent()), expected.count, expected.source);
        let message =
            format!("the GPUs have {total} active NVLinks, but {wanted} are expected, {source}");
        scan.note("nvlink-down", MACHINE, state, message);
    } else if total == 0
        && !is_explained
        && gpus.iter().filter(|gpu| gpu.has_fixed_links).count() > 1
        && scan.absent() == State::Bad
    {
        // A hypervisor or a driver option can disable all links on purpose.
        scan.note("nvlink-down", MACHINE, State::Warning, "no GPU has an active NVLink".to_owned());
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
    let usual = links_of_peers(gpus, gpu).unwrap_or(0);
    // Links on the board are not optional, however many GPUs lack them.
    let on_board = gpus.iter().filter(|one| one.model == gpu.model && one.has_fixed_links);
    let on_board = on_board.filter_map(|one| one.nvlinks).max().filter(|_| gpu.nvlinks == Some(0));
    let wanted = usual.max(best).max(on_board.unwrap_or(0));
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
        _ if active < usual => scan.absent(),
        _ if active < wanted && scan.absent() == State::Starting => State::Starting,
        _ if active < wanted => State::Held,
        _ => State::Good,
    };
    scan.note(
        "nvlink-down",
        part,
        state,
        format!("{name} has {active} of {wanted} NVLinks active"),
    );
}

fn count_link_errors(scan: &mut Scan<'_>, gpu: &GpuLinks, part: Part<'_>) {
    for (check, name, sum) in [
        ("nvlink-errors", "NVLink errors", gpu.link_errors),
        ("nvlink-recoveries", "NVLink recoveries", gpu.link_recoveries),
    ] {
        // A link that returns brings its old errors into the sum.
        let key = format!("{} {name}", part.0);
        if scan.memory.best.insert(key.clone(), sum.terms) != Some(sum.terms) {
            scan.memory.tallies.entry(key).or_default().restart();
        }
        scan.count(check, part, name, sum.total);
    }
}

fn check_sram(scan: &mut Scan<'_>, gpu: &GpuLinks, (part, name): (Part<'_>, &str)) {
    let Some(answer) = &gpu.exceeds_sram_threshold else { return };
    scan.watched(SRAM);
    match answer {
        Ok(false) => {}
        Ok(true) => {
            let message =
                format!("{name} has exceeded its threshold for uncorrectable SRAM errors");
            scan.note("gpu-sram", part, State::Bad, message);
        }
        Err(why) => {
            let message = format!("cannot read the SRAM error status: {why}");
            scan.unreadable(SRAM, &message);
            if scan.memory.open.get("gpu-sram").is_some_and(|open| open.contains_key(part.0)) {
                scan.note("gpu-sram", part, State::Unknown, message);
            }
        }
    }
}

fn check_slowdown(scan: &mut Scan<'_>, gpu: &GpuLinks, (part, name): (Part<'_>, &str)) {
    /// The throttling time, in seconds, that is counted for each scan that finds the GPU throttled.
    const SECONDS: u64 = super::inspector::SLOW_SCAN_MS / 1_000;
    if scan.is_once && gpu.is_slowed {
        let message = format!("{name} is throttled by heat or by its hardware");
        return scan.note("gpu-slowdown", part, State::Bad, message);
    }
    let (rule, now_ms) = (scan.rule("gpu-slowdown"), scan.now_ms);
    let tally = scan.memory.tallies.entry(format!("{} slowdown", gpu.uuid)).or_default();
    tally.add(if gpu.is_slowed { SECONDS } else { 0 }, now_ms);
    tally.forget(now_ms, rule.window_ms);
    let seconds = tally.within(rule.window_ms, now_ms);
    if rule.limit.is_some_and(|limit| seconds > limit.into()) {
        let (time, window) = (span(seconds * 1_000), span(rule.window_ms));
        let message = format!(
            "{name} was throttled by heat or by its hardware for {time} of the last {window}"
        );
        scan.note("gpu-slowdown", part, State::Bad, message);
    }
}
