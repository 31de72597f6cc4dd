use std::{fmt, sync::Arc};

use navarch_config::format_millis;
use navarch_fleet::RepairAction;
use navarch_provider::fake::CloudFault;

use super::{configuration::Configuration, rates::Rates};

/// An action in a scenario's timeline.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Changes the GPU utilization of a pool.
    Load(Load),
    /// Gives a pool requests, which its machines share.
    Work(Work),
    /// Reports job queue metrics for a pool.
    Queue(Queue),
    /// Injects a failure into agents or machines.
    Fail(Choice, Failure),
    /// Clears injected failures from nodes whose machines still exist.
    Revive(Choice),
    /// Starts a capacity outage at a provider.
    CapacityOutage(CapacityOutage),
    /// Ends a capacity outage at a provider.
    CapacityOutageEnds(CapacityOutage),
    /// Sets or clears a fault that affects a whole provider.
    CloudFault {
        provider: String,
        /// The fault to set, or `None` to clear it.
        fault: Option<CloudFault>,
    },
    /// Cordons nodes.
    Cordon(Choice),
    /// Drains nodes with a deadline in milliseconds, or without one if it is 0.
    Drain(Choice, u64),
    /// Uncordons nodes, and keeps their faults.
    Uncordon(Choice),
    /// Uncordons nodes, and clears their faults.
    ClearFaults(Choice),
    /// Sets a pool's target size, as an operator would.
    Scale {
        pool: String,
        /// The new target size.
        nodes: u32,
        /// How long the autoscaler must leave the target unchanged, in milliseconds.
        hold_ms: u64,
    },
    /// Pauses or resumes a pool. A paused pool neither launches nor terminates machines.
    Pause {
        pool: String,
        /// Whether the step resumes the pool instead of pausing it.
        resumes: bool,
    },
    /// Applies a new configuration. If the force flag is set, omitted pools and providers are
    /// removed even if they have machines.
    Apply(Box<Configuration>, bool),
}

impl Step {
    /// Returns whether the step applies to a choice of nodes.
    pub(crate) fn selects_nodes(&self) -> bool {
        matches!(
            self,
            Self::Fail(..)
                | Self::Revive(_)
                | Self::Cordon(_)
                | Self::Drain(..)
                | Self::Uncordon(_)
                | Self::ClearFaults(_)
        )
    }
}

/// A change in a pool's GPU utilization.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Load {
    pub(crate) pool: String,
    /// The final utilization, in percent.
    pub(crate) to: f64,
    /// Duration of the ramp to the final utilization, in milliseconds. With 0, the change is
    /// immediate.
    pub(crate) over_ms: u64,
}

/// The requests that a pool must serve.
#[derive(Clone, Debug)]
pub(crate) struct Work {
    pub(crate) pool: String,
    pub(crate) rates: Arc<Rates>,
    /// The trace's file or the constant rate, for the timeline.
    pub(crate) source: String,
    /// The requests per second that fully load one machine.
    pub(crate) per_node: f64,
}

/// Job queue metrics for a pool. Omitted values keep their previously reported value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Queue {
    pub(crate) pool: String,
    /// Number of pending and running jobs.
    pub(crate) depth: Option<u32>,
    /// Number of pending jobs.
    pub(crate) pending: Option<u32>,
    /// How long the metrics stay valid, in milliseconds.
    pub(crate) ttl_ms: u64,
}

/// A random selection of a pool's nodes, determined by the scenario's seed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Choice {
    pub(crate) pool: String,
    /// How many of the nodes eligible for the step to select.
    pub(crate) count: Count,
}

/// The number of nodes that a step selects.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Count {
    /// All eligible nodes.
    All,
    /// A fixed number of nodes.
    Nodes(u32),
    /// A percentage of the eligible nodes, rounded up.
    Percent(f64),
}

