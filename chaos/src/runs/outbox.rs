use std::{
    collections::{BTreeMap, BTreeSet},
    fs::OpenOptions,
    io::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use navarch_config::parse_duration;
use navarch_host::{Mutex, MutexGuard};
use navarch_proto::{api, frame};
use serde::Serialize;

use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    proc::{Agents, Exchange, FleetFile, Group, GroupOptions},
    report::Report,
    wait::until,
};

/// Timeout for the first events to arrive after the agents start.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Timeout for all events to arrive after reconnection. Agents retry about once a minute after a
/// long outage.
const HEAL_LIMIT: Duration = Duration::from_secs(240);
/// The gRPC method that carries health events.
const REPORT_HEALTH: &str = "/navarch.ControlPlaneService/ReportHealth";
/// Number of health events that each agent reports before it is disconnected.
const BEFORE: u32 = 3;

/// Options for `navarch-chaos outbox`.
#[derive(Args, Clone, Copy, Debug)]
pub struct OutboxOptions {
    /// Number of agent processes
    #[arg(long, default_value_t = 2)]
    pub agents: usize,
    /// How long the agents are disconnected from all replicas
    #[arg(long, default_value = "10m", value_parser = parse_duration)]
    pub cut: Duration,
    /// Number of XIDs per node, spread evenly over the disconnection
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    pub events: u32,
    /// Number of times to kill each agent with SIGKILL while disconnected; it stays down briefly
    /// each time
    #[arg(long, default_value_t = 3)]
    pub kills: u32,
}

/// The results of `navarch-chaos outbox`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct OutboxReport {
    /// The number of agents.
    pub agents: usize,
    /// How long the agents were disconnected, in seconds.
    pub cut_s: f64,
    /// The total number of agent kills.
    pub kills: u32,
    /// The number of XIDs written to the kernel logs.
    pub written: usize,
    /// The number of XIDs whose report was acknowledged.
    pub acknowledged: usize,
    /// The number of XIDs that were acknowledged more than once.
    pub repeated: usize,
    /// The time from reconnection until the last XID was acknowledged, in seconds.
    pub delivered_after_s: f64,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Maps each XID, identified by its node and a unique `pid=` marker, to the event IDs under which
/// it was acknowledged.
type Acknowledged = BTreeMap<(String, String), Vec<String>>;

#[derive(Default)]
struct ReportLog(Mutex<Acknowledged>);

/// Disconnects and kills agents while XIDs occur, then uses the proxies to check that the group
/// acknowledged every event.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn outbox(
    host: &Host,
    group: GroupOptions,
    options: OutboxOptions,
) -> Result<OutboxReport, ChaosError> {
    let program = group.program.clone();
    let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 24h", "health_check_interval: 5s"];
    let fleet = FleetFile { server: server.map(str::to_owned).into(), sections: String::new() };
    let group = Group::start(host, GroupOptions { fleet, ..group }).await?;
    let arguments = |directory: &Path| {
        let log = kernel_log(directory).display().to_string();
        ["--fake-gpus", "8", "--kmsg", &log].map(str::to_owned).into()
    };
    let seen = Arc::new(ReportLog::default());
    let observer = {
        let seen = Arc::clone(&seen);
        Arc::new(move |exchange| seen.record(&exchange))
    };
    let count = options.agents;
    let mut agents = Agents::prepare(host, &group, &program, count, observer, arguments).await?;
    let mut written = BTreeSet::new();
    for agent in agents.all() {
        append(&agent.directory, "")?;
    }
    agents.start()?;
    begin(host, &agents, &mut written, &seen).await?;
    agents.cut(true);
    inject_faults(host, &mut agents, options, &mut written).await?;
    agents.start()?;
    agents.cut(false);
    let healed = host.clock.now();
    let all =
        until(host, "acknowledgment of all health events by the control plane", HEAL_LIMIT, || {
            let missing = seen.missing(&written).len();
            std::future::ready(if missing == 0 {
                Ok(())
            } else {
                Err(format!("{missing} missing"))
            })
        });
    // A timeout while waiting for the agents' health events is ignored, because missing events are
    // reported as violations below.
    let _ = all.await;
    let delivered_after = host.clock.now().since(healed);
    let mut report = build_report(&written, &seen.lock());
    report.agents = options.agents;
    report.cut_s = options.cut.as_secs_f64();
    report.kills = options.kills * u32::try_from(options.agents).unwrap_or(u32::MAX);
    report.delivered_after_s = delivered_after.as_secs_f64();
    Ok(report)
}

