//! `navarch dev inject`, which injects faults into the local group that runs in a data directory.
//! It affects only that group and its simulated machines.

use std::{collections::BTreeMap, fs};

use clap::{Args, ValueEnum};
use navarch_client::rpc::ReportHealth;
use navarch_outbound::{Trust, exchange};
use navarch_proto::api::{self, HealthEvent, HealthEventType, NodeInfo, NodeStatus};
use navarch_util::counted;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::plan::{Plan, ReplicaPlan};
use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    node::list,
    status,
};

/// The default XID to inject: an uncontained memory error, which a GPU reset repairs.
const DEFAULT_XID: u32 = 95;
/// The notice period of a simulated spot interruption, which is the same as on AWS.
const SPOT_NOTICE_SECONDS: u64 = 120;

#[derive(Clone, Debug, Args)]
pub(super) struct InjectArguments {
    /// Fault to cause
    #[arg(value_enum)]
    fault: Fault,
    /// Node to affect [default: an active node in the largest rack]
    node: Option<String>,
    /// With `xid`: the driver's error code, such as 79, which needs a reboot [default: 95]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    code: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Fault {
    /// A GPU reports a driver error
    Xid,
    /// An InfiniBand port stays down until the machine reboots
    #[value(alias = "port-down")]
    DeadPort,
    /// The cloud announces that it will reclaim the machine in two minutes
    SpotNotice,
    /// Every machine in the node's rack loses power
    DarkRack,
    /// Machines that lost power start again
    PowerOn,
    /// The leader's process is killed
    KillLeader,
}

fn rack(node: &NodeInfo) -> &str {
    node.location.as_ref().map_or("", |location| &location.path)
}

impl InjectArguments {
    pub(super) async fn run(
        mut self,
        plan: &Plan,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        if self.code.is_some() && self.fault != Fault::Xid {
            return Err(Failure::usage("--code applies only to the fault `xid`; remove it"));
        }
        if self.node.is_some() && matches!(self.fault, Fault::KillLeader | Fault::PowerOn) {
            return Err(Failure::usage(
                "this fault does not apply to a node; remove the node argument",
            ));
        }
        invocation.settings.endpoints = plan.replicas.iter().map(ReplicaPlan::address).collect();
        invocation.settings.ca_file = None;
        if !plan.replicas.iter().any(|replica| process(plan, replica).is_some()) {
            return Err(Failure::new(
                FailureKind::Unreachable,
                format!(
                    "the `navarch dev` replica group in {} is not running",
                    plan.directory.display()
                ),
            )
            .help("start it with `navarch dev`"));
        }
        if let Some(name) = &mut self.node {
            *name = crate::node::resolve::one(name, invocation).await?;
        }
        let (text, affected) = match self.fault {
            Fault::KillLeader => kill_leader(plan, invocation).await?,
            Fault::PowerOn => {
                let ids: Vec<String> = serde_json::from_value(
                    call_cloud(plan, "power-on", json!({}), invocation).await?,
                )
                .unwrap_or_default();
                (format!("{} machines are starting again", ids.len()), ids)
            }
            _ => self.on_nodes(plan, invocation).await?,
        };
        invocation.printer.result(&text, &affected.join("\n"), &json!({"affected": affected}))
    }

    async fn on_nodes(
        &self,
        plan: &Plan,
        invocation: &Invocation,
    ) -> Result<(String, Vec<String>), Failure> {
        let mut nodes = list::nodes(Default::default(), invocation).await?;
        nodes.retain(|node| {
            node.status() != NodeStatus::Terminated
                && node.metadata.as_ref().is_some_and(|one| one.kernel_version == "simulated")
        });
        let node = self.choose(&nodes)?;
        let id = &node.node_id;
        let what = match self.fault {
            Fault::DarkRack => return dark_rack(plan, node, &nodes, invocation).await,
            Fault::DeadPort => {
                call_cloud(plan, &format!("instances/{id}/dead-port"), json!({}), invocation)
                    .await?;
                "a port is down".to_owned()
            }
            _ => {
                let event = if self.fault == Fault::Xid {
                    xid(node, self.code.unwrap_or(DEFAULT_XID))
                } else {
                    spot_notice(invocation.clock.wall_ms())
                };
                let what = event.message.clone();
                let request = api::ReportHealthRequest {
                    node_id: id.clone(),
                    events: vec![event],
                    ..Default::default()
                };
                invocation.call::<ReportHealth>("report the fault", request).await?;
                what
            }
        };
        Ok((
            format!("node {id}: {what}\nSee what happens with `navarch explain node {id}`"),
            vec![id.clone()],
        ))
    }

