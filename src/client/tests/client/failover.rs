//! Tests of the load-balancing client against mock replicas that crash, stop, stall or reject
//! calls.

use std::{
    io,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use futures::future::BoxFuture;
use navarch_client::{
    Balance, CallError, CallOptions, Client, ClientOptions, Failure,
    rpc::{GetNode, ListNodes, RegisterNode},
};
use navarch_host::{Clock, FakeClock, Network, ServerSocket, Stream, SystemNetwork};
use navarch_proto::api::{GetNodeRequest, ListNodesRequest, RegisterNodeRequest};
use tokio::{
    io::AsyncReadExt as _,
    net::{TcpListener, TcpStream},
    sync::mpsc,
};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::fake_replica::{MockReplica, Script, client, options};

fn registration(number: usize) -> RegisterNodeRequest {
    RegisterNodeRequest { node_id: format!("n{number}"), ..RegisterNodeRequest::default() }
}

async fn register(client: &Client, number: usize) -> Result<String, CallError> {
    let options = CallOptions::within(Duration::from_secs(10));
    let answer = client.call::<RegisterNode>(registration(number), &options).await?;
    Ok(answer.endpoint.to_string())
}

async fn list(client: &Client) -> Result<String, CallError> {
    let request = ListNodesRequest::default();
    let answer = client.call::<ListNodes>(request, &CallOptions::default()).await?;
    Ok(answer.endpoint.to_string())
}

#[tokio::test]
async fn client_fails_over_from_killed_replica_and_reuses_it_after_restart() {
    let script = Script::new();
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    let time = FakeClock::new(0);
    let options = ClientOptions { clock: Clock::fake(Arc::clone(&time)), ..options() };
    let client = client(&mocks.iter().collect::<Vec<_>>(), options);
    let [first, second, third] = <[MockReplica; 3]>::try_from(mocks).ok().unwrap();
    for number in 0..30 {
        register(&client, number).await.unwrap();
        list(&client).await.unwrap();
    }
    let address = first.kill();
    // The client's clock stands still, so a call that waited for a timeout or a delay would not end.
    for number in 30..90 {
        let endpoint = register(&client, number).await.unwrap();
        assert!(endpoint == second.address || endpoint == third.address);
    }
    let first = MockReplica::start_at(address, &script, None);
    script.lock().calls.clear();
    for round in 1.. {
        list(&client).await.unwrap();
        if script.count(&first.address, "ListNodes") > 0 {
            break;
        }
        assert!(round < 500, "the restarted replica was not called within ten seconds");
        time.advance(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_leader_shutdown_fails_no_calls() {
    let script = Script::new();
    let mut mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    script.lock().leader = Some(mocks[0].address.clone());
    script.lock().delay = Duration::from_millis(2);
    let client = client(&mocks.iter().collect::<Vec<_>>(), options());
    let done = Arc::new(AtomicBool::new(false));
    let answered = Arc::new(AtomicUsize::new(0));
    let callers: Vec<_> = (0..16)
        .map(|number| {
            let (client, done) = (client.clone(), Arc::clone(&done));
            let answered = Arc::clone(&answered);
            tokio::spawn(async move {
                while !done.load(Ordering::Relaxed) {
                    register(&client, number).await?;
                    answered.fetch_add(1, Ordering::Relaxed);
                }
                Ok::<_, CallError>(())
            })
        })
        .collect();
    script.until("calls before", |state| state.calls.len() > 200).await;
    let before = answered.load(Ordering::Relaxed);
    script.lock().leader = Some(mocks[1].address.clone());
    mocks[0].stop_gracefully();
    script.until("calls after", |state| state.calls.len() > before + 600).await;
    done.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await.unwrap().unwrap();
    }
    assert_eq!(client.leader_hint().as_deref(), Some(&*mocks[1].address));
}

#[tokio::test]
async fn writes_go_to_the_leader_and_follow_a_leader_change() {
    let script = Script::new();
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    let client = client(&mocks.iter().collect::<Vec<_>>(), options());
    script.lock().leader = Some(mocks[1].address.clone());
    list(&client).await.unwrap();
    for number in 0..5 {
        assert_eq!(register(&client, number).await.unwrap(), mocks[1].address);
    }
    script.lock().leader = Some(mocks[2].address.clone());
    let error = Status::unavailable("not the leader any more");
    script.lock().errors.push_back((mocks[1].address.clone(), error));
    assert_eq!(register(&client, 5).await.unwrap(), mocks[2].address);
    assert_eq!(register(&client, 6).await.unwrap(), mocks[2].address);
}

#[tokio::test]
async fn retries_reuse_the_request_id_and_new_calls_get_a_new_one() {
    let script = Script::new();
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    let client = client(&mocks.iter().collect::<Vec<_>>(), options());
    for mock in &mocks[..2] {
        let error = Status::unavailable("the result is unknown");
        script.lock().errors.push_back((mock.address.clone(), error));
    }
    while !script.lock().errors.is_empty() {
        register(&client, 0).await.unwrap();
    }
    let state = script.lock();
    let ids: Vec<_> = state.calls.iter().map(|call| call.text("navarch-request-id")).collect();
    let answered = state.registrations.len();
    let distinct: std::collections::BTreeSet<_> = ids.iter().collect();
    assert!(ids.len() > answered, "nothing was repeated");
    assert_eq!(distinct.len(), answered);
    assert!(ids.iter().all(|id| id.len() == 36), "{ids:?}");
}

#[tokio::test]
async fn error_warns_when_a_write_may_have_taken_effect() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let client = client(&[&mock], options());
    for (effect, unsure) in [("none", false), ("unknown", true)] {
        let metadata = [("effect".to_owned(), effect.to_owned())];
        let details = ErrorDetails::with_error_info("NO_LEADER", "navarch", metadata);
        let first = Status::with_error_details(Code::Unavailable, "in time", details);
        let later = Status::unavailable("no leader is known; it had no effect");
        let replies = std::iter::once(first).chain(std::iter::repeat_n(later, 2));
        script.lock().errors = replies.map(|reply| (mock.address.clone(), reply)).collect();
        // Limit attempts, not time: a deadline could interrupt an attempt and leave its effect
        // unknown.
        let options = CallOptions { tries: 3, ..CallOptions::default() };
        let error = client.call::<RegisterNode>(registration(0), &options).await.unwrap_err();
        let observed = error.to_string();
        assert_eq!(observed.contains("may have taken effect"), unsure, "{observed}");
        assert!(!observed.contains("is running"), "the replica has answered: {observed}");
    }
}

#[tokio::test]
async fn client_does_not_retry_a_rejected_call_and_preserves_the_error_kind() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let client = client(&[&mock], options());
    for (status, failure) in [
        (Status::not_found("no node"), Failure::NotFound),
        (Status::permission_denied("agents only"), Failure::NotAllowed),
        (Status::unauthenticated("no token"), Failure::NotAllowed),
        (Status::failed_precondition("not cordoned"), Failure::Refused),
        (Status::resource_exhausted("too long"), Failure::Refused),
    ] {
        script.lock().calls.clear();
        script.lock().errors.push_back((mock.address.clone(), status.clone()));
        let request = GetNodeRequest::default();
        let result = client.call::<GetNode>(request, &CallOptions::default()).await;
        let error = result.unwrap_err();
        assert_eq!(error.failure(), failure, "{error}");
        assert!(error.to_string().contains(status.message()), "{error}");
        assert!(error.to_string().contains(&mock.address), "{error}");
        assert_eq!(script.lock().calls.len(), 1);
    }
}

/// Reads an HTTP/2 connection up to its first request: RFC 9113, sections 3.4 and 4.1.
async fn read_until_request(stream: &mut TcpStream) {
    const HEADERS: u8 = 1;
    stream.read_exact(&mut [0; 24]).await.unwrap();
    let mut header = [0; 9];
    while header[3] != HEADERS {
        stream.read_exact(&mut header).await.unwrap();
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        stream.read_exact(&mut vec![0; length as usize]).await.unwrap();
    }
}

#[tokio::test]
async fn unresponsive_replica_is_skipped_after_about_one_second() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoints = [silent.local_addr().unwrap().to_string(), mock.address.clone()];
    let (ignored, mut requests) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = silent.accept().await {
            read_until_request(&mut stream).await;
            ignored.send(stream).unwrap();
        }
    });
    let time = FakeClock::new(0);
    let options = ClientOptions { clock: Clock::fake(Arc::clone(&time)), ..options() };
    let client = Client::new(&endpoints, options).unwrap();
    let mut held = Vec::new();
    for _ in 0..20 {
        let mut call = pin!(list(&client));
        let answer = tokio::select! {
            answer = &mut call => answer,
            Some(stream) = requests.recv() => {
                held.push(stream);
                // The clock then stands still, so a call that waited longer would not end.
                time.advance(Duration::from_secs(1)).await;
                call.await
            }
        };
        assert_eq!(answer.unwrap(), mock.address);
    }
    assert_eq!(held.len(), 1, "the unresponsive replica is tried once, and then avoided");
}

