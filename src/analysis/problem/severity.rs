//! The severity and the title of each kind of problem.
//!
//! A problem is critical if Navarch cannot protect the jobs of many nodes until an operator acts.
//! One that costs a node, money or redundancy is a warning.

use navarch_fleet::named_enum;

use super::model::ProblemKind;

named_enum! {
    /// How soon a problem needs an operator. PagerDuty and common Prometheus rules use these names.
    Severity {
        /// An operator must act now.
        Critical = "critical",
        /// The problem can wait for working hours.
        Warning = "warning",
    }
}

impl Severity {
    /// Returns the severity of the alert with this key.
    pub fn of_alert(key: &str) -> Self {
        let kind = key.split_once('/').map_or(key, |(kind, _)| kind);
        ProblemKind::named(kind).map_or(Self::Warning, ProblemKind::severity)
    }
}

impl ProblemKind {
    /// Returns the severity of the kind's alerts.
    pub fn severity(self) -> Severity {
        self.row().0
    }

    /// Returns a short description that can stand as a heading.
    pub fn title(self) -> &'static str {
        self.row().1
    }

    fn row(self) -> (Severity, &'static str) {
        use Severity::{Critical, Warning};
        match self {
            Self::Superseded => (Critical, "Another group has taken over the fleet"),
            Self::Adoption => (Warning, "Restored fleet needs a review"),
            Self::EarlierCluster => (Critical, "Empty group has paused the fleet"),
            Self::StateMismatch => (Critical, "Replicas disagree"),
            Self::Replica => (Warning, "Replica is not live"),
            Self::Disk => (Warning, "Replica's disk is almost full"),
            Self::CertificateUrgent => (Critical, "Certificate expires within 2 days"),
            Self::Certificate => (Warning, "Certificate expires soon"),
            Self::Overload => (Warning, "Replicas are overloaded"),
            Self::Breaker => (Critical, "Many nodes are failing"),
            Self::Scheduler => (Critical, "Scheduler cannot be used"),
            Self::NotDelivered => (Warning, "Cordon or uncordon was not accepted"),
            Self::Provider => (Warning, "Calls to a provider fail"),
            Self::NoRepair => (Warning, "Node needs a manual repair"),
            Self::NeedsReplacement => (Warning, "Machine needs a replacement"),
            Self::CompetingRepair => (Warning, "Karpenter may delete a node in repair"),
            Self::StrandedPods => (Warning, "Pods are stuck on a dead node"),
            Self::HarmfulTaint => (Warning, "Navarch's taint hinders another controller"),
            Self::LastingMark => (Warning, "Another controller keeps a faulty node"),
            Self::OperationBlocked => (Warning, "Operation is blocked"),
            Self::OperationStopped => (Warning, "Safeguard stops a repair"),
            Self::AgentLost => (Warning, "Lost node may still run jobs"),
            Self::NodeLost => (Warning, "Node is lost"),
            Self::NodeSilent => (Warning, "Node sends no heartbeats"),
            Self::AgentRestarting => (Warning, "Agent keeps restarting"),
            Self::NodeHeld => (Warning, "Failing check holds a node"),
            Self::NodeNotReady => (Warning, "Node is not ready for jobs"),
            Self::Waiting => (Warning, "Wait has no end in sight"),
            Self::MaintenanceOverdue => (Warning, "Maintenance is overdue"),
            Self::DuplicateNode => (Warning, "Two machines use one node ID"),
            Self::PoolConflict => (Warning, "Node's pool is in doubt"),
            Self::PoolSelector => (Warning, "Pool's selector misses nodes"),
            Self::LaunchGroup => (Warning, "Multi-node job lacks machines"),
            Self::PoolShort => (Warning, "Pool cannot grow"),
            Self::NoMetrics => (Warning, "Pool gets no metrics"),
            Self::UnusedMachines => (Warning, "New machines stay unused"),
            Self::UnusedReservation => (Warning, "Reservation stays unused"),
            Self::JobNotStarting => (Warning, "Job does not start"),
            Self::Orphans => (Warning, "Many machines have no record"),
            Self::Rollout => (Warning, "Failures have stopped a rollout"),
            Self::HealthRule => (Warning, "Health rule fails"),
            Self::BlindSpot => (Warning, "Health data cannot be read"),
            Self::OutdatedAgent => (Warning, "Agents need an upgrade"),
            Self::Controller => (Warning, "Controller keeps failing"),
            Self::Backup => (Warning, "Last backup is old"),
            Self::Budget => (Warning, "Cost budget threshold is reached"),
        }
    }
}
