//! The requests with which Navarch asks the owner of a machine to replace it.

use std::{fmt::Display, sync::Arc};

use navarch_analysis::Clearance;
use navarch_fleet::{Node, Operation, Permit, ReplaceMethod};
use navarch_notify::{NotifyError, ReplaceRequest};
use navarch_proto::{
    api::HealthEventType,
    fleet::{ExternalPool, HandOver},
};
use navarch_provider::{ProviderError, ec2_machine};
use navarch_scheduler::{OwnerRequest, SchedulerError};
use navarch_store::leader::LeaderSession;

use crate::{
    notify::notifiers::Notifiers,
    provider::{providers::Providers, rate_limited_provider::RateLimitedProvider},
};

const NO_GROUPS: &str = "this binary's AWS client does not support Auto Scaling groups";
const AWS_PERMISSIONS: &str = "the replicas need autoscaling:DescribeAutoScalingInstances, \
    autoscaling:TerminateInstanceInAutoScalingGroup and ec2:DescribeInstances";

/// Why an owner has not accepted a request.
pub(super) enum RequestError {
    /// The request had no effect.
    Refused(String),
    /// The request may have reached the owner.
    Uncertain(String),
}

fn refused(why: impl Display) -> RequestError {
    RequestError::Refused(why.to_string())
}

/// The clients that reach the owners of machines.
#[derive(Clone)]
pub(super) struct Owners {
    pub(super) providers: Arc<Providers>,
    pub(super) notifiers: Arc<Notifiers>,
}

impl Owners {
    pub(super) async fn request(
        &self,
        _: (Permit, Clearance),
        leader: &LeaderSession,
        node: &Node,
        operation: &Operation,
        target: &HandOver,
    ) -> Result<(), RequestError> {
        let fleet = leader.view().fleet;
        let pool = fleet
            .external_pool_of(node)
            .filter(|pool| operation.replace_method() == Some(ReplaceMethod::of(pool)));
        let pool = pool.ok_or_else(|| refused("the pool's `external.replace` has changed"))?;
        let request = match ReplaceMethod::of(pool) {
            // The alert and the Node condition follow from the next step.
            ReplaceMethod::Manual => return Ok(()),
            ReplaceMethod::Webhook => return self.post(pool, &body(node, operation, target)).await,
            ReplaceMethod::AwsGroup => return self.terminate(leader, &target.provider_id).await,
            ReplaceMethod::Karpenter => OwnerRequest::Karpenter,
            ReplaceMethod::HyperPod => OwnerRequest::HyperPod,
            ReplaceMethod::Gke => OwnerRequest::Gke(fault_behavior(node)),
            ReplaceMethod::Label => OwnerRequest::Label(pool.replace_label.clone()),
        };
        let spec = fleet.notifier_of(node.pool.as_ref()).filter(|_| !target.name.is_empty());
        let spec = spec.ok_or_else(|| {
            refused("no Kubernetes Node matches the machine; use the Node's name as the node ID")
        })?;
        let scheduler = self.notifiers.scheduler(&fleet, spec).map_err(refused)?;
        scheduler.hand_over(target, &request).await.map_err(|error| match error {
            SchedulerError::Refused(why) => RequestError::Refused(why),
            SchedulerError::Failed(why) => RequestError::Uncertain(why),
        })
    }

    async fn post(&self, pool: &ExternalPool, body: &ReplaceRequest) -> Result<(), RequestError> {
        let webhook = pool.replace_webhook.clone().unwrap_or_default();
        let owner = self.notifiers.owner(&webhook).map_err(refused)?;
        owner.replace(body).await.map_err(|error| match error {
            NotifyError::Refused(why) => refused(format!("replace_webhook: {why}")),
            NotifyError::Failed(why) => RequestError::Uncertain(format!("replace_webhook: {why}")),
        })
    }

    async fn terminate(
        &self,
        leader: &LeaderSession,
        provider_id: &str,
    ) -> Result<(), RequestError> {
        let (provider, machine) = self.aws(provider_id).map_err(refused)?;
        let client = provider.acquire().await;
        let groups = client.scaling_groups().ok_or_else(|| refused(NO_GROUPS))?;
        leader.check_lease().map_err(refused)?;
        groups.replace(machine, leader.session()).await.map_err(|error| match error {
            ProviderError::Ambiguous(_) => RequestError::Uncertain(error.to_string()),
            ProviderError::Unauthorized(_) => refused(format!("{AWS_PERMISSIONS}; {error}")),
            _ => refused(error),
        })
    }

    /// Returns whether the EC2 instance that was handed over is terminated.
    pub(super) async fn is_terminated(&self, node: &Node) -> Result<bool, String> {
        let (provider, machine) = self.aws(node.hand_over().map_or("", |one| &one.provider_id))?;
        let client = provider.acquire().await;
        let groups = client.scaling_groups().ok_or(NO_GROUPS)?;
        groups.is_terminated(machine).await.map_err(|error| error.to_string())
    }

    fn aws<'a>(&self, provider_id: &'a str) -> Result<(Arc<RateLimitedProvider>, &'a str), String> {
        let (region, machine) = ec2_machine(provider_id).ok_or_else(|| {
            format!(
                "the Node's providerID {provider_id:?} is not like aws:///ZONE/i-ID; choose \
                 another `external.replace` for this node's pool"
            )
        })?;
        Ok((self.providers.aws_in(region)?, machine))
    }
}

fn body(node: &Node, operation: &Operation, target: &HandOver) -> ReplaceRequest {
    ReplaceRequest {
        id: target.key.clone(),
        operation_id: operation.id.to_string(),
        node_id: node.id.to_string(),
        pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
        name: match target.name.as_str() {
            "" => node.inventory().metadata.unwrap_or_default().hostname,
            name => name.to_owned(),
        },
        uid: target.uid.clone(),
        provider_id: target.provider_id.clone(),
        cause: operation.cause.to_string(),
        reason: operation.reason.to_string(),
        faults: operation.conditions.clone(),
    }
}

/// Returns GKE's name for the node's fault.
fn fault_behavior(node: &Node) -> &'static str {
    let mut events = node.faults().filter_map(|fault| fault.event.as_deref());
    if events.any(|event| event.event_type() == HealthEventType::Xid) {
        "XID"
    } else if node.conditions().iter().any(|one| one.is_wrong_values()) {
        "SDC"
    } else if node.faults().any(|fault| &*fault.rule == "active-check") {
        "PERFORMANCE"
    } else {
        "unspecified"
    }
}
