use navarch_proto::{
    api::{ActiveCheck, MachineCheckSettings, MachineChecks, MachineExpectations},
    fleet::PoolSpec,
};
use navarch_reports::machine_checks::check_custom_name;

use super::{Block, text};
use crate::fabric::{GIGABYTE, TRIGGERS};

pub(super) fn health(pool: &PoolSpec) -> Block {
    Block::default()
        .nonzero("unhealthy_after", pool.unhealthy_after)
        .plain("auto_replace", pool.auto_replace)
        .texts("repair", &pool.repair)
        .duration("host_repair_timeout", pool.host_repair_timeout_ms)
        .text("preflight", &pool.preflight)
        .nonzero("replace_at_once_percent", pool.replace_at_once_percent)
        .nonzero("replace_per_hour_percent", pool.replace_per_hour_percent)
        .merge(pool.machine_checks.as_ref().map(machine_checks).unwrap_or_default())
}

fn machine_checks(all: &MachineChecks) -> Block {
    let checks = |is_custom| {
        all.checks
            .iter()
            .filter(move |(name, _)| check_custom_name(name).is_ok() == is_custom)
            .map(|(name, one)| (name, check(one)))
    };
    Block::default()
        .maybe("expect", all.expect.as_ref().map(expectations))
        .named("checks", checks(false))
        .named("custom_checks", checks(true))
        .maybe_duration("release_after", all.release_after_ms)
}

fn expectations(expect: &MachineExpectations) -> Block {
    let ports =
        Block::default().maybe_plain("count", expect.ports).maybe_plain("gbps", expect.gbps);
    let block = Block::default()
        .block("ports", ports)
        .maybe_plain("nvme", expect.nvme)
        .maybe_plain("nvlinks", expect.nvlinks)
        .texts("mounts", &expect.mounts);
    expect.versions.iter().fold(block, |block, (key, pattern)| block.text(key, pattern))
}

fn check(check: &MachineCheckSettings) -> Block {
    Block::default()
        .text("action", &check.action)
        .maybe_duration("after", check.after_ms)
        .maybe_duration("hold_for", check.hold_for_ms)
        .maybe_duration("window", check.window_ms)
        .maybe_duration("interval", check.interval_ms)
        .maybe_duration("timeout", check.timeout_ms)
        .maybe_plain("limit", check.limit)
        .nonzero("idle_only", check.idle_only)
        .nonzero("nonzero_fails", check.nonzero_fails)
}

pub(super) fn active_check(check: &ActiveCheck) -> Block {
    let when = TRIGGERS.iter().filter(|(_, trigger)| check.when().any(|one| one == *trigger));
    Block::default()
        .text("diagnostic", &check.diagnostic)
        .nonzero("nodes", check.nodes)
        .nonzero("port", check.port)
        .duration("timeout", check.timeout_ms)
        .list("when", when.map(|(name, _)| text(name)))
        .nonzero("min_busbw", check.min_bytes_per_second as f64 / GIGABYTE)
}
