//! Measures state growth over a year of replacements: `cargo run --release -p navarch-fleet
//! --example year -- 10000`.
//!
//! The argument is the pool size. Each week, a tenth of the machines is replaced. Each output line
//! shows the record counts, the snapshot size and the process's memory use.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a program for ourselves may fail by panicking"
)]

#[path = "../tests/fleet/harness.rs"]
#[allow(dead_code, reason = "tests need more of it")]
mod harness;

use std::{env, fs};

use navarch_fleet::INSTANCE_LABEL;
use navarch_proto::fleet::{
    DropExpired, FleetSpec, RecordTermination, SetLevel, TerminateInstance, proposal::Kind,
};

use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, node_request, open_session, pool_spec,
    provider_spec, register,
};

const DAY_MS: u64 = 86_400_000;
const WEEKS: usize = 52;

fn main() {
    let machines: u32 = env::args().nth(1).map_or(10_000, |count| count.parse().expect("a number"));
    let mut fleet = Fleet::empty();
    fleet.accept(open_session());
    fleet.accept(Kind::SetLevel(SetLevel { level: 1 }));
    let pools = vec![pool_spec("a", machines, machines)];
    let providers = vec![provider_spec("cloud")];
    fleet.accept(apply_spec(FleetSpec { providers, pools, ..FleetSpec::default() }));
    let mut living: std::collections::VecDeque<u64> = (0..u64::from(machines)).collect();
    for &number in &living {
        launch(&mut fleet, number);
    }
    println!("week  nodes  instances  entries    snapshot  memory");
    print_row(0, &fleet);
    for week in 1..=WEEKS {
        for _ in 0..machines / 10 {
            let number = living.pop_front().unwrap();
            terminate(&mut fleet, number);
            let next = number + u64::from(machines);
            launch(&mut fleet, next);
            living.push_back(next);
        }
        // Terminated records are retained for a day.
        fleet.advance(7 * DAY_MS);
        while fleet.accept(Kind::DropExpired(DropExpired {})).count > 0 {}
        if week % 13 == 0 {
            print_row(week, &fleet);
        }
    }
}

fn launch(fleet: &mut Fleet, number: u64) {
    let (instance, machine) = (format!("i-{number}"), format!("machine-{number}"));
    fleet.accept(launch_request(&instance, "a"));
    fleet.accept(launch_result(&instance, &machine));
    let mut request = node_request(&machine, &[(INSTANCE_LABEL, &instance)]);
    for (index, gpu) in request.gpus.iter_mut().enumerate() {
        gpu.uuid = format!("GPU-{number:08}-0000-0000-0000-{index:012}");
    }
    fleet.accept(register(request, ""));
}

fn terminate(fleet: &mut Fleet, number: u64) {
    let instance_id = format!("i-{number}");
    let end =
        TerminateInstance { instance_id: instance_id.clone(), ..TerminateInstance::default() };
    fleet.accept(Kind::TerminateInstance(end));
    fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
}

fn print_row(week: usize, fleet: &Fleet) {
    let mut snapshot = Vec::new();
    fleet.state.write_snapshot(&mut snapshot).unwrap();
    let (nodes, instances) = (fleet.state.node_count(), fleet.state.instances().count());
    let (entries, bytes) = (fleet.index, snapshot.len());
    drop(snapshot);
    let mib = 1_048_576.0;
    println!(
        "{week:4}  {nodes:5}  {instances:9}  {entries:7}  {:5.1} MiB  {:3.0} MiB",
        bytes as f64 / mib,
        resident_kib() as f64 / 1_024.0
    );
}

/// Returns the resident memory of this process in KiB, from `/proc`.
fn resident_kib() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}
