use std::time::Duration;

use navarch::client::{
    CallOptions, Failure,
    rpc::{GetNode, RegisterNode},
};
use navarch_chaos::{proc::Group, until};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group_with_default_timings};

/// The time within which a replica without a quorum must report that it is not ready.
const NOT_READY_LIMIT: Duration = Duration::from_secs(2);

#[tokio::test]
async fn replica_without_quorum_is_not_ready_but_serves_stale_reads() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group_with_default_timings()).await.unwrap();
    let client = group.client().unwrap();
    let register = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    client.call::<RegisterNode>(register, &CallOptions::default()).await.unwrap();
    let leader = group.leader(LIMIT).await.unwrap();
    let alone = (leader + 1) % group.len();
    let others: Vec<_> = (0..group.len()).filter(|&index| index != alone).collect();
    let request = || api::GetNodeRequest { node_id: "n".to_owned() };
    // This read ensures that the replica has applied the registration before it is isolated.
    let isolated = group.client_of(alone);
    isolated.call::<GetNode>(request(), &CallOptions::default()).await.unwrap();

    for &other in &others {
        group.pause(other).unwrap();
    }
    let paused = host.clock.now();
    let waiting = until(host, "/readyz to return 503", NOT_READY_LIMIT, || async {
        let answer = group.readiness(alone, NOT_READY_LIMIT).await?;
        if answer.status == 503 { Ok(answer) } else { Err(format!("{answer:?}")) }
    });
    waiting.await.unwrap();
    println!("503 after {:?}", host.clock.now().since(paused));
    let stale = CallOptions { stale: true, ..CallOptions::within(Duration::from_secs(5)) };
    let read = isolated.call::<GetNode>(request(), &stale).await.unwrap();
    assert_eq!(read.message.node.unwrap().node_id, "n");
    let linearizable = CallOptions::within(Duration::from_secs(1));
    let refused = isolated.call::<GetNode>(request(), &linearizable).await.unwrap_err();
    assert!(matches!(refused.failure(), Failure::Unreachable | Failure::TimedOut), "{refused}");
    let alive = navarch_chaos::proc::http::get(host, group.address(alone), "/healthz", LIMIT);
    assert_eq!(alive.await.unwrap().status, 200);

    for &other in &others {
        group.resume(other).unwrap();
    }
    group.wait_all_ready(LIMIT).await.unwrap();
    isolated.call::<GetNode>(request(), &CallOptions::default()).await.unwrap();
}
