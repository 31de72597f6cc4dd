//! What Navarch and the cluster's other controllers exchange about a node.

/// A node's identity, and what other controllers are doing with it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ownership {
    /// Whether the machine has been declared off, or `None` if the scheduler has no such mark.
    pub out_of_service: Option<OutOfService>,
    /// Distinguishes the node from others that had or will have its name. It may be empty.
    pub uid: String,
    /// The cloud's ID of the machine. It may be empty.
    pub provider_id: String,
    /// Whether the machine's owner has begun to remove it.
    pub is_being_removed: bool,
    /// Whether the removal can no longer be called off.
    pub is_deleted: bool,
    /// The phase of a running upgrade of the GPU driver.
    pub driver_upgrade: Option<DriverUpgrade>,
    /// Whether Navarch protects the node from autoscalers, or `None` if the scheduler has none.
    pub is_protected_by_us: Option<bool>,
    /// The key of the hand-over for which Navarch has labeled the node.
    pub hand_over_key: Option<String>,
    /// Why the owner has given up on a replacement.
    pub failure: Option<String>,
    /// Whether another health agent has set a condition for which Karpenter may delete the node.
    pub is_condemned_by_others: bool,
    /// Whether Karpenter takes the node to be started, and so counts every taint as lasting.
    pub is_started_for_karpenter: bool,
    /// Whether the node is marked as unschedulable.
    pub is_unschedulable: bool,
    /// Whether Navarch's cordon has to be written again, because a part of it is missing or outdated.
    pub has_outdated_cordon: bool,
    /// The key of Navarch's taint on the node, if it has that taint.
    pub own_taint: Option<&'static str>,
    /// The GPU Operator's driver Pod, if it does not tolerate that taint.
    pub intolerant_driver: Option<String>,
    /// The conditions that Navarch has set, or `None` if the scheduler has no node conditions.
    pub conditions: Option<NodeConditions>,
}

/// The phase of a driver upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DriverUpgrade {
    /// The node is cordoned for the upgrade, and the driver's daemons have to start on it.
    StartingDaemons,
    /// Any other phase.
    Running,
}

/// The messages of Navarch's node conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeConditions {
    /// Why the node is unhealthy: empty if it is healthy, and `None` without a verdict.
    pub unhealthy: Option<String>,
    /// Why the machine needs a replacement, or empty.
    pub needs_replacement: String,
}

/// A request to a machine's owner that goes through the scheduler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerRequest {
    /// Deletes the node, if Karpenter would then terminate its machine.
    Karpenter,
    /// Has `HyperPod` replace the node.
    HyperPod,
    /// Reports the host to GKE, with this fault behavior.
    Gke(&'static str),
    /// Sets a label, which is written as `KEY=VALUE`.
    Label(String),
}

/// Something that happened to a node, for the scheduler's own event log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEvent {
    /// Identifies the event, so that a repetition adds no second one.
    pub id: String,
    /// What happened, as one word in camel case.
    pub topic: String,
    /// The details.
    pub text: String,
    /// Whether something went wrong.
    pub is_warning: bool,
    /// When it happened, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// Who has declared that a node's machine is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutOfService {
    /// The node has no such mark.
    Unmarked,
    /// Navarch has set the mark, and removes it.
    ByUs,
    /// An administrator or another controller has set the mark.
    ByOthers,
}
