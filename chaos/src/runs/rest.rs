use std::{path::PathBuf, time::Duration};

use clap::Args;
use navarch_config::parse_duration;
use serde::Serialize;

use super::Build;
use crate::{
    error::ChaosError,
    host::Host,
    proc::{Group, GroupOptions},
    record::{InvariantRecord, RunRecord, Verdict},
    report::{Report, millis_of},
};

/// Interval between polls of the replicas' Raft terms.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Options for `navarch-chaos rest`.
#[derive(Args, Clone, Debug)]
pub struct RestOptions {
    /// How long to observe the idle group
    #[arg(long, default_value = "1h", value_parser = parse_duration)]
    pub duration: Duration,
    /// Directory to write a run record to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
}

/// The results of `navarch-chaos rest`.
#[derive(Clone, Debug, Serialize)]
pub struct RestReport {
    /// How long the group was idle, in seconds.
    pub duration_s: f64,
    /// The number of leader elections, measured as the increase in the Raft term.
    pub elections: u64,
    /// The number of status polls that failed or timed out.
    pub unanswered: u64,
    /// The resource usage of each replica.
    pub replicas: Vec<IdleReplica>,
    /// One message for each leader election, because an idle group must not have any.
    pub violations: Vec<String>,
}

/// The resource usage of an idle replica that serves one status call per second.
#[derive(Clone, Debug, Serialize)]
pub struct IdleReplica {
    name: String,
    resident_bytes: u64,
    percent_of_a_core: f64,
}

/// Observes an idle group and counts its elections.
///
/// # Errors
///
/// Fails if the run cannot be completed or a replica exits.
pub async fn rest(
    host: &Host,
    group: GroupOptions,
    options: RestOptions,
) -> Result<RestReport, ChaosError> {
    let RestOptions { duration, record } = options;
    let (program, started_unix_ms) = (group.program.clone(), host.clock.wall_ms());
    let mut group = Group::start(host, group).await?;
    let (mut unanswered, mut violations) = (0, Vec::new());
    let first = highest_term(&group, &mut unanswered).await;
    let mut term = first;
    let used = (0..group.len()).map(|index| group.process(index).processor_time());
    let used = used.collect::<Result<Vec<_>, _>>()?;
    let started = host.clock.now();
    while host.clock.now().since(started) < duration {
        host.clock.sleep(POLL_INTERVAL).await;
        group.check_running()?;
        let now = highest_term(&group, &mut unanswered).await;
        if now > term {
            let after = host.clock.now().since(started).as_secs_f64();
            violations.push(format!(
                "unexpected election: after {after:.0} s the term rose from {term} to {now}"
            ));
            term = now;
        }
    }
    let rested = host.clock.now().since(started);
    let duration_s = rested.as_secs_f64();
    let mut replicas = Vec::new();
    for (index, before) in used.into_iter().enumerate() {
        let used = group.process(index).processor_time()?.saturating_sub(before);
        replicas.push(IdleReplica {
            name: group.name(index).to_owned(),
            resident_bytes: group.resident_bytes(index)?,
            percent_of_a_core: used.as_secs_f64() / duration_s * 100.0,
        });
    }
    let report =
        RestReport { replicas, duration_s, elections: term - first, unanswered, violations };
    if let Some(directory) = record {
        let record = RunRecord {
            run: "rest".to_owned(),
            name: format!("{} replicas", group.len()),
            command: format!("navarch-chaos rest --duration {}s", duration.as_secs()),
            started_unix_ms,
            took_ms: millis_of(rested),
            invariants: vec![report.invariant()],
            ..Build::of(&program).await.record()
        };
        record.save(&directory)?;
    }
    Ok(report)
}

impl RestReport {
    fn invariant(&self) -> InvariantRecord {
        let Self { elections, duration_s, unanswered, violations, .. } = self;
        // The Raft term is polled once per second to detect elections, so the run's duration in
        // seconds is the number of checks.
        let checked = millis_of(Duration::from_secs_f64(*duration_s)) / 1_000;
        let verdict = match (violations.is_empty(), checked) {
            (false, _) => Verdict::Violated,
            (true, 0) => Verdict::Unknown,
            (true, _) => Verdict::Held,
        };
        InvariantRecord {
            invariant: "no-election-at-rest".to_owned(),
            verdict,
            checked,
            evidence: format!(
                "{elections} elections in {duration_s:.0} s; {unanswered} status polls failed"
            ),
        }
    }
}

/// Returns the highest term that any replica reports, or 0 if none responds.
async fn highest_term(group: &Group, unanswered: &mut u64) -> u64 {
    let mut highest = 0;
    for index in 0..group.len() {
        match group.view(index).await {
            Ok(view) => highest = highest.max(view.term),
            Err(_) => *unanswered += 1,
        }
    }
    highest
}

impl Report for RestReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let mut rows = vec![
            vec!["idle for".to_owned(), format!("{:.0} s", self.duration_s)],
            vec!["elections".to_owned(), self.elections.to_string()],
            vec!["failed status polls".to_owned(), self.unanswered.to_string()],
        ];
        for IdleReplica { name, resident_bytes, percent_of_a_core } in &self.replicas {
            let megabytes = resident_bytes / 1_000_000;
            rows.push(vec![
                name.clone(),
                format!("{megabytes} MB of memory, {percent_of_a_core:.2} % of a CPU core"),
            ]);
        }
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
