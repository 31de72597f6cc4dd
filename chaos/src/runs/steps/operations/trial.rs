use std::{sync::OnceLock, time::Duration};

use navarch_client::{
    Client,
    rpc::{RepairNode, ScalePool},
};
use navarch_proto::api;
use tokio::sync::Mutex;

use super::{
    OperationResult,
    cases::{Case, REFUSED, Trigger},
    verdict::{self, ORPHAN},
};
use crate::{
    error::ChaosError,
    evidence::{
        group,
        operations::{OperationLog, operations},
    },
    host::Host,
    load::journal,
    node_calls::{self, call},
    proc::{FleetFile, Group, GroupOptions},
    report::millis_of,
    runs::steps::{LIMIT, crash_points::CrashPoints, foreign_machines::ForeignMachines, settle},
    stand_in::StandIn,
    wait::until,
};

const POOL: &str = "subject";
/// Timeout for a node operation to reach its next stage. It is long because each new leader waits
/// ten heartbeat timeouts before it declares a fleet's only node lost.
const OPERATION_LIMIT: Duration = Duration::from_secs(300);
/// Timeout for each stage of an operation on an orphaned instance. Each new leader must first see
/// the instance in two cloud listings over a minute apart.
const ORPHAN_LIMIT: Duration = Duration::from_secs(600);
/// Interval between reads of the event log.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The repair steps, each of which is followed by the `verify` step.
const REPAIRS: [&str; 4] = ["reset-gpu", "reboot", "restart", "repair-host"];

/// Tests one kind of node operation on a new replica group. Returns the result and any violations.
pub(super) async fn run(
    host: &Host,
    options: &GroupOptions,
    case: &Case,
) -> Result<(OperationResult, Vec<String>), ChaosError> {
    let start = host.clock.now();
    let folder = tempfile::tempdir().map_err(ChaosError::system("create a temporary directory"))?;
    let points = CrashPoints::new(folder.path().join("crash-points"))?;
    let group = Group::start(host, prepared(options.clone(), &points, case)).await?;
    let (client, cloud) = (group.client()?, group.cloud_address());
    let trial = Trial {
        host,
        case,
        points,
        client,
        cloud,
        group: Mutex::new(group),
        agent: OnceLock::new(),
    };
    let (mut crashes, mut violations) = (Vec::new(), Vec::new());
    let driven = tokio::select! {
        driven = trial.drive(&mut crashes) => driven,
        failed = trial.restart_crashed() => failed,
    };
    violations.extend(driven.err().map(|error| error.to_string()));
    for point in case.points() {
        if !trial.points.disarm(&point)? {
            crashes.push(point);
        } else if case.required_points().contains(&point) {
            violations.push(format!("no leader reached the crash point {point}"));
        }
    }
    let mut group = trial.group.into_inner();
    let judged = verdict::judge(host, &mut group, case, &mut violations).await;
    if judged.is_err() || !violations.is_empty() {
        eprintln!("{}: the group's files are kept in {}", case.name, group.keep_files().display());
    }
    let took_ms = millis_of(host.clock.now().since(start));
    let result =
        OperationResult { name: case.name.to_owned(), crashes, operations: judged?, took_ms };
    Ok((result, violations))
}

struct Trial<'a> {
    host: &'a Host,
    case: &'a Case,
    points: CrashPoints,
    client: Client,
    /// The fake cloud's `host:port`.
    cloud: String,
    group: Mutex<Group>,
    /// The harness's substitute agent, which must send heartbeats until the results are checked.
    agent: OnceLock<StandIn>,
}

