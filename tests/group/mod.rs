//! A group of real processes: killed, stopped, wiped, cut off, grown and shrunk, while clients call it.
//!
//! | module | what is shown |
//! |---|---|
//! | `failover` | nothing acknowledged is lost, done twice or read stale; a leader that stops hands over |
//! | `formation` | replicas killed while they form a group end as one |
//! | `agents` | real agents execute each command once while answers are lost, and deliver what they saw when cut off and killed |
//! | `membership` | a wiped replica comes back under a new id; three become five and three again |
//! | `adoption` | a refused or interrupted `instance adopt` does no harm |
//! | `verbs` | every verb of the CLI runs successfully and has its effect |
//! | `browser` | the journal as server-sent events |
//! | `web_ui` | forms have no default action, and an uncordon needs a confirmation of each active fault |
//! | `redundancy` | the web UI, the CLI and the metrics count live voters, and agree |
//! | `clouds` | pools at clouds that speak as Lambda, AWS and Google do, with agents that prove that they were bought |
//! | `own_machines` | pools of hosts behind an sshd, and of containers, with real agents |
//! | `command_line` | commands say what is so and what to do, also of a replica or a group that cannot serve |
//! | `connections` | clients cannot take the open files that a replica needs for itself |
//! | `cut_off` | a replica without a majority says so, and answers stale reads |
//! | `cutoff` | part of a pool falls silent: losses and replacements stop at the breaker |
//! | `durability` | acknowledged writes were synced on a majority before |
//! | `peers` | clients that nobody here wrote register at one replica and read from the others |
//! | `wire` | errors and deadlines are the contract's at every replica |
//! | `steps` | leaders die in the middle of their work: nothing is bought twice, leaked, or ended for no reason |
//! | `tls` | a group whose public ports speak TLS alone |
//! | `queue` | a pool follows the queue that is reported of it, over a change of leader too |
//! | `gpus` | GPUs that were given up on are listed, and let back for good |
//! | `nodes` | machines speak for themselves alone, with a secret of their own |
//! | `nvml` | an agent with GPUs tells of them, whatever one of them does |
//! | `health` | rules count over a change of leader; a policy holds at once everywhere, a bad one nowhere |
//! | `leaders` | no node that beats is lost, and observers miss nothing, whatever happens to leaders |
//! | `people` | people with tokens of their own do what their roles allow |
//! | `pools` | pools come to their minimum and back to it, and go with their machines; the journal says who and why |
//! | `workloads` | a workload system is told of drains, cordons and health, and may refuse a drain |
//! | `live` | a scenario holds over a change of leader, leaves nothing, and takes nobody's fleet |
//! | `backups` | the group saves itself by schedule, under each leader, and what it saved restores |
//! | `released` | a build gets along with what earlier releases stored and offered |
//! | `restore` | a fleet restored from a snapshot stands still, takes up what it does not know, and goes on |
//! | `scopes` | people who have one pool can see, count and change nothing of another |
//! | `set_up` | new machines are set up over SSH, over a change of leader too, or say why not |
//! | `strangers` | credentials of another group admit nobody, and say why |
//! | `scenarios` | faults composed, and power cuts: every invariant holds, and disks that lie are found out |
//!
//! `navarch-chaos` has the long forms.

mod adoption;
mod agents;
mod backups;
mod bought_machines;
mod browser;
mod clouds;
mod command_line;
mod connections;
mod cut_off;
mod cutoff;
mod durability;
mod failover;
mod formation;
mod gpus;
mod health;
mod leaders;
mod live;
mod membership;
mod nodes;
mod nvml;
mod own_machines;
mod peers;
mod people;
mod pools;
mod queue;
mod redundancy;
mod released;
mod restore;
mod scenarios;
mod scopes;
mod set_up;
mod steps;
mod strangers;
mod tls;
mod verbs;
mod web_ui;
mod wire;
mod workloads;

use std::{io::Write as _, time::Duration};

use navarch_chaos::{Host, proc::GroupOptions};
use tokio::sync::{Mutex, MutexGuard};

/// How long anything may take that is waited for: far above what it takes, for machines are busy.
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

/// Three replicas of the program under test.
fn group() -> GroupOptions {
    GroupOptions::new(env!("CARGO_BIN_EXE_navarch").into())
}

/// Says that a test was not made, past the test harness, which would swallow it.
fn skip(reason: &str) {
    // Where stderr is closed nobody reads it.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {reason}");
}
