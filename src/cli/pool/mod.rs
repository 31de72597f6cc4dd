//! `navarch pool`: lists, scales and pauses pools.

mod rows;

use std::time::Duration;

use clap::{Args, Subcommand};
use navarch_client::rpc::{GetPool, ListPools, PausePool, ReportPoolMetrics, RetryPool, ScalePool};
use navarch_config::nearest;
use navarch_proto::api;
use navarch_util::{counted, plural};
use serde_json::Value;

use super::{
    duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Record as _, message_value},
    pause::PauseArguments,
};

/// `navarch pool ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// List pools
    List,
    /// Show a pool
    Get {
        /// Pool name
        name: String,
    },
    /// Set a pool's target size, within its limits, and temporarily suspend its autoscaler
    Scale(ScaleArguments),
    /// Pause a pool, which stops its launches, terminations, replacements and scaling
    Pause {
        /// Pool name
        name: String,
        #[command(flatten)]
        flags: PauseArguments,
    },
    /// Resume a paused pool
    Resume {
        /// Pool name
        name: String,
    },
    /// Retry launches now for a pool that is backing off after rejected launches or instances that
    /// never became ready, and reconsider the waiting jobs that did not fit
    Retry {
        /// Pool name
        name: String,
        /// Reason to record in the event log
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Report a pool's metrics, which its autoscaler uses until they expire
    Report(ReportArguments),
}

/// `navarch pool scale NAME --nodes N`
#[derive(Clone, Debug, Args)]
pub(crate) struct ScaleArguments {
    /// Pool name
    name: String,
    /// Target number of nodes
    #[arg(long)]
    nodes: u32,
    /// How long to suspend the autoscaler [default: 1h]
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    hold: Option<Duration>,
    /// Reason to record in the event log
    #[arg(long, default_value = "")]
    reason: String,
    /// Print the instances that would be terminated without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// `navarch pool report NAME --queue-depth N`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReportArguments {
    /// Pool name
    name: String,
    /// Number of pending jobs
    #[arg(long, value_name = "N")]
    pending_jobs: Option<u32>,
    /// Number of pending and running jobs
    #[arg(long, value_name = "N", required_unless_present_any = ["pending_jobs", "utilization"])]
    queue_depth: Option<u32>,
    /// Utilization in percent, from 0 to 100
    #[arg(long, value_name = "PERCENT", allow_negative_numbers = true, value_parser = crate::typed::percent)]
    utilization: Option<f64>,
    /// How long the metrics stay valid, at most 1h [default: 5m]
    #[arg(long, value_parser = duration::parse_positive, value_name = "DURATION")]
    ttl: Option<Duration>,
}

impl PoolCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List => {
                let request = api::ListPoolsRequest {};
                let answer = invocation.call::<ListPools>("list the pools", request).await?;
                invocation.printer.list(&answer.pools, "no pools")
            }
            Self::Get { name } => {
                let what = format!("read pool {name}");
                let request = api::GetPoolRequest { name: name.clone() };
                let answer = invocation.call::<GetPool>(&what, request).await;
                let answer = suggest_pool(answer, &name, invocation).await?;
                let pool = require_pool(answer.pool, &what)?;
                invocation.printer.one(&pool)
            }
            Self::Scale(arguments) => scale(arguments, invocation).await,
            Self::Pause { name, flags: PauseArguments { reason, duration } } => {
                let duration_ms = duration.map_or(0, duration::millis);
                let request = api::PausePoolRequest { name, paused: true, reason, duration_ms };
                pause(request, invocation).await
            }
            Self::Resume { name } => {
                pause(api::PausePoolRequest { name, ..Default::default() }, invocation).await
            }
            Self::Retry { name, reason } => retry(name, reason, invocation).await,
            Self::Report(arguments) => report(arguments, invocation).await,
        }
    }
}

