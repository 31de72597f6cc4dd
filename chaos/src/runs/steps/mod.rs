//! Crashes the leader at every controller step while the cloud returns ambiguous errors.
//!
//! | file | purpose |
//! |---|---|
//! | `crash_points` | the directory that configures where replicas crash |
//! | `foreign_machines`, `planted` | instances launched outside Navarch, and their names |
//! | `operations` | runs each kind of operation once, with a crash at each of its steps |
//! | `fleet_file`, `churn` | configure two pools, and generate random work for the controllers |
//! | `settle`, `steps_once` | wait for recovery and check the invariants |

mod churn;
mod crash_points;
mod fleet_file;
mod foreign_machines;
mod operations;
mod planted;
mod settle;
mod steps_once;

use std::{collections::BTreeMap, time::Duration};

use navarch_client::Client;
use navarch_host::Instant;
use rand::RngExt as _;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

pub use self::operations::{OperationResult, OperationsReport, operation_names, operation_steps};
use self::{churn::Churn, crash_points::CrashPoints, foreign_machines::ForeignMachines};
use super::progress;
use crate::{
    error::ChaosError,
    host::Host,
    invariants,
    proc::{CloudApi, Group, GroupOptions, http},
    record::InvariantRecord,
    report::{Report, millis_of},
    wait::until,
};

/// Timeout for a replica to become ready again.
const LIMIT: Duration = Duration::from_secs(60);
/// Minimum time to look for crash injection points, which are discovered as controllers reach them.
const WARM_UP: Duration = Duration::from_secs(30);
/// Maximum delay between random kills, in milliseconds.
const LONGEST_PAUSE_MS: u64 = 4_000;
/// Duration of a leader pause, several election timeouts long.
const FREEZE: Duration = Duration::from_secs(5);
/// The API faults that the fake cloud injects during the run, as JSON.
const FAULTS: &str = r#"{"seed": 7, "faults": [
    {"kind": "success_then_timeout", "rate": 0.1, "delay_ms": 300},
    {"kind": "delayed_commit", "rate": 0.1, "delay_ms": 700},
    {"kind": "error_before", "rate": 0.1},
    {"kind": "error_after", "rate": 0.1},
    {"kind": "rate_limited", "rate": 0.03, "delay_ms": 1000},
    {"kind": "no_capacity", "rate": 0.02},
    {"kind": "stale_list", "rate": 0.3, "delay_ms": 3000},
    {"kind": "spurious_404", "rate": 0.03},
    {"kind": "slow", "rate": 0.2, "delay_ms": 200}]}"#;

/// Options for `navarch-chaos steps`.
#[derive(Clone, Copy, Debug)]
pub struct StepsOptions {
    /// The maximum number of crash points to test, or `None` for all that are reached.
    pub points: Option<usize>,
    /// How long to wait for leaders to reach the crash injection points. Missed points are listed.
    pub limit: Duration,
    /// The duration of the final phase, which kills leaders at random.
    pub random: Duration,
    /// The cloud API used to launch instances.
    pub cloud: CloudApi,
}

/// Whether and when a leader crashed at one crash injection point.
#[derive(Clone, Debug, Serialize)]
pub struct CrashPointResult {
    /// The point's name: `controller.step.before` or `controller.step.after`.
    pub point: String,
    /// Milliseconds from enabling the crash point until a leader crashed there, if one did.
    pub after_ms: Option<u64>,
}

