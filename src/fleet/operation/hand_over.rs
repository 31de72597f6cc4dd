//! Replacement of a machine by its owner. From the start of the request until the owner is done,
//! the operation gives way to nothing, so that the owner is asked only once.

use navarch_proto::fleet::{ExternalPool, HandOver};

use super::model::{Operation, OperationState, Step};
use crate::{node::model::Node, state::FleetState};

named_enum! {
    /// How the owner of an external pool is asked to replace a machine.
    ReplaceMethod {
        /// Navarch only raises an alert, and sets a condition on a Kubernetes Node.
        Manual = "none",
        /// Navarch deletes the Node, and Karpenter's finalizer terminates the machine.
        Karpenter = "karpenter",
        /// Navarch terminates the instance through its Auto Scaling group.
        AwsGroup = "aws-group",
        /// Navarch sets the label with which `SageMaker` `HyperPod` replaces a node.
        HyperPod = "hyperpod",
        /// Navarch sets the label that reports a faulty host to GKE.
        Gke = "gke",
        /// Navarch sets a configured label.
        Label = "label",
        /// Navarch calls a configured URL.
        Webhook = "webhook",
    }
}

impl ReplaceMethod {
    /// Returns a pool's method.
    pub fn of(pool: &ExternalPool) -> Self {
        Self::named(&pool.replace).unwrap_or(Self::Manual)
    }

    /// Returns whether the method works only with a Kubernetes Node.
    pub fn needs_kubernetes(self) -> bool {
        !matches!(self, Self::Manual | Self::Webhook)
    }

    /// Returns whether the owner always removes the machine, and never repairs it.
    pub fn always_removes(self) -> bool {
        matches!(self, Self::Karpenter | Self::AwsGroup | Self::HyperPod)
    }

    /// Describes the wait for the owner.
    pub fn wait(self) -> &'static str {
        match self {
            Self::Manual => {
                "waiting for an operator to replace the machine, or to fix and reboot it"
            }
            Self::Karpenter => "waiting for Karpenter to terminate the machine",
            Self::AwsGroup => "waiting for the Auto Scaling group to terminate the machine",
            Self::HyperPod => "waiting for HyperPod to replace the machine",
            Self::Gke => "waiting for GKE to repair or replace the host",
            Self::Label | Self::Webhook => {
                "waiting for the machine's owner to replace or repair it"
            }
        }
    }
}

impl Node {
    /// Returns the hand-over of the node's machine, once it has started.
    #[doc(hidden)]
    pub fn hand_over(&self) -> Option<&HandOver> {
        self.operation()?.hand_over.as_ref()
    }

    /// Returns whether the machine has booted since its hand-over. An agent's first boot ID does not
    /// show that.
    #[doc(hidden)]
    pub fn has_booted_since_hand_over(&self) -> bool {
        self.hand_over().is_some_and(|one| one.boot_id != self.boot_id())
            && self.lifecycle().rebooted_at >= self.operation().map(|one| one.created_at)
    }
}

impl Operation {
    /// Returns the method of the operation's hand-over, once that has started.
    pub fn replace_method(&self) -> Option<ReplaceMethod> {
        ReplaceMethod::named(&self.hand_over.as_ref()?.method)
    }

    /// Returns whether the owner may act on the machine at any time. If the owner has failed or
    /// has returned a faulty machine, an operator decides.
    pub fn is_bound_to_owner(&self) -> bool {
        self.replace_method().is_some_and(|one| one != ReplaceMethod::Manual)
            && self.state != OperationState::Blocked
            && !self.has_done(Step::AwaitOwner)
    }
}

impl FleetState {
    /// Returns the step that achieves `goal` on this node. An external pool terminates nothing.
    #[doc(hidden)]
    pub fn goal_for(&self, node: &Node, goal: Step) -> Step {
        match goal {
            Step::Terminate if self.external_pool_of(node).is_some() => Step::HandOver,
            _ => goal,
        }
    }
}