async fn scale(arguments: ScaleArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let ScaleArguments { name, nodes, hold, reason, dry_run } = arguments;
    let what = format!("scale pool {name} to {nodes} nodes");
    let hold_ms = hold.map(duration::millis);
    let request = api::ScalePoolRequest { name: name.clone(), nodes, hold_ms, reason, dry_run };
    let answer = invocation.call::<ScalePool>(&what, request).await;
    let answer = suggest_pool(answer, &name, invocation).await?;
    let pool = require_pool(answer.pool, &what)?;
    if !answer.warning.is_empty() {
        invocation.printer.warn(&answer.warning);
    }
    if dry_run && !answer.surplus.is_empty() {
        let nodes: Vec<_> = answer.surplus.iter().map(|one| one.node_id.clone()).collect();
        crate::scheduler::print_at_stake(&nodes, invocation).await;
    }
    let text = scaled(&pool, &answer.surplus, dry_run.then_some(nodes), answer.warning.is_empty());
    let mut value = message_value(api::PoolInfo::MESSAGE, &pool)?;
    if let (Value::Object(object), false) = (&mut value, answer.surplus.is_empty()) {
        let surplus: Result<Vec<_>, _> = answer
            .surplus
            .iter()
            .map(|one| message_value("navarch.SurplusInstance", one))
            .collect();
        object.insert("surplus".to_owned(), Value::Array(surplus?));
    }
    invocation.printer.result(&text, &pool.name, &value)
}

/// Describes the result of scaling a pool. For a dry run, `planned` is the requested node count.
fn scaled(
    pool: &api::PoolInfo,
    surplus: &[api::SurplusInstance],
    planned: Option<u32>,
    is_certain: bool,
) -> String {
    let api::PoolInfo { name, size, target, .. } = pool;
    let count = |nodes: u32| counted(nodes as usize, "node");
    let mut text = match planned {
        Some(nodes) => {
            format!("pool {name} would have a target of {} (current size {size})", count(nodes))
        }
        None => format!("pool {name} has a target of {} (current size {size})", count(*target)),
    };
    if let (None, Some(until)) = (planned, &pool.hold_until) {
        text += &format!("; its autoscaler is suspended until {until}");
    }
    if !surplus.is_empty() {
        let would = match planned {
            _ if !is_certain => "may be",
            Some(_) => "would be",
            None => "will be",
        };
        let machines = plural(surplus.len(), "machine", "machines");
        text += &format!("\n{} {machines} {would} drained and terminated:", surplus.len());
        for one in surplus {
            let node = if one.node_id.is_empty() { "no node yet" } else { one.node_id.as_str() };
            let note = if one.in_maintenance { ", which is in maintenance" } else { "" };
            text += &format!("\n  {node} (instance {}){note}", one.instance_id);
        }
    }
    text
}

async fn pause(request: api::PausePoolRequest, invocation: &mut Invocation) -> Result<(), Failure> {
    let verb = if request.paused { "pause" } else { "resume" };
    let name = request.name.clone();
    let what = format!("{verb} pool {name}");
    let answer = invocation.call::<PausePool>(&what, request).await;
    let answer = suggest_pool(answer, &name, invocation).await?;
    let pool = require_pool(answer.pool, &what)?;
    let value = message_value(api::PoolInfo::MESSAGE, &pool)?;
    for warning in &answer.warnings {
        invocation.printer.warn(warning);
    }
    let until = pool.paused_until.map(|until| format!(" until {until}")).unwrap_or_default();
    let state = match (pool.fleet_paused, pool.pool_paused) {
        (true, true) => "is paused, and so is the whole fleet".to_owned(),
        (true, false) => "is still paused with the whole fleet; run `navarch resume`".to_owned(),
        _ if pool.paused => format!("is paused{until}"),
        _ => "is resumed".to_owned(),
    };
    invocation.printer.result(&format!("pool {} {state}", pool.name), &pool.name, &value)
}

async fn retry(name: String, reason: String, invocation: &mut Invocation) -> Result<(), Failure> {
    let what = format!("retry launches for pool {name}");
    let request = api::RetryPoolRequest { name: name.clone(), reason };
    let answer = invocation.call::<RetryPool>(&what, request).await;
    let pool = require_pool(suggest_pool(answer, &name, invocation).await?.pool, &what)?;
    let value = message_value(api::PoolInfo::MESSAGE, &pool)?;
    invocation.printer.result(&retried(&pool), &pool.name, &value)
}

