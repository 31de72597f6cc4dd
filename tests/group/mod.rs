//! Integration tests that run a group of real replica processes. Replicas are killed, paused,
//! wiped, isolated, added and removed while clients call them.
//!
//! | module | what it tests |
//! |---|---|
//! | `failover` | acknowledged writes are never lost, duplicated or read stale; graceful leadership transfer |
//! | `formation` | replicas killed during bootstrap still form one group |
//! | `agents` | exactly-once commands and reliable event delivery with real agents |
//! | `membership` | replacing a wiped replica; growing from three replicas to five and back |
//! | `adoption` | a rejected or interrupted `instance adopt` is harmless |
//! | `verbs` | every CLI command succeeds and takes effect |
//! | `browser` | the event log as server-sent events |
//! | `web_ui` | forms have no default action, and an uncordon needs a confirmation of each active fault |
//! | `redundancy` | the web UI, the CLI and the metrics agree on the number of live voters |
//! | `clouds` | pools on emulated Lambda, AWS and Google clouds, with join tokens |
//! | `join_tokens` | launched machines authenticate with join tokens |
//! | `static_machines` | pools of static SSH hosts and of Docker containers, with real agents |
//! | `command_line` | CLI output and exit codes, including for an unavailable replica or group |
//! | `connections` | clients cannot exhaust a replica's file descriptors |
//! | `cut_off` | a replica without a quorum reports not ready and serves stale reads |
//! | `cutoff` | the breaker stops node losses and replacements when part of a pool is partitioned |
//! | `durability` | writes are synced on a majority before they are acknowledged |
//! | `peers` | third-party clients register at one replica and read from the others |
//! | `wire` | every replica returns the documented errors and honors deadlines |
//! | `steps` | leader crashes cause no duplicate launches, leaks or needless terminations |
//! | `tls` | a group with TLS-only public ports |
//! | `queue` | a pool scales with its reported job queue, also across a failover |
//! | `gpus` | listing and releasing quarantined GPUs |
//! | `nodes` | per-node secrets, join tokens and token rotation |
//! | `nvml` | an agent keeps reporting its GPUs when one of them misbehaves |
//! | `health` | event history survives a failover; policies apply atomically on all replicas |
//! | `leaders` | leader failures cause no false node losses and no missed observer calls |
//! | `roles` | named tokens and their roles |
//! | `pools` | pools recover to their minimum size and are removed with their machines |
//! | `workloads` | a workload system is notified of drains, cordons and health, and can reject a drain |
//! | `live` | live scenarios survive a failover, clean up, and never change a real fleet |
//! | `backups` | scheduled backups continue across failovers and can be restored |
//! | `released` | compatibility with the stored data and interfaces of earlier releases |
//! | `restore` | a restored fleet starts in adopt mode, adopts unknown machines and resumes |
//! | `scopes` | a token scoped to one pool cannot read or change another pool |
//! | `ssh_setup` | SSH setup of new machines, across a failover and with errors |
//! | `foreign_credentials` | credentials of another group are rejected with a clear error |
//! | `scenarios` | invariants hold under combined faults and power loss, and lost syncs are detected |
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
mod peers;
mod pools;
mod queue;
mod redundancy;
mod released;
mod restore;
mod roles;
mod scenarios;
mod scopes;
mod ssh_setup;
mod static_machines;
mod steps;
mod tls;
mod verbs;
mod web_ui;
mod wire;
mod workloads;

use std::{io::Write as _, time::Duration};

use navarch_chaos::{Host, proc::GroupOptions};
use tokio::sync::{Mutex, MutexGuard};

/// Timeout for any wait. It is generous because test machines can be heavily loaded.
const LIMIT: Duration = Duration::from_secs(60);

/// Groups would take the processor from each other, and elect for lack of it.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// A test's turn, and the machine for it.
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

/// Returns options for a group of three replicas of the binary under test.
fn group() -> GroupOptions {
    GroupOptions::new(env!("CARGO_BIN_EXE_navarch").into())
}

/// Says that a test was not made, past the test harness, which would swallow it.
fn skip(reason: &str) {
    // Where stderr is closed nobody reads it.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {reason}");
}
