//! Tests of the load-balancing client: metadata, large responses, streams, TLS and concurrent
//! calls.

use std::{sync::Arc, time::Duration};

use navarch_client::{
    CallOptions, Client, ClientError, ClientOptions, Failure,
    rpc::{GetNode, Heartbeat, ListNodes, RegisterNode},
};
use navarch_proto::api::{
    GetNodeRequest, HeartbeatRequest, ListNodesRequest, RegisterNodeRequest, WatchEventsRequest,
};
use secrecy::SecretString;
use tonic::{Code, transport::Identity};

use crate::fake_replica::{MockReplica, Script, client, options};

#[tokio::test]
async fn request_and_response_metadata_are_propagated() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().leader = Some("elsewhere:50051".to_owned());
    let options = ClientOptions { token: Some(SecretString::from("sesame")), ..options() };
    let client = client(&[&mock], options);
    let call =
        CallOptions { request_id: Some("my-id".to_owned()), stale: true, ..CallOptions::default() };
    let answer = client.call::<ListNodes>(ListNodesRequest::default(), &call).await.unwrap();
    assert_eq!(answer.applied_index, Some(1));
    assert_eq!(answer.leader.as_deref(), Some("elsewhere:50051"));
    assert_eq!(*answer.endpoint, *mock.address);
    assert_eq!(client.leader_hint(), None);
    let plain = CallOptions::default();
    client.call::<ListNodes>(ListNodesRequest::default(), &plain).await.unwrap();
    let state = script.lock();
    assert_eq!(state.calls[0].text("authorization"), "Bearer sesame");
    assert_eq!(state.calls[0].text("navarch-request-id"), "my-id");
    assert_eq!(state.calls[0].text("navarch-consistency"), "stale");
    assert_eq!(state.calls[1].text("navarch-request-id"), "");
    assert_eq!(state.calls[1].text("navarch-consistency"), "");
}

#[tokio::test]
async fn large_multi_frame_response_is_received_completely() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    // Use a long keepalive period: the mock cannot answer pings while it encodes the large
    // response.
    let keepalive = CallOptions::default().timeout;
    let client = client(&[&mock], ClientOptions { keepalive, ..options() });
    let request = ListNodesRequest { page_size: 100_000, ..ListNodesRequest::default() };
    let answer = client.call::<ListNodes>(request, &CallOptions::default()).await.unwrap();
    assert_eq!(answer.message.nodes.len(), 100_000);
    assert_eq!(answer.message.nodes[99_999].node_id, "n099999");
}

#[tokio::test]
async fn event_watch_yields_events_then_reports_broken_stream() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let client = client(&[&mock], options());
    let request = WatchEventsRequest { since: Some(41), ..WatchEventsRequest::default() };
    let mut events = client.watch_events(request).await.unwrap();
    for index in 42..45 {
        assert_eq!(events.message().await.unwrap().unwrap().index, index);
    }
    let end = events.message().await.unwrap_err();
    assert_eq!(end.code(), Code::Unavailable);
}