/// Describes a pool whose launch backoffs were cleared. A cost budget or a circuit breaker may
/// still block its launches.
fn retried(pool: &api::PoolInfo) -> String {
    let name = &pool.name;
    let wanted = pool.target + pool.spares.map_or(0, |spares| spares.wanted);
    let outlook = match wanted.saturating_sub(pool.size) {
        _ if pool.fleet_paused => "the fleet is paused; run `navarch resume`".to_owned(),
        _ if pool.paused => format!("it is paused; run `navarch pool resume {name}`"),
        0 if pool.autoscaler == "demand" => {
            "the autoscaler will check again whether waiting jobs need more machines".to_owned()
        }
        0 => "the pool is not below its target size".to_owned(),
        missing => format!("it needs {}", counted(missing, "more machine")),
    };
    format!("the launch backoffs of pool {name} are cleared; {outlook}")
}

async fn report(arguments: ReportArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let ReportArguments { name, pending_jobs, queue_depth, utilization, ttl } = arguments;
    let what = format!("report metrics for pool {name}");
    let request = api::ReportPoolMetricsRequest {
        pool: name.clone(),
        pending_jobs,
        queue_depth,
        utilization,
        ttl_ms: ttl.map_or(0, duration::millis),
    };
    let answer = invocation.call::<ReportPoolMetrics>(&what, request).await;
    let answer = suggest_pool(answer, &name, invocation).await?;
    let until = answer.expires_at.map(|at| at.to_string()).unwrap_or_default();
    let text = format!("the metrics of pool {name} are valid until {until}");
    let value = message_value("navarch.ReportPoolMetricsResponse", &answer)?;
    invocation.printer.result(&text, &name, &value)
}

/// Adds a hint to a not-found error: the most similar pool name, or else the list of all pools.
pub(crate) async fn suggest_pool<T>(
    answer: Result<T, Failure>,
    name: &str,
    invocation: &Invocation,
) -> Result<T, Failure> {
    let Err(failure) = answer else { return answer };
    if failure.kind() != FailureKind::NotFound {
        return Err(failure);
    }
    let listed = invocation.call::<ListPools>("list the pools", api::ListPoolsRequest {}).await;
    let Ok(listed) = listed else { return Err(failure) };
    let names: Vec<_> = listed.pools.iter().map(|pool| pool.name.as_str()).collect();
    Err(match (nearest(name, &names), names.is_empty()) {
        (Some(near), _) => {
            failure.help(format!("did you mean `{near}`? `navarch pool list` shows all pools"))
        }
        (None, false) => failure.help(format!("available pools: {}", names.join(", "))),
        (None, true) => failure.help("there are no pools; create one with `navarch apply -f FILE`"),
    })
}

fn require_pool(pool: Option<api::PoolInfo>, what: &str) -> Result<api::PoolInfo, Failure> {
    pool.ok_or_else(|| Failure::refused(format!("cannot {what}: the response contains no pool")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_retry_output_counts_spares_among_the_machines_needed_and_says_if_pool_is_paused() {
        let spares = Some(api::SparesInfo { wanted: 2, ..Default::default() });
        let pool = api::PoolInfo { target: 3, size: 3, spares, ..Default::default() };
        assert!(retried(&pool).ends_with("it needs 2 more machines"));
        assert!(retried(&api::PoolInfo { paused: true, ..pool }).contains("it is paused"));
    }

    #[test]
    fn pool_scale_output_marks_the_nodes_that_are_in_maintenance() {
        let surplus = [1, 2].map(|number| api::SurplusInstance {
            instance_id: format!("i{number}"),
            node_id: format!("m{number}"),
            in_maintenance: number == 1,
        });
        let text = scaled(&api::PoolInfo::default(), &surplus, None, true);
        let expected = "m1 (instance i1), which is in maintenance\n  m2 (instance i2)";
        assert!(text.ends_with(expected), "{text}");
    }
}