impl Trial<'_> {
    /// Restarts every replica that crashes. Returns only if a restart fails.
    async fn restart_crashed(&self) -> Result<(), ChaosError> {
        loop {
            self.host.clock.sleep(Duration::from_millis(20)).await;
            let mut group = self.group.lock().await;
            while let Some(index) = group.ended() {
                group.start_replica(index)?;
            }
        }
    }

    /// Starts the operation and waits for it to end. Appends to `kills` the name of each point at
    /// which the harness killed the leader.
    async fn drive(&self, kills: &mut Vec<String>) -> Result<(), ChaosError> {
        let node_id = self.launch().await?;
        if self.case.has_stand_in {
            let agent = StandIn::start(self.host, &self.client, &self.cloud, &node_id).await?;
            self.agent.get_or_init(|| agent);
        }
        self.trigger(&node_id).await?;
        if let Some(agent) = self.agent.get() {
            let command_id = agent.receive(self.case.repair).await?;
            self.kill_leader().await?;
            kills.push(format!("{}.running", self.case.repair));
            agent.begin(&command_id).await?;
            self.kill_leader().await?;
            kills.push(format!("{}.accepted", self.case.repair));
            agent.acknowledge(&command_id).await?;
        }
        if self.case.trigger == Trigger::SilenceUntilLastCrash {
            self.wait_for_crashes().await?;
            self.group.lock().await.leader(LIMIT).await?;
            node_calls::set_agent_running(self.host, &self.cloud, &node_id, true).await?;
        }
        let is_verifying = |log: &OperationLog<'_>| {
            let last = log.steps.last();
            last.is_some_and(|(step, result)| REPAIRS.contains(step) && *result == "succeeded")
        };
        // The `verify` step is completed by an agent's health report, not by a controller, so it
        // has no crash point and the harness kills the leader instead.
        if self.wait_for("verification or end of the operation", is_verifying).await? {
            self.kill_leader().await?;
            kills.push("verify.before".to_owned());
            node_calls::report_health(&self.client, &node_id, None).await?;
            self.kill_leader().await?;
            kills.push("verify.after".to_owned());
            self.wait_for("end of the operation", |_| false).await?;
        }
        self.wait_for_crashes().await
    }

    fn arm(&self) -> Result<(), ChaosError> {
        self.case.points().iter().try_for_each(|point| self.points.arm(point))
    }

    /// Launches the machine under test and enables the test case's leader crashes. Returns the ID
    /// of the machine's node.
    async fn launch(&self) -> Result<String, ChaosError> {
        let Self { host, client, cloud, .. } = self;
        // The pool may not exist yet, because a new replica group applies its configuration only
        // once it has a leader.
        until(host, "creation of the pool", LIMIT, || async {
            let pools = group::pools(client).await.map_err(|error| error.to_string())?;
            if pools.is_empty() { Err("there is no pool".to_owned()) } else { Ok(()) }
        })
        .await?;
        if self.case.trigger == Trigger::Orphan {
            let cluster_id = settle::cluster_id(host, client).await?;
            self.arm()?;
            return ForeignMachines::new(host, cloud)?.launch(ORPHAN, &cluster_id).await;
        }
        // Crash points are enabled only after the first machine is running, so that its launch does
        // not trigger the crashes meant for its replacement. The preflight case enables them
        // earlier, because it tests the first launch.
        let is_subject = self.case.trigger == Trigger::Preflight;
        if is_subject {
            self.arm()?;
        }
        self.scale(1).await?;
        let [node_id] = node_calls::running_nodes(host, client, POOL).await?;
        if !is_subject {
            self.arm()?;
        }
        Ok(node_id)
    }

    /// Causes the event that starts the node operation under test, unless the machine's launch has
    /// already started the operation.
    async fn trigger(&self, node_id: &str) -> Result<(), ChaosError> {
        let Self { host, client, cloud, .. } = self;
        let report = |event| node_calls::report_health(client, node_id, Some(event));
        match self.case.trigger {
            Trigger::Xid(code) => report(node_calls::xid(code)).await,
            Trigger::Notice => report(node_calls::near_notice(host)).await,
            Trigger::Silence | Trigger::SilenceUntilLastCrash => {
                node_calls::set_agent_running(host, cloud, node_id, false).await
            }
            Trigger::Repair(action) => {
                let (node_id, action) = (node_id.to_owned(), action.to_owned());
                let request = api::RepairNodeRequest { node_id, action, ..Default::default() };
                call::<RepairNode>(client, "request a repair", request).await.map(drop)
            }
            Trigger::ScaleToZero => self.scale(0).await,
            Trigger::ScaleToZeroWithRefusals => {
                node_calls::set_cloud_refusing(host, cloud, true).await?;
                self.scale(0).await?;
                until(host, "a refused termination", OPERATION_LIMIT, || async {
                    if self.points.is_armed(REFUSED) {
                        Err(format!("{REFUSED} is still armed"))
                    } else {
                        Ok(())
                    }
                })
                .await?;
                node_calls::set_cloud_refusing(host, cloud, false).await
            }
            Trigger::Preflight | Trigger::Orphan => Ok(()),
        }
    }

    async fn scale(&self, nodes: u32) -> Result<(), ChaosError> {
        let request = api::ScalePoolRequest { name: POOL.to_owned(), nodes, ..Default::default() };
        call::<ScalePool>(&self.client, "scale the pool", request).await.map(drop)
    }

    /// Waits until the first node operation in the event log satisfies `wanted` or has ended.
    /// Returns whether the operation is still in progress.
    async fn wait_for(
        &self,
        what: &str,
        wanted: impl Fn(&OperationLog<'_>) -> bool,
    ) -> Result<bool, ChaosError> {
        let limit =
            if self.case.trigger == Trigger::Orphan { ORPHAN_LIMIT } else { OPERATION_LIMIT };
        until(self.host, what, limit, || async {
            self.host.clock.sleep(POLL_INTERVAL).await;
            let events = journal(&self.client, 0).await.map_err(|error| error.to_string())?;
            match operations(&events).first() {
                Some(log) if log.end.is_some() || wanted(log) => Ok(log.end.is_none()),
                Some(log) => Err(log.line()),
                None => Err("there is no operation".to_owned()),
            }
        })
        .await
    }

    /// Waits until a leader has crashed at every crash point that the test case requires.
    async fn wait_for_crashes(&self) -> Result<(), ChaosError> {
        until(self.host, "a crash at every point", OPERATION_LIMIT, || async {
            let armed =
                self.case.required_points().into_iter().find(|point| self.points.is_armed(point));
            armed.map_or(Ok(()), |point| Err(format!("{point} is still armed")))
        })
        .await
    }

    async fn kill_leader(&self) -> Result<(), ChaosError> {
        let mut group = self.group.lock().await;
        let leader = group.leader(LIMIT).await?;
        group.kill(leader).await?;
        group.start_replica(leader)
    }
}

