use clap::{Args, Subcommand};
use navarch_api::redundancy;
use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{AddReplica, ListReplicas, PromoteReplica, RemoveReplica, TransferLeader},
};
use navarch_proto::api;
use serde_json::{Value, json};

use super::level::LevelArguments;
use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Format, Record as _, message, message_value},
    status::overview::redundancy_line,
};

/// `navarch replica ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ReplicaCommand {
    /// List the replicas of the group
    List,
    /// Add a replica that is waiting to join the group
    Add(AddArguments),
    /// Permanently remove a replica from the group
    Remove {
        /// Replica ID or name
        replica: String,
    },
    /// Promote a learner to a voter
    Promote {
        /// Replica ID or name
        replica: String,
    },
    /// Transfer leadership to another replica
    TransferLeader {
        /// ID or name of the new leader [default: the most up-to-date voter]
        #[arg(long)]
        to: Option<String>,
    },
    /// Show or change the group's feature level
    #[command(
        long_about = "Show or change the group's feature level.\n\nEach release has a feature level. A \
             release's new features become available when the group reaches that level, which \
             happens one day after the last replica is upgraded. Until then, any replica can be \
             rolled back to the previous release."
    )]
    Level(LevelArguments),
}

/// `navarch replica add NAME ADDRESS`
#[derive(Clone, Debug, Args)]
pub(crate) struct AddArguments {
    /// Replica name, as set in its configuration
    name: String,
    /// Peer address of the replica, as host:port
    address: String,
    /// Promote the replica to a voter once it has caught up
    #[arg(long)]
    voter: bool,
}

impl ReplicaCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List => show_list(invocation).await,
            Self::Add(arguments) => add(arguments, invocation).await,
            Self::Remove { replica } => remove(&replica, invocation).await,
            Self::Promote { replica } => promote(&replica, invocation).await,
            Self::TransferLeader { to } => transfer(to.as_deref(), invocation).await,
            Self::Level(arguments) => arguments.run(invocation).await,
        }
    }
}

/// Prints the replicas. If none serves the call, prints the local view of one, and still fails.
async fn show_list(invocation: &mut Invocation) -> Result<(), Failure> {
    let (group, outcome) = match list(invocation).await {
        Ok(group) => (group, Ok(())),
        Err(failure) if failure.is_transient() => {
            let stale = CallOptions { stale: true, ..invocation.call_options() };
            let Ok(group) = fetch(&invocation.client()?, &stale).await else { return Err(failure) };
            message("no replica serves calls; showing the local view of one:");
            (group, Err(failure))
        }
        Err(failure) => return Err(failure),
    };
    invocation.printer.list(&group.replicas, "no replicas")?;
    // Scripts count the lines of the table on stdout, so the summary goes to stderr.
    if matches!(invocation.printer.format(), Format::Table | Format::Wide) {
        invocation.printer.note(&format!("Redundancy: {}", redundancy_line(&group).text()));
        for problem in redundancy::problems(&group) {
            invocation.printer.note(&problem.text);
        }
    }
    outcome
}

/// Lists the replicas. The leader is preferred, because only it knows every replica's progress.
pub(crate) async fn list(invocation: &Invocation) -> Result<api::ListReplicasResponse, Failure> {
    let options = CallOptions { prefer_leader: true, ..invocation.call_options() };
    let listed = fetch(&invocation.client()?, &options).await;
    listed.map_err(|error| Failure::from_call("list the replicas", &error))
}

/// Calls `ListReplicas`, and returns the leader's response if possible.
pub(crate) async fn fetch(
    client: &Client,
    options: &CallOptions,
) -> Result<api::ListReplicasResponse, CallError> {
    let call = || client.call::<ListReplicas>(api::ListReplicasRequest {}, options);
    let mut group = call().await?.message;
    // If the leader changes during the call, a follower responds with its local view. The call is
    // then repeated, so that the follower can forward it to the new leader.
    if !options.stale && group.leader_id != 0 && group.answered_by != group.leader_id {
        group = call().await.map_or(group, |answer| answer.message);
    }
    Ok(group)
}

