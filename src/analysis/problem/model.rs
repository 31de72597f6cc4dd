use std::{sync::Arc, time::Duration};

use navarch_fleet::{
    LogTime, Node, NodeId,
    limits::{MAX_ID_BYTES, MAX_REASON_BYTES},
    ms_or_zero, named_enum, shell_command,
};
use navarch_proto::{
    api::{ProblemAcknowledgment, ProblemInfo},
    fleet::{AcknowledgmentRecord, ProblemRecord},
};
use navarch_util::truncated;

use super::severity::Severity;

/// The maximum number of nodes that a problem names.
pub(super) const MAX_NAMED: usize = 5;

named_enum! {
    /// The kind of a problem, from most to least urgent. Its name begins the keys of its alerts,
    /// and cannot change.
    ProblemKind {
        /// A group that was restored from a backup has taken over the fleet.
        Superseded = "superseded",
        /// The fleet is in adopt mode.
        Adoption = "adoption",
        /// An empty group has found an earlier cluster, and has paused the fleet.
        EarlierCluster = "earlier-cluster",
        /// The states of the replicas differ.
        StateMismatch = "state-mismatch",
        /// A replica is not live.
        Replica = "replica",
        /// A replica's disk is almost full.
        Disk = "disk",
        /// A replica's certificate is about to expire.
        CertificateUrgent = "certificate-urgent",
        /// A replica's certificate expires soon.
        Certificate = "certificate",
        /// The replicas turn agents away.
        Overload = "overload",
        /// Many nodes have failed together.
        Breaker = "breaker",
        /// Navarch cannot use Slurm or Kubernetes.
        Scheduler = "scheduler",
        /// A workload system has not accepted a node's cordon or uncordon.
        NotDelivered = "not-delivered",
        /// The calls to a provider fail.
        Provider = "provider",
        /// A node is broken, and no repair is left or allowed.
        NoRepair = "no-repair",
        /// A machine was handed over, and its owner has not replaced it.
        NeedsReplacement = "needs-replacement",
        /// Karpenter may delete a node that Navarch is repairing.
        CompetingRepair = "competing-repair",
        /// Navarch's taint hinders another controller, which only its configuration can prevent.
        HarmfulTaint = "harmful-taint",
        /// A step of an operation repeatedly could not run.
        OperationBlocked = "operation-blocked",
        /// A pause, a mode or a mass fault keeps an operation from running.
        OperationStopped = "operation-stopped",
        /// A lost node is kept because it may be running jobs.
        AgentLost = "agent-lost",
        /// Pods cannot start elsewhere, because their node cannot confirm that they have stopped.
        StrandedPods = "stranded-pods",
        /// A node is lost, and Navarch can neither restart nor replace it.
        NodeLost = "node-lost",
        /// A node sends no heartbeats, and is not declared lost.
        NodeSilent = "node-silent",
        /// A node's agent keeps restarting, so that its checks and repairs may never finish.
        AgentRestarting = "agent-restarting",
        /// A node has a problem that Navarch does not repair, such as a full disk.
        NodeHeld = "node-held",
        /// A node's scheduler cannot use it.
        NodeNotReady = "node-not-ready",
        /// A drain, an operation or a rollout waits without an end in sight.
        Waiting = "waiting",
        /// A machine has been broken in maintenance for longer than `maintenance_limit`.
        MaintenanceOverdue = "maintenance-overdue",
        /// Another controller's mark has long kept a broken node from its repair.
        LastingMark = "lasting-mark",
        /// Two machines use the same node ID.
        DuplicateNode = "duplicate-node",
        /// Several pools claim a node, or it cannot move to the pool that now selects it.
        PoolConflict = "pool-conflict",
        /// A pool's selector or partition matches no node, or nodes without an agent.
        PoolSelector = "pool-selector",
        /// A multi-node job keeps getting only some of its machines.
        LaunchGroup = "launch-group",
        /// A pool cannot launch the machines that it lacks.
        PoolShort = "pool-short",
        /// A pool's strategy gets no metrics.
        NoMetrics = "no-metrics",
        /// A pool has repeatedly launched and released machines that ran no work.
        UnusedMachines = "unused-machines",
        /// A pool pays for machines on demand while one of its reservations has room.
        UnusedReservation = "unused-reservation",
        /// A job does not start although enough nodes are idle, or does not run again after a failure.
        JobNotStarting = "job-not-starting",
        /// There are too many orphans to terminate automatically.
        Orphans = "orphans",
        /// Failures have paused or ended a rollout.
        Rollout = "rollout",
        /// A health rule cannot be evaluated.
        HealthRule = "health-rule",
        /// Agents cannot read a source of health data.
        BlindSpot = "blind-spot",
        /// Agents are too old to get commands.
        OutdatedAgent = "outdated-agent",
        /// A controller keeps failing.
        Controller = "controller",
        /// The last backup is old.
        Backup = "backup",
        /// A pool has reached a threshold of its cost budget.
        Budget = "budget",
    }
}

