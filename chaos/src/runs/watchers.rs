use std::{path::Path, time::Duration};

use clap::{Args, ValueEnum};
use futures::StreamExt as _;
use navarch_client::{CallOptions, Client, rpc::ListEvents};
use navarch_config::parse_duration;
use navarch_proto::api;
use serde::Serialize;

use super::{
    bench::{Bench, bench},
    progress,
    watcher_load::WatcherLoad,
};
use crate::{
    error::ChaosError,
    host::Host,
    proc::{Group, GroupOptions},
    report::{Report, millis},
};

/// Timeout for each API call.
const CALL_LIMIT: Duration = Duration::from_secs(25);
/// Target for the time that a resumed watch takes to catch up.
const LONGEST_CATCH_UP: Duration = Duration::from_secs(2);
const MAX_SLOWDOWN_PERCENT: f64 = 20.0;
/// Number of clients that fill the event log.
const FILL_CLIENTS: &str = "256";

/// The events that each watcher subscribes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Watching {
    /// Each watcher follows a different node.
    OneNode,
    /// Each watcher follows the entire event log.
    Everything,
}

/// Options for `navarch-chaos watchers`.
#[derive(Args, Clone, Copy, Debug)]
pub struct WatchersOptions {
    /// Number of concurrent watchers
    #[arg(long, default_value_t = 1_000)]
    pub watchers: usize,
    /// Events that each watcher subscribes to
    #[arg(long, value_enum, default_value = "everything")]
    pub watching: Watching,
    /// Number of past events that a resumed watch must catch up on
    #[arg(long, default_value_t = 100_000)]
    pub events: u64,
    /// Number of writing clients
    #[arg(long, default_value_t = 16)]
    pub clients: usize,
    /// How long to write in each round, once without watchers and once with them
    #[arg(long, default_value = "5s", value_parser = parse_duration)]
    pub duration: Duration,
    /// Number of rounds; the median is reported
    #[arg(long, default_value_t = 5)]
    pub rounds: usize,
    /// Fail if the results miss Navarch's documented performance targets
    #[arg(long)]
    pub judge: bool,
}

/// The results of `navarch-chaos watchers`.
#[derive(Clone, Debug, Serialize)]
pub struct WatchersReport {
    /// The number of events that the resuming watcher had to catch up on.
    pub events: u64,
    /// The time that a resumed watch took to receive all past events, in seconds.
    pub catch_up_s: f64,
    /// The number of concurrent watchers.
    pub watchers: usize,
    /// The median writes per second without watchers.
    pub alone_per_s: f64,
    /// The median writes per second with watchers.
    pub watched_per_s: f64,
    /// The median slowdown of writes caused by the watchers, in percent.
    pub slower_percent: f64,
    /// The total bytes sent to the watchers.
    #[serde(rename = "told_bytes")]
    pub sent_bytes: u64,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Measures the catch-up time of a watch that resumes far behind, and the effect of many watchers
/// on write throughput.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn watchers(
    host: &Host,
    group: GroupOptions,
    options: WatchersOptions,
) -> Result<WatchersReport, ChaosError> {
    let program = group.program.clone();
    let group = Group::start(host, group).await?;
    let client = group.client()?;
    fill(&program, &group, &client, options.events).await?;
    let (events, catch_up) = catch_up(host, &client, options.events).await?;
    let (mut alone, mut watched, mut sent_bytes, mut failed) = (Vec::new(), Vec::new(), 0, 0);
    for round in 1..=options.rounds {
        let before = writes(&program, &group, options).await?;
        let subject = |number| match options.watching {
            Watching::Everything => String::new(),
            Watching::OneNode => format!("node/watched-{number}"),
        };
        let watcher_load = WatcherLoad::gather(host, &group, options.watchers, subject).await?;
        let with = writes(&program, &group, options).await?;
        sent_bytes += watcher_load.leave().await?;
        failed += before.failed + with.failed;
        alone.push(before.rate_per_s);
        watched.push(with.rate_per_s);
        progress::print_progress(round, options.rounds, "rounds");
    }
    let slower: Vec<_> = alone
        .iter()
        .zip(&watched)
        .map(|(alone, watched)| 100.0 * (1.0 - watched / alone))
        .collect();
    let mut report = WatchersReport {
        events,
        catch_up_s: millis(catch_up) / 1_000.0,
        watchers: options.watchers,
        alone_per_s: median(alone),
        watched_per_s: median(watched),
        slower_percent: (median(slower) * 10.0).round() / 10.0,
        sent_bytes,
        violations: Vec::new(),
    };
    report.violations = report.problems(options, failed);
    Ok(report)
}

