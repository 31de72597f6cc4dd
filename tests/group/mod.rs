//! Integration tests that run a group of real replica processes. Replicas are killed, paused,
//! wiped, isolated, added and removed while clients call them.
//!
//! `navarch-chaos` has longer versions of these tests.

mod adoption;
mod agents;
mod backups;
mod browser;
mod clouds;
mod command_line;
mod connections;
mod cut_off;
mod cutoff;
mod durability;
mod external_pools;
mod failover;
mod foreign_credentials;
mod formation;
mod gpus;
mod health;
mod join_tokens;
mod leaders;
mod live;
mod membership;
mod nodes;
mod nvml;
mod operator_output;
mod outdated_agents;
mod peers;
mod pools;
mod queue;
mod quiet_fleet;
mod recovery;
mod redundancy;
mod released;
mod reported_faults;
mod restore;
mod roles;
mod safe_defaults;
mod scenarios;
mod scopes;
mod slow_replicas;
mod ssh_setup;
mod static_machines;
mod steps;
mod tls;
mod topology_ui;
mod verbs;
mod waiting_repairs;
mod web_ui;
mod wire;
mod workloads;

use std::time::Duration;

use navarch_chaos::{Host, proc::GroupOptions};
use navarch_testing::skip;
use tokio::sync::{Mutex, MutexGuard};

/// Timeout for any wait. It is generous because test machines can be heavily loaded.
const LIMIT: Duration = Duration::from_secs(60);

/// Under `cargo test`, runs one group at a time, so that groups do not starve each other of CPU.
/// nextest runs each test in its own process, and `tests/nextest.toml` sets the limits instead.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// A lock that lets one test at a time run a replica group, and the host to run the group on.
struct Turn {
    host: Host,
    _turn: MutexGuard<'static, ()>,
}

impl Turn {
    async fn take() -> Self {
        let turn = ONE_AT_A_TIME.lock().await;
        Self { host: Host::system(), _turn: turn }
    }
}

/// Returns options for three replicas of the binary under test. The election timeout is long, so
/// that the load of other tests causes no election.
fn group() -> GroupOptions {
    GroupOptions { election_timeout: Some(Duration::from_secs(1)), ..group_with_default_timings() }
}

/// Returns options for a test of elections or timing, which `tests/nextest.toml` must run alone.
fn group_with_default_timings() -> GroupOptions {
    GroupOptions::new(env!("CARGO_BIN_EXE_navarch").into())
}