/// Something that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The kind of the problem.
    pub kind: ProblemKind,
    /// Identifies the problem and its alert, such as `pool-short/training`.
    pub key: String,
    /// What the problem is about, in the format of an event's `subject`.
    pub subject: String,
    /// What is wrong. It should not change while the problem stays the same.
    pub text: String,
    /// The shell command to run next.
    pub next: String,
    /// When the problem began, if that is known.
    pub since: Option<LogTime>,
    /// The nodes that have the problem.
    pub nodes: Vec<NodeId>,
    /// The pools that share a scheduler with this problem.
    pub pools: Vec<String>,
    /// How long a leader must see the problem before it raises the alert.
    pub lasting: Duration,
    /// Whether the leader also waits for `lasting` before it lists the problem.
    pub is_tentative: bool,
    /// Whether the problem is left out of the list. An alert that has fired for it still lasts.
    pub is_hidden: bool,
    /// The keys of the problems that were combined into this one.
    pub parts: Vec<String>,
    /// Whether the cause is gone, so that the problem is about to end. It has no alert then.
    pub is_recovering: bool,
    /// The number of failures, such as faults or missing machines, if `nodes` does not show it.
    pub failures: usize,
    /// The acknowledgment that is in effect.
    pub acknowledgment: Option<Arc<AcknowledgmentRecord>>,
}

impl Problem {
    /// Returns a problem of the fleet that raises an alert at once. `id` distinguishes it from
    /// others of its kind, and may be empty.
    pub fn new(
        kind: ProblemKind,
        id: &str,
        text: impl Into<String>,
        next: impl Into<String>,
    ) -> Self {
        let key = if id.is_empty() { kind.name().to_owned() } else { format!("{kind}/{id}") };
        Self {
            kind,
            key: truncated(&key, MAX_ID_BYTES).to_owned(),
            subject: "fleet".to_owned(),
            text: text.into(),
            next: next.into(),
            since: None,
            nodes: Vec::new(),
            pools: Vec::new(),
            lasting: Duration::ZERO,
            is_tentative: false,
            is_hidden: false,
            parts: Vec::new(),
            is_recovering: false,
            failures: 0,
            acknowledgment: None,
        }
    }

    /// Returns a problem of a node, whose next command explains the node.
    pub fn of_node(kind: ProblemKind, node: &Node, text: impl Into<String>) -> Self {
        let next = shell_command("explain node", node.id.as_str());
        let problem = Self::new(kind, &node.number.0.to_string(), text, next);
        Self { subject: format!("node/{}", node.id), nodes: vec![node.id.clone()], ..problem }
    }

    /// Returns a problem of a pool, whose next command explains the pool.
    pub fn of_pool(kind: ProblemKind, pool: &str, text: impl Into<String>) -> Self {
        Self::new(kind, pool, text, shell_command("explain pool", pool)).about("pool", pool)
    }

    /// Returns the problem of a replica that is not live. `cause` may be empty.
    pub fn of_replica(name: &str, state: &str, cause: &str) -> Self {
        let separator = if cause.is_empty() { "" } else { ": " };
        let text = format!("replica {name} is {state}{separator}{cause}");
        Self::new(ProblemKind::Replica, &format!("{name}/not-live"), text, "navarch replica list")
    }

