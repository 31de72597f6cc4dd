use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use navarch_proto::peer;

use super::{Build, LevelHold, ReplicaBuild, decode_build};
use crate::{
    context::Context, error::StoreError, replica_id::ReplicaId, transport::send_hello,
    types::ReplicaInfo, vitals::PeerReport,
};

/// The interval between queries of the other replicas' builds.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Polls the other replicas for their versions, which are cached for status and metrics. Through
/// these polls, a replica that was offline also learns whether an operator has pinned the feature
/// level.
pub(crate) async fn watch_builds(context: Arc<Context>) {
    let stop = context.stop.clone();
    let polling = async {
        loop {
            query_builds(&context).await;
            context.clock.sleep(POLL_INTERVAL).await;
        }
    };
    stop.run_until_cancelled(polling).await;
}

/// Queries the build of every replica in the latest membership, including learners.
pub(crate) async fn query_builds(context: &Context) -> Vec<ReplicaBuild> {
    let answers = send_hello_to_all(context).await;
    let responses = answers.iter().filter_map(|(id, _, answer)| Some((*id, answer.as_ref().ok()?)));
    let responses: BTreeMap<u64, Build> =
        responses.map(|(id, hello)| (id, decode_build(hello.build.clone()))).collect();
    context.levels.remember(responses);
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
    let answers = send_hello_to_all(context).await;
    let missed = answers.into_iter().filter(|(_, _, answer)| answer.is_err());
    Ok(missed.map(|(_, info, _)| info.name).collect())
}

type Answers = Vec<(u64, ReplicaInfo, Result<peer::HelloResponse, String>)>;

async fn send_hello_to_all(context: &Context) -> Answers {
    let requests = context.others().into_iter().map(|(id, info)| async move {
        let sent = context.clock.now();
        let answer = send_hello(context, &info.address).await;
        let took = answer.is_ok().then(|| context.clock.now().since(sent));
        context.vitals.record_round_trip(id, took);
        let now_ms = context.callers_clock.wall_ms();
        let report = answer
            .as_ref()
            .ok()
            .zip(took)
            .map(|(hello, took)| PeerReport::new(hello, now_ms, took));
        context.vitals.reports().insert(id, report);
        if let Ok(hello) = &answer {
            context.levels.learn_hold(hello.level_hold.as_ref());
            context.vitals.remember(id, hello.vitals.as_ref());
        }
        (id, info, answer)
    });
    join_all(requests).await
}