#[tokio::test]
async fn concurrent_calls_get_their_own_responses_and_are_balanced_across_replicas() {
    let script = Script::new();
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    // The mocks share one thread with all calls. A ping that timed out behind those calls would
    // make the client repeat them.
    let keepalive = CallOptions::default().timeout;
    let options = ClientOptions { connections_per_replica: 2, keepalive, ..options() };
    let client = client(&mocks.iter().collect::<Vec<_>>(), options);
    let calls = (0..1_000).map(|number| {
        let client = client.clone();
        tokio::spawn(async move {
            let options = CallOptions::default();
            let node_id = format!("n{number}");
            let request =
                RegisterNodeRequest { node_id: node_id.clone(), ..RegisterNodeRequest::default() };
            client.call::<RegisterNode>(request, &options).await.unwrap();
            let request = GetNodeRequest { node_id: node_id.clone() };
            let answer = client.call::<GetNode>(request, &options).await.unwrap();
            assert_eq!(answer.message.node.unwrap().node_id, node_id);
            let request = HeartbeatRequest { node_id, ..HeartbeatRequest::default() };
            client.call::<Heartbeat>(request, &options).await.unwrap();
        })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await.unwrap();
    }
    assert_eq!(script.count("", "Heartbeat"), 1_000);
    for mock in &mocks {
        assert!(script.count(&mock.address, "Heartbeat") > 200, "unevenly spread");
    }
}

struct TestCa {
    directory: tempfile::TempDir,
    identity: Identity,
}

fn test_ca() -> TestCa {
    let names = ["127.0.0.1".to_owned(), "localhost".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("ca.pem"), made.cert.pem()).unwrap();
    TestCa {
        identity: Identity::from_pem(made.cert.pem(), made.signing_key.serialize_pem()),
        directory,
    }
}

async fn list_over_tls(mock: &MockReplica, options: ClientOptions) -> Result<(), Failure> {
    let endpoints = [format!("https://{}", mock.address)];
    let client = Client::new(&endpoints, options).unwrap();
    let call = CallOptions::within(Duration::from_secs(5));
    let result = client.call::<ListNodes>(ListNodesRequest::default(), &call).await;
    result.map(drop).map_err(|error| error.failure())
}

#[tokio::test]
async fn server_certificate_is_verified_unless_insecure_is_set() {
    let (known, stranger) = (test_ca(), test_ca());
    let script: Arc<Script> = Script::new();
    let mock = MockReplica::start_tls(&script, known.identity);
    let with = |authority: &tempfile::TempDir, insecure| ClientOptions {
        ca_file: Some(authority.path().join("ca.pem")),
        insecure,
        unreachable_after: Some(Duration::from_millis(200)),
        ..options()
    };
    assert_eq!(list_over_tls(&mock, with(&known.directory, false)).await, Ok(()));
    let refused = list_over_tls(&mock, with(&stranger.directory, false)).await;
    assert_eq!(refused, Err(Failure::Unreachable));
    assert_eq!(list_over_tls(&mock, with(&stranger.directory, true)).await, Ok(()));
}

#[tokio::test]
async fn invalid_client_options_fail_at_construction() {
    let none = Client::new(&[], options()).unwrap_err();
    assert!(matches!(none, ClientError::NoEndpoints), "{none}");
    let line_break = ClientOptions { token: Some(SecretString::from("a\nb")), ..options() };
    let exposed = Client::new(&["a:1".to_owned()], line_break.clone()).unwrap_err();
    assert!(matches!(exposed, ClientError::Plaintext { .. }), "{exposed}");
    let token = Client::new(&["http://a:1".to_owned()], line_break).unwrap_err();
    assert!(matches!(token, ClientError::BadToken), "{token}");
    let missing = ClientOptions { ca_file: Some("/nowhere/ca.pem".into()), ..options() };
    let authority = Client::new(&["a:1".to_owned()], missing).unwrap_err();
    assert!(authority.to_string().contains("/nowhere/ca.pem"), "{authority}");
}

#[tokio::test]
async fn new_connections_reload_the_ca_file_and_keep_the_previous_cas_if_it_is_invalid() {
    let (old, new) = (test_ca(), test_ca());
    let file = old.directory.path().join("ca.pem");
    let [old_pem, new_pem] =
        [&old, &new].map(|ca| std::fs::read(ca.directory.path().join("ca.pem")).unwrap());
    let mock = MockReplica::start_tls(&Script::new(), new.identity);
    let options = ClientOptions { ca_file: Some(file.clone()), ..options() };
    let client = Client::new(std::slice::from_ref(&mock.address), options).unwrap();
    for (pem, is_trusted) in
        [(&old_pem[..], false), (&new_pem, true), (&new_pem[..80], true), (&old_pem, false)]
    {
        std::fs::write(&file, pem).unwrap();
        client.reconnect();
        let listed = client.call::<ListNodes>(Default::default(), &CallOptions::default()).await;
        assert_eq!(listed.is_ok(), is_trusted);
    }
}