/// Writes until the event log's last index reaches `events`.
async fn fill(
    program: &Path,
    group: &Group,
    client: &Client,
    events: u64,
) -> Result<(), ChaosError> {
    while log_bounds(client).await?.1 < events {
        let arguments = ["writes", "--clients", FILL_CLIENTS, "--duration", "5s"];
        bench::<Bench>(program, &group.addresses(), &arguments.map(str::to_owned)).await?;
    }
    Ok(())
}

/// Returns the indices of the oldest retained event and the newest event.
async fn log_bounds(client: &Client) -> Result<(u64, u64), ChaosError> {
    let request = api::ListEventsRequest { since: u64::MAX, ..Default::default() };
    let answer = client.call::<ListEvents>(request, &CallOptions::within(CALL_LIMIT)).await;
    let answer = answer.map_err(ChaosError::call("get the bounds of the event log"))?.message;
    Ok((answer.first_index, answer.last_index))
}

/// Starts a watch up to `events` events before the end of the event log. Returns the number of
/// events received and the time taken to reach the end.
async fn catch_up(
    host: &Host,
    client: &Client,
    events: u64,
) -> Result<(u64, Duration), ChaosError> {
    let (first, last) = log_bounds(client).await?;
    // The event log is also limited in bytes, so it may retain fewer events than requested.
    let since = last.saturating_sub(events).max(first.saturating_sub(1));
    let begun = host.clock.now();
    let request = api::WatchEventsRequest { since: Some(since), ..Default::default() };
    let stream = client.watch_events(request).await;
    let mut stream = stream.map_err(ChaosError::call("watch the event log"))?;
    let mut received = 0;
    while let Some(event) = stream.next().await {
        let event = event.map_err(|status| watcher(&status.to_string()))?;
        received += 1;
        if event.index >= last {
            return Ok((received, host.clock.now().since(begun)));
        }
    }
    Err(watcher("the event stream ended before the run finished"))
}

fn watcher(problem: &str) -> ChaosError {
    ChaosError::Tool { program: "a watcher".to_owned(), problem: problem.to_owned() }
}

async fn writes(
    program: &Path,
    group: &Group,
    WatchersOptions { clients, duration, .. }: WatchersOptions,
) -> Result<Bench, ChaosError> {
    let duration = format!("{}ms", duration.as_millis());
    let arguments = ["writes", "--clients", &clients.to_string(), "--duration", &duration];
    bench(program, &group.addresses(), &arguments.map(str::to_owned)).await
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(0.0)
}

impl WatchersReport {
    fn problems(&self, options: WatchersOptions, failed: u64) -> Vec<String> {
        let mut problems = Vec::new();
        if failed > 0 {
            problems.push(format!("{failed} writes failed"));
        }
        if options.watching == Watching::Everything && self.sent_bytes == 0 {
            problems.push("the watchers received no events".to_owned());
        }
        if options.judge && self.catch_up_s > LONGEST_CATCH_UP.as_secs_f64() {
            problems.push(format!(
                "catching up on {} events took {:.1} s; the target is {LONGEST_CATCH_UP:?}",
                self.events, self.catch_up_s
            ));
        }
        if options.judge && self.slower_percent > MAX_SLOWDOWN_PERCENT {
            problems.push(format!(
                "writes are {} % slower; the target is at most {MAX_SLOWDOWN_PERCENT} %",
                self.slower_percent
            ));
        }
        problems
    }
}

impl Report for WatchersReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        vec![
            row("resumed watch", format!("{} events in {:.2} s", self.events, self.catch_up_s)),
            row("writes without watchers", format!("{:.0}/s", self.alone_per_s)),
            row(
                &format!("writes with {} watchers", self.watchers),
                format!("{:.0}/s, {:.1} % slower", self.watched_per_s, self.slower_percent),
            ),
            row("sent to watchers", format!("{} MB", self.sent_bytes / 1_000_000)),
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_event_watch_benchmark_targets_are_violations_only_if_enforcement_is_enabled() {
        let options = |watching, judge| WatchersOptions {
            watchers: 1,
            watching,
            events: 1,
            clients: 1,
            duration: Duration::ZERO,
            rounds: 1,
            judge,
        };
        let report = |catch_up_s, slower_percent, sent_bytes| WatchersReport {
            events: 1,
            catch_up_s,
            watchers: 1,
            alone_per_s: 1.0,
            watched_per_s: 1.0,
            slower_percent,
            sent_bytes,
            violations: Vec::new(),
        };
        for (report, failed, problems) in [
            (report(2.0, 20.0, 1), 0, 0),
            (report(2.1, 20.0, 1), 0, 1),
            (report(2.0, 20.1, 0), 1, 3),
        ] {
            let found = report.problems(options(Watching::Everything, true), failed);
            assert_eq!(found.len(), problems, "{found:?}");
        }
        let report = report(9.0, 90.0, 0);
        assert!(report.problems(options(Watching::OneNode, false), 0).is_empty());
    }
}