async fn add(arguments: AddArguments, invocation: &mut Invocation) -> Result<(), Failure> {
    let what = format!("add replica {} at {}", arguments.name, arguments.address);
    let request = api::AddReplicaRequest {
        name: arguments.name,
        address: arguments.address,
        voter: arguments.voter,
    };
    let answer = invocation.call::<AddReplica>(&what, request).await?;
    changed(invocation, answer.replica, &what)
}

async fn promote(replica: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let id = find(replica, &list(invocation).await?.replicas)?;
    let what = format!("promote replica {replica}");
    let request = api::PromoteReplicaRequest { id };
    let answer = invocation.call::<PromoteReplica>(&what, request).await?;
    changed(invocation, answer.replica, &what)
}

async fn remove(replica: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let id = find(replica, &list(invocation).await?.replicas)?;
    let what = format!("remove replica {replica}");
    let request = api::RemoveReplicaRequest { id };
    invocation.call::<RemoveReplica>(&what, request).await?;
    let text = format!("replica {replica} (id {id}) is removed");
    invocation.printer.result(&text, replica, &json!({ "id": id }))
}

async fn transfer(to: Option<&str>, invocation: &mut Invocation) -> Result<(), Failure> {
    let known = list(invocation).await?;
    let to = match to {
        Some(replica) => find(replica, &known.replicas)?,
        None => successor(&known),
    };
    let request = api::TransferLeaderRequest { to };
    let answer = invocation.call::<TransferLeader>("transfer leadership", request).await?;
    let id = answer.leader_id;
    let leader = known.replicas.iter().find(|replica| replica.id == id);
    let name = leader.map_or_else(|| id.to_string(), |leader| leader.name.clone());
    let text = format!("replica {name} is the leader");
    let value = json!({ "leader_id": id });
    invocation.printer.result(&text, &id.to_string(), &value)
}

/// Returns the ID of the most up-to-date voter other than the leader, or 0 to let the leader
/// choose. Naming the target makes the transfer safe to retry after a lost response.
fn successor(known: &api::ListReplicasResponse) -> u64 {
    const RECENT_CONTACT_MS: u64 = 1_000;
    if known.answered_by != known.leader_id {
        return 0;
    }
    let is_responsive =
        |one: &&api::ReplicaInfo| one.last_contact_ms.is_some_and(|ms| ms < RECENT_CONTACT_MS);
    let others = known.replicas.iter().filter(|one| one.voter && one.id != known.leader_id);
    others.filter(is_responsive).min_by_key(|one| (one.lag, one.id)).map_or(0, |one| one.id)
}

fn changed(
    invocation: &mut Invocation,
    replica: Option<api::ReplicaInfo>,
    what: &str,
) -> Result<(), Failure> {
    let Some(replica) = replica else {
        return Err(Failure::refused(format!("cannot {what}: the response contains no replica")));
    };
    let value: Value = message_value(api::ReplicaInfo::MESSAGE, &replica)?;
    let text = format!(
        "replica {} (id {}) is a {} at {}",
        replica.name,
        replica.id,
        membership(&replica),
        replica.address
    );
    invocation.printer.result(&text, &replica.name, &value)
}

fn membership(replica: &api::ReplicaInfo) -> &'static str {
    if replica.voter { "voter" } else { "learner" }
}

/// Resolves a replica name or ID to its ID.
fn find(replica: &str, known: &[api::ReplicaInfo]) -> Result<u64, Failure> {
    let id: Option<u64> = replica.parse().ok();
    let named = known.iter().find(|known| known.name == replica);
    if let Some(found) = named.or_else(|| known.iter().find(|known| Some(known.id) == id)) {
        return Ok(found.id);
    }
    let names: Vec<_> =
        known.iter().map(|known| format!("{} ({})", known.name, known.id)).collect();
    let message =
        format!("no replica has the name or id {replica}; known replicas: {}", names.join(", "));
    Err(Failure::new(FailureKind::NotFound, message).help("run `navarch replica list` for details"))
}