/// Configures one pool. Agents send no periodic health reports, so that the verification after a
/// repair waits for a report from the harness.
fn prepared(group: GroupOptions, points: &CrashPoints, case: &Case) -> GroupOptions {
    let server = [
        "heartbeat_interval: 500ms",
        "heartbeat_timeout: 5s",
        "health_check_interval: 24h",
        // The circuit breaker is disabled, because a failure of the pool's only node would open it.
        "breaker: {open_above_percent: 100}",
    ];
    let preflight = if case.trigger == Trigger::Preflight { ", preflight: check-gpus" } else { "" };
    let repair = case.repair;
    let sections = format!(
        "
instance_manager: {{orphan_sweep_interval: 5s, orphan_min_age: 10s, min_ready_time: 1s, launch_backoff: 100ms}}
providers:
  cloud: {{type: http, url: 'http://{{cloud}}'}}
pools:
  {POOL}:
    provider: cloud
    instance_type: h100-8x
    labels: {{repairs: 'reset-gpu,reboot'}}
    min_nodes: 0
    max_nodes: 2
    health: {{unhealthy_after: 1, repair: [{repair}]{preflight}}}
"
    );
    GroupOptions {
        directory: group.directory.map(|directory| directory.join(case.name)),
        fleet: FleetFile { server: server.map(str::to_owned).into(), sections },
        cloud: Some(
            ["--boot-delay", "200ms", "--shutdown-delay", "200ms"].map(str::to_owned).into(),
        ),
        environment: group.environment.into_iter().chain([points.environment()]).collect(),
        ..group
    }
}
