//! Group formation. Every step is idempotent and safe to interrupt.
//!
//! | module | purpose |
//! |---|---|
//! | this module | the loop that probes the initial replicas and acts on the result |
//! | `decision` | chooses the next action from the probe responses |
//! | `plan` | the bootstrap plan, which is persisted before any replica is invited |
//!
//! One replica bootstraps the group: the replica with `bootstrap` set, or else the replica whose
//! name sorts first. It waits for the store IDs of all initial replicas, writes the plan, persists
//! its identity, invites the others, and initializes its log with a membership that lists every
//! store. If it is killed, either no replica has been invited, or it resumes from the plan on
//! restart. The other replicas join only the group whose membership lists their store, which they
//! learn from an invitation or by polling.

mod decision;
mod plan;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use navarch_host::Instant;
use navarch_proto::peer;
use tokio::sync::mpsc;

pub(crate) use decision::{Answer, Decision, LocalReplica, decide};
pub(crate) use plan::{Plan, PlanFile};

use crate::{
    context::{Context, GroupIdentity},
    replica_error::StartError,
    transport::{JoinDecision, Lane, send_hello},
    types::ReplicaInfo,
};

/// The interval between probes of the initial replicas.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// The result of a new replica's search for a group.
pub(crate) enum Outcome {
    /// This replica bootstraps the group from the given persisted plan.
    Formed(Plan),
    /// An existing group's membership lists this replica.
    Joined(GroupIdentity),
    /// Another replica invited this replica to join its group, and is waiting for the response.
    Invited(JoinDecision),
    /// The replica stopped before it found a group.
    Stopped,
}

/// Probes the initial replicas until this replica belongs to a group. With `bootstrap` set, returns
/// an error if the group cannot be formed safely.
pub(crate) async fn find_group(
    context: &Context,
    plans: &PlanFile,
    invitations: &mut mpsc::Receiver<JoinDecision>,
) -> Result<Outcome, StartError> {
    let deadline = context.clock.now() + context.config.timings.bootstrap_wait;
    let mut last_logged = String::new();
    loop {
        let answers = probe_all(context).await;
        match decide(&local_replica(context), &answers) {
            Decision::Form(infos) => {
                let plan = Plan::new(context.store_id.clone(), infos);
                plans.write(&plan)?;
                return Ok(Outcome::Formed(plan));
            }
            Decision::Join(identity) => return Ok(Outcome::Joined(identity)),
            Decision::Refuse(reason) if context.config.bootstrap => {
                return Err(StartError::Bootstrap(reason));
            }
            Decision::Wait(reason) if bootstrap_timed_out(context, deadline) => {
                return Err(StartError::Bootstrap(reason));
            }
            Decision::Refuse(reason) | Decision::Wait(reason) => {
                if last_logged != reason {
                    let (replica, auto_rejoin) = (&context.config.name, context.config.auto_rejoin);
                    tracing::info!(%replica, auto_rejoin, "no group yet: {reason}");
                    last_logged = reason;
                }
            }
        }
        tokio::select! {
            () = context.stop.cancelled() => return Ok(Outcome::Stopped),
            Some(invitation) = invitations.recv() => return Ok(Outcome::Invited(invitation)),
            () = context.clock.sleep(PROBE_INTERVAL) => {}
        }
    }
}

fn bootstrap_timed_out(context: &Context, deadline: Instant) -> bool {
    context.config.bootstrap && context.clock.now() >= deadline
}

fn local_replica(context: &Context) -> LocalReplica<'_> {
    LocalReplica {
        name: &context.config.name,
        address: &context.config.advertised,
        public_address: &context.config.public_address,
        store_id: &context.store_id,
        bootstrap: context.config.bootstrap,
        restored_at: context.health.restored_at.get().map_or("", String::as_str),
        initial_replicas: &context.config.initial_replicas,
    }
}

async fn probe_all(context: &Context) -> Vec<Answer> {
    let others = context.config.initial_replicas.iter();
    let others = others.filter(|replica| replica.name != context.config.name);
    let probes = others.map(|replica| async {
        Answer { replica: replica.clone(), answer: send_hello(context, &replica.address).await }
    });
    join_all(probes).await
}

/// Invites each other replica in `plan` once. A replica that misses the invitation finds the group
/// by polling.
pub(crate) async fn invite_all(context: &Arc<Context>, plan: &Plan) {
    let invited = plan.others().map(|(id, info)| {
        let identity = GroupIdentity { cluster_id: plan.cluster_id.clone(), replica_id: id };
        async move {
            if let Err(reason) = invite(context, &identity, &info).await {
                tracing::info!(replica = id, address = %info.address, %reason, "could not notify a replica that the group was formed; that replica will \
                     join by polling");
            }
        }
    });
    join_all(invited).await;
}

/// Invites the replica at `info` to join the group as `identity`. The call is idempotent.
pub(crate) async fn invite(
    context: &Context,
    identity: &GroupIdentity,
    info: &ReplicaInfo,
) -> Result<(), String> {
    let request = peer::JoinRequest {
        cluster_id: identity.cluster_id.clone(),
        replica_id: identity.replica_id,
        store_id: info.store_id.clone(),
    };
    let invited = async {
        let mut client = context.channels.client(&info.address, Lane::Control)?;
        client.join(request).await
    };
    match context.clock.timeout(context.config.timings.peer_call, invited).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err("the request timed out".to_owned()),
    }
}