#[tokio::test]
async fn client_fails_early_and_lists_all_addresses_if_no_replica_is_reachable() {
    let endpoints = ["127.0.0.1:1", "127.0.0.1:2"].map(str::to_owned);
    let options =
        ClientOptions { unreachable_after: Some(Duration::from_millis(300)), ..options() };
    let client = Client::new(&endpoints, options).unwrap();
    let error = list(&client).await.unwrap_err();
    assert_eq!(error.failure(), Failure::Unreachable);
    let text = error.to_string();
    assert!(text.contains("127.0.0.1:1,127.0.0.1:2"), "{text}");
    assert!(text.contains("refused") && text.contains("is running"), "{text}");
    assert!(!text.contains("may have taken effect"), "{text}");
}

#[tokio::test]
async fn write_timeout_error_includes_the_request_id() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().delay = Duration::from_secs(5);
    let client = client(&[&mock], options());
    let call = CallOptions::within(Duration::from_millis(200));
    let error = client.call::<RegisterNode>(registration(0), &call).await.unwrap_err();
    assert_eq!(error.failure(), Failure::TimedOut, "{error}");
    let state = script.lock();
    let id = state.calls[0].text("navarch-request-id");
    assert!(error.to_string().contains(id), "{error}");
    assert!(!error.to_string().contains("--timeout"), "only the CLI has that flag: {error}");
    let observed =
        state.calls[0].text("grpc-timeout").trim_end_matches('m').parse::<u32>().unwrap();
    assert!((100..=200).contains(&observed), "{observed}");
}