impl Count {
    /// Returns how many nodes to select out of `available`.
    pub(crate) fn of(self, available: usize) -> usize {
        match self {
            Self::All => available,
            Self::Nodes(nodes) => available.min(nodes as usize),
            #[allow(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                clippy::cast_precision_loss,
                reason = "a share of a number of nodes lies between 0 and that number"
            )]
            Self::Percent(percent) => {
                available.min((available as f64 * percent / 100.0).ceil() as usize)
            }
        }
    }
}

/// A failure to inject into a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The agent stops sending messages, but the machine keeps running.
    Silent,
    /// The machine disappears from its provider.
    Vanish,
    /// A GPU reports this XID once. The optional action is the least disruptive repair that
    /// succeeds. If omitted, any repair succeeds.
    Xid(u32, Option<RepairAction>),
    /// The named health check reports unhealthy until the node is revived.
    Check(String),
}

/// A capacity outage at a provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CapacityOutage {
    pub(crate) provider: String,
    /// The affected instance type, or `None` for all types.
    pub(crate) instance_type: Option<String>,
}

impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Load(Load { pool, to, over_ms: 0 }) => write!(formatter, "load {pool} {to} %"),
            Self::Load(Load { pool, to, over_ms }) => {
                write!(formatter, "load {pool} to {to} % over {}", format_millis(*over_ms))
            }
            Self::Work(Work { pool, source, per_node, .. }) => {
                write!(formatter, "work for {pool}: {source}, {per_node} per node")
            }
            Self::Queue(Queue { pool, depth, pending, .. }) => {
                write!(formatter, "report metrics of {pool}:")?;
                let metrics = [("jobs", depth), ("waiting jobs", pending)];
                let reported =
                    metrics.iter().filter_map(|(what, count)| count.map(|one| (what, one)));
                let reported: Vec<_> =
                    reported.map(|(what, count)| format!(" {count} {what}")).collect();
                formatter.write_str(&reported.join(","))
            }
            Self::Fail(choice, failure) => write!(formatter, "fail {choice}: {failure}"),
            Self::Revive(choice) => write!(formatter, "revive {choice}"),
            Self::CapacityOutage(outage) => write!(formatter, "capacity outage at {outage}"),
            Self::CapacityOutageEnds(outage) => {
                write!(formatter, "end the capacity outage at provider {outage}")
            }
            Self::CloudFault { provider, fault: Some(fault) } => {
                write!(formatter, "inject a fault into provider {provider}: {fault}")
            }
            Self::CloudFault { provider, fault: None } => {
                write!(formatter, "clear the fault of provider {provider}")
            }
            Self::Cordon(choice) => write!(formatter, "cordon {choice}"),
            Self::Drain(choice, _) => write!(formatter, "drain {choice}"),
            Self::Uncordon(choice) => write!(formatter, "uncordon {choice}"),
            Self::ClearFaults(choice) => write!(formatter, "clear the faults of {choice}"),
            Self::Scale { pool, nodes, .. } => write!(formatter, "scale {pool} to {nodes}"),
            Self::Pause { pool, resumes: false } => write!(formatter, "pause {pool}"),
            Self::Pause { pool, resumes: true } => write!(formatter, "resume {pool}"),
            Self::Apply(_, false) => formatter.write_str("apply a configuration"),
            Self::Apply(_, true) => formatter.write_str("apply a configuration by force"),
        }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            Count::All => write!(formatter, "all of {}", self.pool),
            Count::Nodes(nodes) => write!(formatter, "{nodes} of {}", self.pool),
            Count::Percent(percent) => write!(formatter, "{percent} % of {}", self.pool),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent => formatter.write_str("silent"),
            Self::Vanish => formatter.write_str("vanish"),
            Self::Xid(code, _) => write!(formatter, "XID {code}"),
            Self::Check(name) => write!(formatter, "check {name}"),
        }
    }
}

impl fmt::Display for CapacityOutage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.provider)?;
        match &self.instance_type {
            Some(name) => write!(formatter, " of {name}"),
            None => Ok(()),
        }
    }
}
