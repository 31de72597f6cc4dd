use super::{LevelHold, ReplicaBuild, decode_build};
use crate::{context::Context, error::StoreError, health::check_all, replica_id::ReplicaId};

/// Queries the build of every replica in the latest membership, including learners.
pub(crate) async fn query_builds(context: &Context) -> Vec<ReplicaBuild> {
    let answers = check_all(context).await;
    let others = answers.into_iter().map(|(id, info, answer)| ReplicaBuild {
        id: ReplicaId(id),
        name: info.name,
        build: answer.map(|hello| decode_build(hello.build)),
    });
    let own = context.running().map(|running| ReplicaBuild {
        id: ReplicaId(running.identity.replica_id),
        name: context.config.name.clone(),
        build: Ok(context.levels.own().clone()),
    });
    let mut all: Vec<_> = own.into_iter().chain(others).collect();
    all.sort_by_key(|replica| replica.id);
    all
}

/// Pins or unpins the feature level on this replica and all reachable peers. Returns the names of
/// unreachable replicas, which adopt the setting when they reconnect.
pub(crate) async fn hold_level(
    context: &Context,
    hold: LevelHold,
) -> Result<Vec<String>, StoreError> {
    context.levels.set_hold(hold)?;
    let answers = check_all(context).await;
    let missed = answers.into_iter().filter(|(_, _, answer)| answer.is_err());
    Ok(missed.map(|(_, info, _)| info.name).collect())
}
