//! Tests that peers with the wrong cluster ID, data directory ID or certificate are rejected.

use std::time::Duration;

use crate::common::{ReplicaSetup, leader, setups, start_all};
use navarch_cluster::{InitialReplica, TlsFiles, TlsInitReport, init_tls};
use navarch_proto::peer::{self, peer_service_client::PeerServiceClient};
use tonic::{Code, Status};

fn envelope(from: (&str, u64, &str), to: (u64, &str)) -> peer::Envelope {
    peer::Envelope {
        from: Some(peer::PeerIdentity {
            cluster_id: from.0.to_owned(),
            replica_id: from.1,
            store_id: from.2.to_owned(),
        }),
        to_replica_id: to.0,
        to_store_id: to.1.to_owned(),
        membership_index: 0,
    }
}

fn a_later_vote() -> peer::Vote {
    peer::Vote { term: 1_000, replica_id: 2, committed: false }
}

fn assert_refused(refused: &Status, case: &str, named: &str) {
    assert_eq!(refused.code(), Code::FailedPrecondition, "{case}: {refused}");
    assert!(refused.message().contains(named), "{case}: {refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_messages_with_the_wrong_cluster_id_replica_id_or_store_id_are_rejected() {
    let setups = setups(&["a", "b", "c"]);
    let replicas = start_all(&setups).await;
    leader(&replicas).await;
    let a = replicas[0].replica.status();
    let b = replicas[1].replica.status();
    let cluster = a.cluster_id.clone().unwrap();
    let address = format!("http://{}", setups[0].address);
    let mut client = PeerServiceClient::connect(address).await.unwrap();
    let to_a = (1, a.store_id.as_str());
    let cases = [
        ("another group", envelope(("other", 2, &b.store_id), to_a), "other"),
        ("another store", envelope((&cluster, 2, "new-store"), to_a), "new-store"),
        ("an unknown replica", envelope((&cluster, 9, "new-store"), to_a), "not in this group"),
        (
            "for another replica",
            envelope((&cluster, 2, &b.store_id), (3, &a.store_id)),
            "is for replica 3",
        ),
        ("for another store", envelope((&cluster, 2, &b.store_id), (1, "old-store")), "old-store"),
    ];
    for (case, envelope, named) in cases {
        let call = peer::VoteCall {
            envelope: Some(envelope.clone()),
            vote: Some(a_later_vote()),
            ..peer::VoteCall::default()
        };
        assert_refused(&client.vote(call).await.unwrap_err(), case, named);
        let calls = futures::stream::iter([peer::RelayBatch {
            envelope: Some(envelope),
            calls: Vec::new(),
        }]);
        assert_refused(&client.relay(calls).await.unwrap_err(), case, named);
    }
    let nameless = client.vote(peer::VoteCall::default()).await.unwrap_err();
    assert_eq!(nameless.code(), Code::InvalidArgument);
    // None of the rejected votes changed the group's term.
    assert!(replicas[0].replica.status().term < 1_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_rejects_join_requests_with_another_cluster_id_or_store_id() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let status = solo.replica.status();
    let address = format!("http://{}", setup.address);
    let mut client = PeerServiceClient::connect(address).await.unwrap();
    let invitation = |cluster_id: &str, store_id: &str| peer::JoinRequest {
        cluster_id: cluster_id.to_owned(),
        replica_id: 1,
        store_id: store_id.to_owned(),
    };
    let cluster = status.cluster_id.clone().unwrap();
    client.join(invitation(&cluster, &status.store_id)).await.unwrap();
    let other = client.join(invitation("other", &status.store_id)).await.unwrap_err();
    assert!(other.message().contains(&cluster), "{other}");
    let mistaken = client.join(invitation(&cluster, "other-store")).await.unwrap_err();
    assert!(mistaken.message().contains("other-store"), "{mistaken}");
}

fn host_of(setup: &ReplicaSetup) -> String {
    let (host, _port) = setup.address.rsplit_once(':').unwrap_or_default();
    host.to_owned()
}

fn files(report: TlsInitReport) -> Vec<TlsFiles> {
    let replicas = report.replicas.into_iter();
    replicas.map(|(_, files)| files).collect()
}

/// Asserts that `stranger` cannot connect to `member` when it tries to form a group with it.
async fn assert_not_answered(
    stranger: &ReplicaSetup,
    member: &ReplicaSetup,
    tls: Option<TlsFiles>,
) {
    let mut config = stranger.config();
    config.initial_replicas = [member, stranger]
        .map(|setup| InitialReplica { name: setup.name.clone(), address: setup.address.clone() })
        .into();
    config.tls = tls;
    config.bootstrap = true;
    config.timings.bootstrap_wait = Duration::from_millis(300);
    let refused = match stranger.start_with(config).await {
        Ok(_) => panic!("a replica without a valid certificate reached a member"),
        Err(error) => error.to_string(),
    };
    assert!(refused.contains("is unreachable"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_peers_need_a_certificate_signed_by_the_cluster_ca() {
    let dir = tempfile::tempdir().unwrap();
    let setups = setups(&["a", "b", "c"]);
    let hosts: Vec<String> = setups.iter().map(host_of).collect();
    let good = files(init_tls(&dir.path().join("good"), &hosts).unwrap());
    let mut replicas = Vec::new();
    for (setup, files) in setups.iter().zip(&good) {
        let mut config = setup.config();
        config.tls = Some(files.clone());
        replicas.push(setup.start_with(config).await.unwrap());
    }
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    for live in &replicas {
        assert_eq!(live.read().await, ["one"]);
    }

    // A replica is rejected if its certificate is from another CA, or if it has none.
    let stranger = ReplicaSetup::new("stranger");
    let bad = init_tls(&dir.path().join("bad"), &[host_of(&stranger)]).unwrap();
    for tls in [Some(files(bad).remove(0)), None] {
        assert_not_answered(&stranger, &setups[0], tls).await;
    }
    assert_eq!(replicas[first].replica.status().replicas.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_member_of_a_group_without_tls_accepts_no_peer_even_with_the_right_ids() {
    let setups = setups(&["a"]);
    let replicas = start_all(&setups).await;
    leader(&replicas).await;
    let own = replicas[0].replica.status();
    let cluster = own.cluster_id.unwrap();
    let address = format!("http://{}", setups[0].address);
    let mut client = PeerServiceClient::connect(address).await.unwrap();
    let itself = envelope((&cluster, 1, &own.store_id), (1, &own.store_id));
    let newly_added = peer::Envelope {
        membership_index: 1_000,
        ..envelope((&cluster, 9, "new-store"), (1, &own.store_id))
    };
    for envelope in [itself, newly_added] {
        let vote = Some(a_later_vote());
        let call = peer::VoteCall { envelope: Some(envelope.clone()), vote, ..Default::default() };
        assert_refused(&client.vote(call).await.unwrap_err(), "vote", "only member");
        let batch = peer::RelayBatch { envelope: Some(envelope), calls: Vec::new() };
        let relayed = client.relay(futures::stream::iter([batch])).await;
        assert_refused(&relayed.unwrap_err(), "relay", "only member");
    }
}