/// The results of `navarch-chaos steps`.
#[derive(Clone, Debug, Serialize)]
pub struct StepsReport {
    /// The crash test result for each kind of node operation. Only [`all_steps`] fills it in.
    pub operations: Vec<OperationResult>,
    /// The result for each crash point.
    pub points: Vec<CrashPointResult>,
    /// The number of leaders killed at random.
    pub random_kills: usize,
    /// The number of leaders paused until another was elected.
    pub freezes: usize,
    /// The number of changes made to pools and instances.
    pub deeds: usize,
    /// The number of instances launched.
    #[serde(rename = "bought")]
    pub launched: usize,
    /// The number of instances that Navarch terminated.
    pub ended: usize,
    /// Milliseconds from the last fault until the cloud matched instance records and pool targets.
    pub settled_ms: u64,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Runs [`operation_steps`] for every kind of operation, and then [`steps`].
///
/// # Errors
/// Fails if either run cannot be completed.
pub async fn all_steps(
    host: &Host,
    group: GroupOptions,
    options: StepsOptions,
) -> Result<StepsReport, ChaosError> {
    let OperationsReport { operations, mut violations } =
        operation_steps(host, &group, &operation_names()).await?;
    let mut report = steps(host, group, options).await?;
    violations.append(&mut report.violations);
    Ok(StepsReport { operations, violations, ..report })
}

/// Crashes the leader at each controller step and then at random, under fleet churn and cloud
/// faults. After recovery, compares the cloud, instance records and event log.
///
/// # Errors
/// Fails if the run cannot be completed or the fleet does not recover.
pub async fn steps(
    host: &Host,
    group: GroupOptions,
    options: StepsOptions,
) -> Result<StepsReport, ChaosError> {
    let folder = tempfile::tempdir().map_err(ChaosError::system("create a temporary directory"))?;
    let points = CrashPoints::new(folder.path().join("crash-points"))?;
    let first =
        CloudApi::sections(folder.path()).map_err(ChaosError::system("write the join key"))?;
    let group = fleet_file::prepared(group, &points, options.cloud, &first);
    let mut group = Group::start(host, group).await?;
    let client = group.client()?;
    let mut run = Run {
        host,
        points,
        group: &mut group,
        armed: BTreeMap::new(),
        struck: Vec::new(),
        restarts: 0,
        random_kills: 0,
        freezes: 0,
    };
    let planted = run.plant(&client).await?;
    let stop = CancellationToken::new();
    let churn = Churn {
        host: host.clone(),
        client: client.clone(),
        cloud: run.group.cloud_address(),
        foreign: planted.foreign.clone(),
        cluster_id: planted.cluster_id.clone(),
        // Fleet changes are slowed on Lambda Cloud, which allows one launch every 12 s.
        pause: Duration::from_secs(if options.cloud == CloudApi::Lambda { 12 } else { 0 }),
    };
    run.begin_faults(&churn).await?;
    let churn = tokio::spawn(churn.run(stop.clone()));
    let done = run.run_faults(options).await;
    stop.cancel();
    let deeds = churn.await.unwrap_or_default();
    done?;
    run.set_faults(r#"{"faults": []}"#).await?;
    let (points, random_kills, freezes) = (run.struck, run.random_kills, run.freezes);
    let settled = settle::settle(host, &mut group, &client, &planted.foreign_machine).await;
    let violations = settled.as_ref().map(|settled| invariants::unmet(&settled.invariants));
    if violations.as_ref().map_or(true, |violations| !violations.is_empty()) {
        eprintln!("the group's files are kept in {}", group.keep_files().display());
    }
    let violations = violations.unwrap_or_default();
    let settle::Settled { launched, ended, settled_ms, invariants } = settled?;
    Ok(StepsReport {
        operations: Vec::new(),
        points,
        random_kills,
        freezes,
        deeds,
        launched,
        ended,
        settled_ms,
        invariants,
        violations,
    })
}

/// Instances launched outside Navarch. Those with this cluster's tag must be terminated.
struct Planted {
    /// The client that launches instances directly at the fake cloud.
    foreign: ForeignMachines,
    /// The cluster ID, which tags Navarch's instances.
    cluster_id: String,
    /// An instance with another cluster's tag, which must be left alone.
    foreign_machine: String,
}

struct Run<'a> {
    host: &'a Host,
    points: CrashPoints,
    group: &'a mut Group,
    /// The points at which a leader crash is pending, each with the time when it was requested.
    armed: BTreeMap<String, Instant>,
    struck: Vec<CrashPointResult>,
    /// The number of replica restarts so far. Each injected crash needs one restart.
    restarts: usize,
    random_kills: usize,
    freezes: usize,
}

impl Run<'_> {
    async fn run_faults(&mut self, options: StepsOptions) -> Result<(), ChaosError> {
        self.run_points(options).await?;
        let mut idle = Vec::new();
        for (point, armed_at) in std::mem::take(&mut self.armed) {
            // Each injected crash that has not happened yet is canceled by deleting the file that
            // requests it. If it is already gone, a leader has consumed it and is about to crash.
            if self.points.disarm(&point)? {
                idle.push(CrashPointResult { point, after_ms: None });
            } else {
                self.armed.insert(point, armed_at);
            }
        }
        let deadline = self.host.clock.now() + LIMIT;
        self.restart_crashed()?;
        while self.restarts < self.struck.len() && self.host.clock.now() < deadline {
            self.host.clock.sleep(Duration::from_millis(20)).await;
            self.restart_crashed()?;
        }
        self.struck.append(&mut idle);
        self.group.wait_all_ready(LIMIT).await?;
        let until = self.host.clock.now() + options.random;
        while self.host.clock.now() < until {
            self.kill_at_random().await?;
            self.freeze_at_random().await?;
        }
        Ok(())
    }

    /// Crashes a leader once at each crash injection point that the controllers reach.
    async fn run_points(&mut self, options: StepsOptions) -> Result<(), ChaosError> {
        let start = self.host.clock.now();
        loop {
            let elapsed = self.host.clock.now().since(start);
            let enough = options.points.is_some_and(|most| self.struck.len() >= most);
            let all = self.armed.is_empty() && !self.struck.is_empty() && elapsed > WARM_UP;
            if enough || all || elapsed > options.limit {
                return Ok(());
            }
            for point in self.points.seen()? {
                let known = self.armed.contains_key(&point)
                    || self.struck.iter().any(|struck| struck.point == point);
                if !known {
                    self.points.arm(&point)?;
                    self.armed.insert(point, self.host.clock.now());
                }
            }
            self.host.clock.sleep(Duration::from_millis(20)).await;
            self.restart_crashed()?;
        }
    }

