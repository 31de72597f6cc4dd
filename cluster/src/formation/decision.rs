use std::collections::BTreeSet;

use navarch_proto::peer;

use crate::{config::InitialReplica, context::GroupIdentity, types::ReplicaInfo};

/// This replica's configuration and data directory ID, for deciding whether to form or join a
/// group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalReplica<'a> {
    pub(crate) name: &'a str,
    pub(crate) address: &'a str,
    pub(crate) public_address: &'a str,
    pub(crate) store_id: &'a str,
    pub(crate) bootstrap: bool,
    /// The address of a restored group that has replaced a replica at this address, or empty.
    pub(crate) restored_at: &'a str,
    /// The initial replicas, including this one. If empty, this replica waits to be added.
    pub(crate) initial_replicas: &'a [InitialReplica],
}

/// An initial replica's response to a probe, or the reason why the probe failed.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) replica: InitialReplica,
    pub(crate) answer: Result<peer::HelloResponse, String>,
}

/// The next action of a replica that has not joined a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Form a group of these replicas, which are listed in ID order.
    Form(Vec<ReplicaInfo>),
    /// Join the group whose membership lists the ID of this replica's data directory.
    Join(GroupIdentity),
    /// Probe again later. The string gives the reason.
    Wait(String),
    /// An operator must intervene. The string gives the reason and the fix.
    Refuse(String),
}

/// Chooses the next action from the probe responses. A group is formed only if every initial
/// replica responded, has no group, and agrees on which replica bootstraps.
pub(crate) fn decide(own: &LocalReplica<'_>, answers: &[Answer]) -> Decision {
    let responses: Vec<_> = answers
        .iter()
        .filter_map(|answer| Some((&answer.replica, answer.answer.as_ref().ok()?)))
        .collect();
    for (_, hello) in responses.iter().filter(|(_, hello)| hello.formed) {
        if hello.asker_replica_id != 0 {
            return Decision::Join(GroupIdentity {
                cluster_id: cluster_of(hello).to_owned(),
                replica_id: hello.asker_replica_id,
            });
        }
    }
    if let Some((replica, hello)) = responses.iter().find(|(_, hello)| hello.formed) {
        return formed_without_us(own, replica, hello);
    }
    let mut restores =
        responses.iter().map(|(_, hello)| &*hello.restored_at).chain([own.restored_at]);
    if let Some(address) = restores.find(|address| !address.is_empty()).filter(|_| !own.bootstrap) {
        return Decision::Wait(format!(
            "the group that ran here was restored at {address}; {}; to form a separate group \
             instead, start one replica with --bootstrap",
            waiting(own)
        ));
    }
    if own.initial_replicas.is_empty() {
        let why = "cluster.initial_replicas lists no other replicas; use --bootstrap to create a new \
             single-replica group";
        return Decision::Wait(format!("{}; {why}", waiting(own)));
    }
    if let Err(decision) = check_bootstrapper(own, &responses) {
        return decision;
    }
    if let Some(unreachable) = answers.iter().find(|answer| answer.answer.is_err()) {
        let reason = unreachable.answer.as_ref().err().map_or("", String::as_str);
        return Decision::Wait(format!(
            "replica {:?} is unreachable at {}: {reason}",
            unreachable.replica.name, unreachable.replica.address
        ));
    }
    match check_members(own, &responses) {
        Ok(()) => Decision::Form(members(own, &responses)),
        Err(reason) => Decision::Refuse(reason),
    }
}

fn waiting(own: &LocalReplica<'_>) -> String {
    format!("waiting to be added: navarch replica add {} {}", own.name, own.address)
}

fn cluster_of(hello: &peer::HelloResponse) -> &str {
    let identity = hello.identity.as_ref();
    identity.map_or("", |identity| identity.cluster_id.as_str())
}

fn store_of(hello: &peer::HelloResponse) -> &str {
    let identity = hello.identity.as_ref();
    identity.map_or("", |identity| identity.store_id.as_str())
}