    fn choose<'a>(&self, nodes: &'a [NodeInfo]) -> Result<&'a NodeInfo, Failure> {
        let missing = |text: String| {
            Failure::new(FailureKind::NotFound, text).help(
                "`navarch list` shows the nodes; they appear a few seconds after `navarch dev` \
                 starts",
            )
        };
        if let Some(id) = &self.node {
            return nodes
                .iter()
                .find(|node| node.node_id == *id)
                .ok_or_else(|| missing(format!("there is no simulated node {id}")));
        }
        let mut sizes = BTreeMap::<_, usize>::new();
        nodes
            .iter()
            .map(rack)
            .filter(|rack| !rack.is_empty())
            .for_each(|rack| *sizes.entry(rack).or_default() += 1);
        let active =
            nodes.iter().filter(|node| navarch_fleet::NodeState::of_info(node).is_in_service());
        active
            .max_by_key(|node| sizes.get(rack(node)))
            .ok_or_else(|| missing("no simulated node is active".to_owned()))
    }
}

fn xid(node: &NodeInfo, code: u32) -> HealthEvent {
    let gpu = node.gpus.get(node.gpus.len() / 2).cloned().unwrap_or_default();
    HealthEvent {
        event_type: HealthEventType::Xid.into(),
        gpu_index: gpu.index,
        gpu_uuid: gpu.uuid,
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        message: format!("simulated XID {code}"),
        event_id: hex::encode(rand::random::<[u8; 8]>()),
        ..Default::default()
    }
}

fn spot_notice(now_ms: u64) -> HealthEvent {
    let at = now_ms / 1_000 + SPOT_NOTICE_SECONDS;
    HealthEvent {
        gpu_index: -1,
        metrics: [
            ("notice".to_owned(), "reclaim".to_owned()),
            ("notice_at".to_owned(), at.to_string()),
        ]
        .into(),
        message: "simulated spot interruption in two minutes".to_owned(),
        ..Default::default()
    }
}

async fn dark_rack(
    plan: &Plan,
    node: &NodeInfo,
    nodes: &[NodeInfo],
    invocation: &Invocation,
) -> Result<(String, Vec<String>), Failure> {
    let name = rack(node);
    if name.is_empty() {
        return Err(Failure::refused(format!("node {} is not in a rack", node.node_id))
            .help("choose a node of a pool that has the label `fake-cloud.racks`"));
    }
    let ids: Vec<_> =
        nodes.iter().filter(|one| rack(one) == name).map(|one| one.node_id.clone()).collect();
    for id in &ids {
        call_cloud(plan, &format!("instances/{id}/kill"), json!({"machine": "breaks"}), invocation)
            .await?;
    }
    Ok((
        format!(
            "{} in {name} lost power\nEnd the outage with `navarch dev inject power-on`",
            counted(ids.len(), "machine")
        ),
        ids,
    ))
}

async fn call_cloud(
    plan: &Plan,
    path: &str,
    body: Value,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let failed = |why: String| {
        Failure::refused(format!("cannot inject the fault into the fake cloud: {why}"))
    };
    let client = navarch_outbound::client("navarch", Trust::Plaintext).map_err(failed)?;
    let request =
        client.post(format!("http://{}/v1/admin/{path}", plan.cloud_address())).json(&body);
    let reply = exchange(request, &invocation.clock, invocation.settings.timeout)
        .await
        .map_err(|_| failed("it does not respond".to_owned()))?;
    serde_json::from_slice(&reply.body)
        .ok()
        .filter(|_| reply.status.is_success())
        .ok_or_else(|| failed(navarch_outbound::quote(&reply.body)))
}

/// Returns the PID of a running replica. The process's command line is verified, because the PID
/// may have been reused.
fn process(plan: &Plan, replica: &ReplicaPlan) -> Option<Pid> {
    let pid: i32 = fs::read_to_string(replica.data_dir.join("pid")).ok()?.trim().parse().ok()?;
    let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
    let (_, file) = line.trim_end_matches('\0').split_once("--exit-with-parent\0--config\0")?;
    (fs::canonicalize(file).ok()? == plan.config_file(replica).canonicalize().ok()?)
        .then(|| Pid::from_raw(pid))?
}

async fn kill_leader(
    plan: &Plan,
    invocation: &Invocation,
) -> Result<(String, Vec<String>), Failure> {
    let overview =
        status::fetch_overview(&invocation.client()?, &invocation.call_options()).await?;
    let name = overview.leader_name().unwrap_or_default();
    let pid = plan
        .replicas
        .iter()
        .find(|replica| replica.name == name)
        .and_then(|replica| process(plan, replica));
    let pid = pid.ok_or_else(|| Failure::refused("the group has no running leader; try again"))?;
    kill_process(pid, Signal::KILL)
        .map_err(|error| Failure::refused(format!("cannot kill {name}: {error}")))?;
    Ok((format!("killed the leader, {name}"), vec![name.to_owned()]))
}