    /// Returns whether `key` belongs to a problem into which others were combined.
    pub fn is_combined(key: &str) -> bool {
        key.split('/').nth(1) == Some("many")
    }

    /// Sets the subject, such as `rollout` and its ID.
    #[must_use]
    pub fn about(self, kind: &str, name: &str) -> Self {
        Self { subject: format!("{kind}/{name}"), ..self }
    }

    /// Sets the command to run next.
    #[must_use]
    pub fn with_next(self, next: impl Into<String>) -> Self {
        Self { next: next.into(), ..self }
    }

    /// Sets when the problem began.
    #[must_use]
    pub fn since(self, since: impl Into<Option<LogTime>>) -> Self {
        Self { since: since.into(), ..self }
    }

    /// Delays the alert. The problem is listed at once.
    #[must_use]
    pub fn alert_after(self, lasting: Duration) -> Self {
        Self { lasting, ..self }
    }

    /// Delays both the alert and the listing of a problem that only the leader can detect.
    #[must_use]
    pub fn confirm_after(self, lasting: Duration) -> Self {
        Self { lasting, is_tentative: true, ..self }
    }

    /// Returns how soon the problem needs an operator.
    pub fn severity(&self) -> Severity {
        if self.is_recovering { Severity::Warning } else { self.kind.severity() }
    }

    /// Returns a short description that can stand as a heading.
    pub fn title(&self) -> &'static str {
        if self.is_recovering { "Recovering without your help" } else { self.kind.title() }
    }

    /// Returns the key by which lists are sorted: critical problems first, acknowledged ones last.
    pub fn rank(&self) -> impl Ord + use<> {
        (self.acknowledgment.is_some(), self.severity(), self.kind)
    }

    /// Returns whether the problem should have an alert once it has lasted.
    pub fn needs_alert(&self) -> bool {
        self.acknowledgment.is_none() && !self.is_recovering
    }

    /// Returns the number that grows when the problem gets worse.
    pub fn extent(&self) -> u32 {
        u32::try_from(self.failures.max(self.nodes.len())).unwrap_or(u32::MAX)
    }

    /// Returns the text of the problem's alert, which ends with the next command if that fits.
    pub fn alert_text(&self) -> String {
        let next = Some(format!("; next: `{}`", self.next));
        let next = next.filter(|next| next.len() <= MAX_REASON_BYTES / 2).unwrap_or_default();
        format!(
            "{}{next}",
            truncated(self.text.trim_end_matches('.'), MAX_REASON_BYTES - next.len())
        )
    }

    /// Converts the problem to its API message.
    pub fn to_info(&self) -> ProblemInfo {
        ProblemInfo {
            kind: self.kind.name().to_owned(),
            key: self.key.clone(),
            subject: self.subject.clone(),
            text: self.text.clone(),
            next_command: self.next.clone(),
            since: self.since.map(LogTime::to_timestamp),
            node_ids: self.nodes.iter().take(MAX_NAMED).map(ToString::to_string).collect(),
            node_count: u32::try_from(self.nodes.len()).unwrap_or(u32::MAX),
            severity: self.severity().name().to_owned(),
            title: self.title().to_owned(),
            acknowledgment: self.acknowledgment.as_ref().map(|one| ProblemAcknowledgment {
                reason: one.reason.clone(),
                actor: one.actor.clone(),
                since: Some(LogTime::from_ms(one.since_ms).to_timestamp()),
                until: Some(LogTime::from_ms(one.until_ms).to_timestamp()),
            }),
        }
    }

    /// Converts the problem to the record that the leader writes to the log.
    pub fn to_record(&self) -> ProblemRecord {
        ProblemRecord {
            key: self.key.clone(),
            subject: self.subject.clone(),
            text: truncated(&self.text, MAX_REASON_BYTES).to_owned(),
            next_command: self.next.clone(),
            since_ms: ms_or_zero(self.since),
            pools: self.pools.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_of_a_problem_with_a_long_text_keeps_the_whole_command() {
        let text =
            Problem::new(ProblemKind::Backup, "", "ä".repeat(900), "navarch top").alert_text();
        assert!(text.len() <= MAX_REASON_BYTES && text.ends_with("ä; next: `navarch top`"));
    }
}