fn formed_without_us(
    own: &LocalReplica<'_>,
    replica: &InitialReplica,
    hello: &peer::HelloResponse,
) -> Decision {
    let belongs = format!(
        "replica {:?} at {} already belongs to cluster {}",
        replica.name,
        replica.address,
        cluster_of(hello)
    );
    match hello.asker_name_taken_by {
        0 if own.bootstrap => Decision::Refuse(format!(
            "{belongs}; start this replica without bootstrap, and add it: navarch replica add {} {}",
            own.name, own.address
        )),
        0 => Decision::Wait(format!("{belongs}; {}", waiting(own))),
        id => Decision::Refuse(format!(
            "{belongs}, where the name {:?} belongs to replica {id} with a different store (data \
             directory); if that replica's data is lost, run: navarch replica remove {id}, then \
             navarch replica add {} {} --voter; with cluster.auto_rejoin on every replica, the \
             leader does that by itself",
            own.name, own.name, own.address
        )),
    }
}

/// Returns `Ok` if this replica should form the group, and otherwise the action to take.
fn check_bootstrapper(
    own: &LocalReplica<'_>,
    responses: &[(&InitialReplica, &peer::HelloResponse)],
) -> Result<(), Decision> {
    let bootstrapper = responses.iter().find(|(_, hello)| hello.bootstrap);
    match (own.bootstrap, bootstrapper) {
        (true, Some((replica, _))) => Err(Decision::Refuse(format!(
            "replica {:?} at {} also has bootstrap set; set it on one replica only",
            replica.name, replica.address
        ))),
        (true, None) => Ok(()),
        (false, Some((replica, _))) => Err(Decision::Wait(format!(
            "waiting for {:?}, which has bootstrap set, to form the group",
            replica.name
        ))),
        (false, None) => {
            let first = own.initial_replicas.iter().map(|replica| &*replica.name).min();
            match first {
                Some(first) if first != own.name => Err(Decision::Wait(format!(
                    "waiting for {first:?}, whose name sorts first, to form the group"
                ))),
                _ => Ok(()),
            }
        }
    }
}

fn check_members(
    own: &LocalReplica<'_>,
    responses: &[(&InitialReplica, &peer::HelloResponse)],
) -> Result<(), String> {
    let names: BTreeSet<&str> = own.initial_replicas.iter().map(|replica| &*replica.name).collect();
    let mut stores = BTreeSet::from([own.store_id]);
    for (replica, hello) in responses {
        if hello.name != replica.name {
            return Err(format!(
                "the replica at {} is named {:?}, but the configuration lists it as {:?}; \
                 correct one of them",
                replica.address, hello.name, replica.name
            ));
        }
        if !stores.insert(store_of(hello)) {
            return Err(format!(
                "replica {:?} at {} has the same store id (data directory) as another replica; \
                 correct the addresses in cluster.initial_replicas",
                replica.name, replica.address
            ));
        }
        let theirs: BTreeSet<&str> = hello.initial_replicas.iter().map(String::as_str).collect();
        if !theirs.is_empty() && theirs != names {
            return Err(format!(
                "replica {:?} has the initial replicas {theirs:?}, but this replica has \
                 {names:?}; give all replicas the same list",
                replica.name
            ));
        }
    }
    Ok(())
}

/// Returns the membership entries of the initial replicas, sorted by name.
fn members(
    own: &LocalReplica<'_>,
    responses: &[(&InitialReplica, &peer::HelloResponse)],
) -> Vec<ReplicaInfo> {
    let mut infos = vec![ReplicaInfo {
        name: own.name.to_owned(),
        address: own.address.to_owned(),
        public_address: own.public_address.to_owned(),
        store_id: own.store_id.to_owned(),
    }];
    infos.extend(responses.iter().map(|(replica, hello)| ReplicaInfo {
        name: replica.name.clone(),
        address: replica.address.clone(),
        public_address: hello.public_address.clone(),
        store_id: store_of(hello).to_owned(),
    }));
    infos.sort_by(|left, right| left.name.cmp(&right.name));
    infos
}

#[cfg(test)]
#[path = "decision_test.rs"]
mod tests;