fn kernel_log(directory: &Path) -> PathBuf {
    directory.join("kmsg")
}

fn append(directory: &Path, text: &str) -> Result<(), ChaosError> {
    let file = OpenOptions::new().create(true).append(true).open(kernel_log(directory));
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(ChaosError::system("write a kernel log"))
}

/// Appends the test's `number`th XID error to a node's kernel log, in the NVIDIA driver's format.
fn write_xid(
    node: &str,
    directory: &Path,
    number: u32,
    written: &mut BTreeSet<(String, String)>,
) -> Result<(), ChaosError> {
    let (code, bus) = ([31, 43, 63, 94][number as usize % 4], number % 8 + 1);
    let mark = format!("pid={}", 10_000 + number);
    let line = format!(
        "4,{number},{number}000,-;NVRM: Xid (PCI:0000:{bus:02x}:00): {code}, {mark}, name=job, Ch 00000008\n"
    );
    // A real kernel log has unrelated lines between XIDs.
    append(directory, &format!("6,{number},{number}000,-;usb 1-1: new device\n{line}"))?;
    written.insert((node.to_owned(), mark));
    Ok(())
}

/// Writes the initial events and waits for their delivery. Each agent must open its kernel log
/// before the events are written, because an agent starts reading a new log at the end.
async fn begin(
    host: &Host,
    agents: &Agents,
    written: &mut BTreeSet<(String, String)>,
    seen: &ReportLog,
) -> Result<(), ChaosError> {
    for agent in agents.all() {
        let queue = agent.directory.join("state/events.queue");
        until(host, "startup of the agent's kernel log reader", START_LIMIT, || {
            let begun = queue.metadata().is_ok_and(|queue| queue.len() > 0);
            std::future::ready(if begun { Ok(()) } else { Err("not started".to_owned()) })
        })
        .await?;
        for number in 0..BEFORE {
            write_xid(&agent.node_id, &agent.directory, number, written)?;
        }
    }
    let written = &*written;
    until(host, "delivery of the agents' first health events", START_LIMIT, || {
        let missing = seen.missing(written).len();
        std::future::ready(if missing == 0 { Ok(()) } else { Err(format!("{missing} missing")) })
    })
    .await
}

/// Generates XID errors while the agents are disconnected, and repeatedly kills and restarts each
/// agent.
async fn inject_faults(
    host: &Host,
    agents: &mut Agents,
    options: OutboxOptions,
    written: &mut BTreeSet<(String, String)>,
) -> Result<(), ChaosError> {
    let began = host.clock.now();
    // In each kill-and-restart cycle, an agent runs for three quarters of the time and is down for
    // the last quarter.
    let round = options.events.div_ceil(options.kills + 1).max(1);
    for number in 0..options.events {
        host.clock.sleep_until(began + options.cut * number / options.events).await;
        let (step, of_round) = (number / round, number % round);
        for agent in agents.all_mut() {
            let dies = step < options.kills && of_round == round * 3 / 4;
            if dies && agent.process.id().is_some() {
                agent.process.kill().await?;
            }
            if of_round == 0 && agent.process.id().is_none() {
                agent.process.start()?;
            }
            write_xid(&agent.node_id, &agent.directory, BEFORE + number, written)?;
        }
        if of_round == 0 {
            progress::print_progress(number as usize, options.events as usize, "events per node");
        }
    }
    host.clock.sleep_until(began + options.cut).await;
    Ok(())
}

