use std::{fs, path::Path, time::Duration};

use super::Run;
use crate::{
    error::ChaosError,
    host::Host,
    load::{Snapshots, Stream, Updates},
    proc::Group,
    record::{FaultRecord, Injection, InvariantRecord, RejoinRecord, RunRecord, Verdict},
    report::{Spread, millis_of},
    runs::progress,
    wait::until,
};

/// Timeout for each stage of wiping a replica and adding it to the group again.
const LIMIT: Duration = Duration::from_secs(120);

/// Number of clients that register the nodes.
const CLIENTS: usize = 64;

/// Time limit for the replicas to write a snapshot, so that a wiped replica receives it instead of
/// the whole log.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(180);

impl Run<'_> {
    /// Repeatedly wipes a replica of a group with `nodes` nodes, and measures the time until it is
    /// ready again.
    pub(super) async fn rejoin(&mut self, nodes: usize) -> Result<(), ChaosError> {
        let name = format!("rejoin-{nodes}");
        let (host, rejoins) = (self.host, self.options.rejoins);
        let started = host.clock.now();
        let mut record = RunRecord {
            run: "availability".to_owned(),
            command: format!(
                "navarch-chaos availability --count 0 --rejoin {nodes} --rejoins {rejoins}"
            ),
            started_unix_ms: host.clock.wall_ms(),
            ..self.build.record()
        };
        let mut group = Group::start(host, self.group_in(&name)).await?;
        record.name = name;
        let nodes = fill(host, &group, nodes).await?;
        let (mut took, mut snapshot_bytes) = (Vec::new(), 0);
        for turn in 1..=rejoins {
            let victim = (group.leader(LIMIT).await? + 1) % group.len();
            let begun = host.clock.now();
            let waited = wipe(host, &mut group, victim).await?;
            snapshot_bytes = largest_file(&group.data_dir(victim).join("snapshots"));
            took.push(waited);
            record.faults.push(FaultRecord {
                fault: "wiped-replica".to_owned(),
                targets: vec![group.name(victim).to_owned()],
                from_ms: millis_of(begun.since(started)),
                until_ms: Some(millis_of(host.clock.now().since(started))),
                injection: Injection::Injected,
                why: String::new(),
            });
            progress::print_progress(turn, rejoins, &format!("{}: {waited:.1?}", record.name));
        }
        let took = Spread::of(&took);
        let verdict = if took.count == 0 { Verdict::Unknown } else { Verdict::Held };
        record.invariants.push(InvariantRecord {
            invariant: "wiped-replica-rejoins".to_owned(),
            verdict,
            checked: took.count as u64,
            evidence: format!("every wiped replica rejoined as a new voter: {}", took.words()),
        });
        record.rejoin.push(RejoinRecord { nodes, snapshot_bytes, took });
        self.end(record, started)
    }
}

/// Registers at least `nodes` nodes and keeps writing until every replica has a snapshot. Returns
/// the number of nodes.
async fn fill(host: &Host, group: &Group, nodes: usize) -> Result<u64, ChaosError> {
    let stream = Stream::start(host, group, CLIENTS)?;
    let mut registered = 0;
    while registered < nodes {
        host.clock.sleep(Duration::from_millis(5)).await;
        registered += stream.take().writes.len();
    }
    registered += stream.stop().await.writes.len();
    let snapshots = Snapshots::watch(host, group);
    let updates = Updates::start(host, group, CLIENTS)?;
    let written = until(host, "creation of a snapshot on every replica", SNAPSHOT_WITHIN, || {
        let finished = snapshots.finished();
        let all = finished >= group.len();
        std::future::ready(if all { Ok(()) } else { Err(format!("{finished} were written")) })
    });
    let written = written.await;
    updates.stop().await?;
    snapshots.stop().await;
    written.map(|()| (registered + CLIENTS) as u64)
}

/// Wipes a replica, and returns the time from its restart until it is ready as a new voter.
async fn wipe(host: &Host, group: &mut Group, victim: usize) -> Result<Duration, ChaosError> {
    group.kill(victim).await?;
    group.wipe(victim)?;
    group.remove_member(victim, LIMIT).await?;
    let started = host.clock.now();
    group.start_replica(victim)?;
    if let Err(error) = group.add_voter(victim, LIMIT).await {
        // If a replica exited, its status and log explain the failure better than the timeout does.
        group.check_running()?;
        return Err(error);
    }
    Ok(host.clock.now().since(started))
}

/// Returns the size in bytes of the largest file in `directory`, or 0 if there is none.
fn largest_file(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| entry.metadata().ok().map(|metadata| metadata.len()));
    sizes.max().unwrap_or(0)
}