    /// Records triggered crash points and restarts the crashed replicas.
    fn restart_crashed(&mut self) -> Result<(), ChaosError> {
        let now = self.host.clock.now();
        let struck = |point: &String, _: &mut Instant| !self.points.is_armed(point);
        for (point, armed_at) in self.armed.extract_if(.., struck) {
            let after_ms = millis_of(now.since(armed_at));
            progress::print_progress(
                self.struck.len() + 1,
                0,
                &format!("{point} after {after_ms} ms"),
            );
            self.struck.push(CrashPointResult { point, after_ms: Some(after_ms) });
        }
        // The restarted replicas are not awaited, because further crashes may break the quorum that
        // they need to become ready.
        while let Some(index) = self.group.ended() {
            self.group.start_replica(index)?;
            self.restarts += 1;
        }
        Ok(())
    }

    async fn kill_at_random(&mut self) -> Result<(), ChaosError> {
        let pause_ms = rand::rng().random_range(0..=LONGEST_PAUSE_MS);
        self.host.clock.sleep(Duration::from_millis(pause_ms)).await;
        let leader = self.group.leader(LIMIT).await?;
        self.group.kill(leader).await?;
        self.group.restart_and_wait(leader, LIMIT).await?;
        self.random_kills += 1;
        progress::print_progress(self.random_kills, 0, "leaders killed at random times");
        Ok(())
    }

    /// Pauses the leader long enough for another to be elected, then resumes it.
    async fn freeze_at_random(&mut self) -> Result<(), ChaosError> {
        let pause_ms = rand::rng().random_range(0..=LONGEST_PAUSE_MS);
        self.host.clock.sleep(Duration::from_millis(pause_ms)).await;
        let leader = self.group.leader(LIMIT).await?;
        self.group.pause(leader)?;
        self.host.clock.sleep(FREEZE).await;
        self.group.resume(leader)?;
        self.group.wait_all_ready(LIMIT).await?;
        self.freezes += 1;
        progress::print_progress(self.freezes, 0, "leaders paused");
        Ok(())
    }

    /// Enables cloud faults once the pools reach their minimum size. The wait is needed because, on
    /// a cloud without idempotency keys, no launch completes while leaders keep crashing.
    async fn begin_faults(&self, churn: &Churn) -> Result<(), ChaosError> {
        until(self.host, "launch of the pool's first three instances", LIMIT * 2, || async {
            let running = churn.running().await.len();
            if running >= 3 { Ok(()) } else { Err(format!("{running} are running")) }
        })
        .await?;
        self.set_faults(FAULTS).await
    }

    async fn set_faults(&self, plan: &str) -> Result<(), ChaosError> {
        let cloud = self.group.cloud_address();
        until(self.host, "configuration of the fake cloud's faults", LIMIT, || async {
            let answer = http::put(self.host, &cloud, "/v1/faults", plan, LIMIT).await?;
            if answer.status == 200 { Ok(()) } else { Err(answer.body) }
        })
        .await
    }

    /// Launches two instances directly at the cloud, bypassing Navarch.
    async fn plant(&self, client: &Client) -> Result<Planted, ChaosError> {
        let cluster_id = settle::cluster_id(self.host, client).await?;
        let foreign = ForeignMachines::new(self.host, &self.group.cloud_address())?;
        foreign.launch("planted-ours", &cluster_id).await?;
        let foreign_machine = foreign.launch("planted-theirs", "another-group").await?;
        Ok(Planted { foreign, cluster_id, foreign_machine })
    }
}

impl Report for StepsReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let point = |struck: &CrashPointResult| {
            let after = struck.after_ms.map_or("crash point was not reached".to_owned(), |ms| {
                format!("leader crashed after {ms} ms")
            });
            vec![struck.point.clone(), after]
        };
        let operations = self.operations.iter().map(OperationResult::row);
        let mut rows: Vec<_> = operations.chain(self.points.iter().map(point)).collect();
        let dead = self.points.iter().filter(|struck| struck.after_ms.is_some()).count();
        rows.extend(
            [
                ("crash points", format!("{dead} of {} triggered", self.points.len())),
                ("leaders killed at random times", self.random_kills.to_string()),
                ("leaders paused", self.freezes.to_string()),
                ("changes that the test made to the fleet", self.deeds.to_string()),
                ("instances launched", format!("{}, one per launch request", self.launched)),
                (
                    "instances terminated",
                    format!("{}, each with a termination reason in the event log", self.ended),
                ),
                ("time to converge", format!("{} ms", self.settled_ms)),
            ]
            .map(|(name, value)| vec![name.to_owned(), value]),
        );
        rows.extend(self.invariants.iter().map(InvariantRecord::row));
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