#[tokio::test]
async fn client_fails_over_to_another_replica_when_an_attempt_times_out() {
    let script = Script::new();
    let stalled = Script::new();
    stalled.lock().delay = Duration::from_secs(20);
    let mocks = [MockReplica::start(&stalled), MockReplica::start(&script)];
    let client = client(&[&mocks[0], &mocks[1]], options());
    let call =
        CallOptions { attempt_timeout: Duration::from_millis(200), ..CallOptions::default() };
    for number in 0..2 {
        let answer = client.call::<RegisterNode>(registration(number), &call).await.unwrap();
        assert_eq!(*answer.endpoint, *mocks[1].address);
    }
}

#[tokio::test]
async fn sticky_client_stays_with_one_replica() {
    let script = Script::new();
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    script.lock().leader = Some(mocks[2].address.clone());
    let options = ClientOptions { balance: Balance::Sticky, ..options() };
    let client = client(&mocks.iter().collect::<Vec<_>>(), options);
    let home = list(&client).await.unwrap();
    for number in 0..6 {
        assert_eq!(register(&client, number).await.unwrap(), home);
        assert_eq!(list(&client).await.unwrap(), home);
    }
}

/// A network that counts its open connections, by the references to its counter.
#[derive(Debug, Default)]
struct Counting(Arc<()>);

impl Network for Counting {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'static, io::Result<ServerSocket>> {
        SystemNetwork.listen(address)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (connecting, counted) = (SystemNetwork.connect(host, port), Arc::clone(&self.0));
        Box::pin(async move {
            let (mut far, (near, mut relayed)) = (connecting.await?, tokio::io::duplex(1 << 16));
            tokio::spawn(async move {
                let _ = tokio::io::copy_bidirectional(&mut far, &mut relayed).await;
                drop(counted);
            });
            Ok(Stream::Other(Box::new(near)))
        })
    }
}

#[tokio::test]
async fn sticky_client_keeps_only_the_connection_to_the_replica_that_it_has_moved_to() {
    let (script, network) = (Script::new(), Arc::new(Counting::default()));
    let mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    let options =
        ClientOptions { balance: Balance::Sticky, network: Arc::clone(&network) as _, ..options() };
    let client = client(&mocks.iter().collect::<Vec<_>>(), options);
    let home = list(&client).await.unwrap();
    script.lock().errors.push_back((home.clone(), Status::unavailable("no leader is known")));
    assert_ne!(list(&client).await.unwrap(), home);
    script.until("one connection", |_| Arc::strong_count(&network.0) == 2).await;
}