impl ReportLog {
    fn record(&self, exchange: &Exchange) {
        if exchange.path != REPORT_HEALTH || !exchange.accepted {
            return;
        }
        let Ok(report) = frame::decode::<api::ReportHealthRequest>(exchange.request.clone()) else {
            return;
        };
        let mut seen = self.lock();
        for event in report.events {
            let mark = event.message.split([' ', ',']).find(|word| word.starts_with("pid="));
            let key = (report.node_id.clone(), mark.unwrap_or("no mark").to_owned());
            seen.entry(key).or_default().push(event.event_id);
        }
    }

    fn missing(&self, written: &BTreeSet<(String, String)>) -> Vec<(String, String)> {
        let seen = self.lock();
        written.iter().filter(|key| !seen.contains_key(*key)).cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Acknowledged> {
        self.0.lock()
    }
}

fn build_report(written: &BTreeSet<(String, String)>, seen: &Acknowledged) -> OutboxReport {
    let mut report = OutboxReport { written: written.len(), ..OutboxReport::default() };
    let mut owners: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for key @ (node, mark) in written {
        let Some(ids) = seen.get(key) else {
            report.violations.push(format!("the XID {mark} of {node} was never acknowledged"));
            continue;
        };
        report.acknowledged += 1;
        report.repeated += usize::from(ids.len() > 1);
        let distinct: BTreeSet<_> = ids.iter().map(String::as_str).collect();
        if distinct.len() != 1 || distinct.contains("") {
            report.violations.push(format!(
                "the XID {mark} of {node} should have one event ID, but has {distinct:?}"
            ));
        }
        for id in distinct {
            if let Some(other) = owners.insert((node, id), mark) {
                let both = format!("the XIDs {other} and {mark} of {node} share the id {id}");
                report.violations.push(both);
            }
        }
    }
    let unexpected = seen.keys().filter(|key| !written.contains(*key));
    let describe = |(node, mark): &(String, String)| {
        format!("{node} reported an XID that never occurred: {mark}")
    };
    report.violations.extend(unexpected.map(describe));
    report
}

impl Report for OutboxReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        vec![
            row("agents", self.agents.to_string()),
            row("disconnected for", format!("{:.0} s", self.cut_s)),
            row("agents killed with SIGKILL", self.kills.to_string()),
            row("XID errors written to the kernel logs", self.written.to_string()),
            row("XIDs acknowledged", self.acknowledged.to_string()),
            row("XIDs acknowledged more than once", self.repeated.to_string()),
            row(
                "time from reconnection to the last event's delivery",
                format!("{:.1} s", self.delivered_after_s),
            ),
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
    fn each_gpu_xid_error_must_be_acknowledged_under_exactly_one_unique_event_id() {
        let key = |mark: &str| ("n".to_owned(), mark.to_owned());
        let written: BTreeSet<_> = ["pid=1", "pid=2", "pid=3", "pid=4"].map(key).into();
        let ids = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
        let good = |mark: &str| (key(mark), ids(&[mark]));
        let mut seen: Acknowledged = ["pid=1", "pid=2", "pid=3", "pid=4"].map(good).into();
        seen.insert(key("pid=2"), ids(&["pid=2", "pid=2"]));
        let report = build_report(&written, &seen);
        assert_eq!((report.acknowledged, report.repeated, report.violations), (4, 1, vec![]));
        seen.remove(&key("pid=1"));
        seen.insert(key("pid=2"), ids(&["a", "b"]));
        seen.insert(key("pid=3"), ids(&["pid=4"]));
        seen.insert(key("pid=9"), ids(&["pid=9"]));
        assert_eq!(build_report(&written, &seen).violations.len(), 4);
    }
}
