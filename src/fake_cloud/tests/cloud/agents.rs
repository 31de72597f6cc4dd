use std::{
    collections::{BTreeMap, HashSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::BoxFuture;
use navarch_fake_cloud::agents::AgentOptions;
use navarch_host::{Clock, SystemSpawner, TaskHandle};
use navarch_proto::api::{
    self,
    control_plane_service_server::{ControlPlaneService, ControlPlaneServiceServer},
};
use reqwest::Method;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, transport::Server};

use crate::support::{Cloud, body, eventually, lines};

/// The requests that the mock control plane has received.
#[derive(Default)]
struct Received {
    registered: BTreeMap<String, api::RegisterNodeRequest>,
    registrations: usize,
    heartbeats: Vec<(String, Duration)>,
    reports: HashSet<String>,
    /// Commands that are redelivered until acknowledged twice, because the first acknowledgment
    /// always fails.
    commands: Vec<(String, api::NodeCommand)>,
    acknowledgements: Vec<String>,
}

/// A mock control plane that implements only the calls that agents make.
#[derive(Clone)]
struct Replica {
    received: Arc<Mutex<Received>>,
    clock: Clock,
}

fn known(received: &Received, node_id: &str) -> Result<(), Status> {
    if received.registered.contains_key(node_id) { Ok(()) } else { Err(Status::not_found(node_id)) }
}

/// `async_trait` does not expand macros, so these methods are written in its desugared form.
macro_rules! unimplemented_methods {
    ($($name:ident($request:ident) -> $response:ident;)+) => {$(
        fn $name<'a, 'b>(
            &'a self,
            _request: Request<api::$request>,
        ) -> BoxFuture<'b, Result<Response<api::$response>, Status>>
        where
            'a: 'b,
        {
            Box::pin(async { Err(Status::unimplemented(stringify!($name))) })
        }
    )+};
}

#[tonic::async_trait]
impl ControlPlaneService for Replica {
    async fn register_node(
        &self,
        request: Request<api::RegisterNodeRequest>,
    ) -> Result<Response<api::RegisterNodeResponse>, Status> {
        let request = request.into_inner();
        let mut received = self.received.lock().unwrap();
        received.registrations += 1;
        received.registered.insert(request.node_id.clone(), request);
        Ok(Response::new(api::RegisterNodeResponse {
            success: true,
            message: String::new(),
            config: Some(api::NodeConfig {
                machine_checks_digest: 0,
                health_check_interval_seconds: 60,
                heartbeat_interval_seconds: 30,
                enabled_health_checks: vec!["boot".to_owned()],
                expected_gpus: 0,
            }),
            secret_accepted: false,
            ..Default::default()
        }))
    }

    async fn heartbeat(
        &self,
        request: Request<api::HeartbeatRequest>,
    ) -> Result<Response<api::HeartbeatResponse>, Status> {
        let request = request.into_inner();
        let mut received = self.received.lock().unwrap();
        known(&received, &request.node_id)?;
        assert_eq!(request.metrics.unwrap().gpu_metrics.len(), 1);
        let at = Duration::from_millis(self.clock.wall_ms());
        received.heartbeats.push((request.node_id, at));
        Ok(Response::new(api::HeartbeatResponse {
            acknowledged: true,
            next_interval_ms: 10_000,
            ..Default::default()
        }))
    }

    async fn report_health(
        &self,
        request: Request<api::ReportHealthRequest>,
    ) -> Result<Response<api::ReportHealthResponse>, Status> {
        let request = request.into_inner();
        let mut received = self.received.lock().unwrap();
        known(&received, &request.node_id)?;
        assert_eq!(request.results[0].check_name, "boot");
        received.reports.insert(request.node_id);
        Ok(Response::new(api::ReportHealthResponse::default()))
    }

    async fn poll_commands(
        &self,
        request: Request<api::PollCommandsRequest>,
    ) -> Result<Response<api::PollCommandsResponse>, Status> {
        let node_id = request.into_inner().node_id;
        for _ in 0..200 {
            let commands: Vec<_> = {
                let received = self.received.lock().unwrap();
                known(&received, &node_id)?;
                let of_node = received.commands.iter().filter(|(node, _)| *node == node_id);
                of_node.map(|(_, command)| command.clone()).collect()
            };
            if !commands.is_empty() {
                return Ok(Response::new(api::PollCommandsResponse {
                    commands,
                    ..api::PollCommandsResponse::default()
                }));
            }
            self.clock.sleep(Duration::from_millis(100)).await;
        }
        Ok(Response::new(api::PollCommandsResponse::default()))
    }

    async fn ack_command(
        &self,
        request: Request<api::AckCommandRequest>,
    ) -> Result<Response<api::AckCommandResponse>, Status> {
        let request = request.into_inner();
        let mut received = self.received.lock().unwrap();
        received.acknowledgements.push(request.command_id.clone());
        let times = received.acknowledgements.iter().filter(|id| **id == request.command_id);
        if times.count() == 1 {
            return Err(Status::internal("the first acknowledgement is lost"));
        }
        received.commands.retain(|(_, command)| command.command_id != request.command_id);
        Ok(Response::new(api::AckCommandResponse { acknowledged: true }))
    }

    unimplemented_methods! {
        send_heartbeat(HeartbeatRequest) -> HeartbeatResponse;
        get_node_commands(GetNodeCommandsRequest) -> GetNodeCommandsResponse;
        list_nodes(ListNodesRequest) -> ListNodesResponse;
        get_node(GetNodeRequest) -> GetNodeResponse;
        issue_command(IssueCommandRequest) -> IssueCommandResponse;
        list_instances(ListInstancesRequest) -> ListInstancesResponse;
        get_instance(GetInstanceRequest) -> GetInstanceResponse;
    }
}

/// Starts a mock replica and a fake cloud whose agents call it.
async fn start() -> (Cloud, Arc<Mutex<Received>>, TaskHandle) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let cloud = Cloud::start_with(|options| {
        options.agents = Some(AgentOptions::new(vec![address]));
    })
    .await;
    let received = Arc::new(Mutex::new(Received::default()));
    let replica = Replica { received: Arc::clone(&received), clock: cloud.clock.clone() };
    let serving = Server::builder()
        .add_service(ControlPlaneServiceServer::new(replica))
        .serve_with_incoming(TcpListenerStream::new(listener));
    let task = SystemSpawner::current().spawn("replica", async move {
        serving.await.unwrap();
    });
    (cloud, received, task)
}

#[tokio::test]
async fn simulated_agents_register_and_send_heartbeats_and_reports() {
    let (cloud, received, _replica) = start().await;
    let mut order = body("p", "l4-1x");
    order["labels"]["navarch.instance"] = json!("i-1");
    order["labels"]["navarch.provider"] = json!("mine");
    let id = cloud.order("i-1", &order).await.id();
    assert_eq!(received.lock().unwrap().registrations, 0, "the machine has to boot first");
    eventually(&cloud.time, async || {
        let received = received.lock().unwrap();
        received.heartbeats.len() >= 6 && received.reports.contains(&id)
    })
    .await;
    let heartbeats = lines(&cloud.get("/v1/admin/beats").await.text);
    let [one] = &heartbeats[..] else { panic!("{heartbeats:?}") };
    assert_eq!((&one["node_id"], one["stretches"].as_array().unwrap().len()), (&json!(id), 1));
    let received = received.lock().unwrap();
    let node = &received.registered[&id];
    let labels = &node.metadata.as_ref().unwrap().labels;
    assert_eq!((labels["pool"].as_str(), labels["navarch.instance"].as_str()), ("p", "i-1"));
    assert_eq!((node.provider.as_str(), node.gpus.len()), ("mine", 1));
    // The gap between the first two heartbeats is not checked, because it is a random fraction of
    // the interval.
    for pair in received.heartbeats[1..].windows(2) {
        let interval = (pair[1].1 - pair[0].1).as_secs_f64();
        // The interval is 10 s. The tolerance covers 5% jitter and the test clock's coarse steps.
        assert!(
            (9.4..12.5).contains(&interval),
            "heartbeat gap of {interval} s does not match the 10 s interval"
        );
    }
}

#[tokio::test]
async fn simulated_agent_registers_again_when_control_plane_no_longer_knows_its_node() {
    let (cloud, received, _replica) = start().await;
    cloud.order("i-1", &body("p", "l4-1x")).await;
    let has_heartbeat = async || !received.lock().unwrap().heartbeats.is_empty();
    eventually(&cloud.time, has_heartbeat).await;
    received.lock().unwrap().registered.clear();
    eventually(&cloud.time, async || received.lock().unwrap().registrations == 2).await;
}

#[tokio::test]
async fn simulated_agent_executes_a_redelivered_command_once_and_records_receiving_it() {
    let (cloud, received, _replica) = start().await;
    let id = cloud.order("i-1", &body("p", "l4-1x")).await.id();
    let command = api::NodeCommand {
        command_id: "c-1".to_owned(),
        r#type: api::NodeCommandType::RunDiagnostic.into(),
        ..api::NodeCommand::default()
    };
    received.lock().unwrap().commands.push((id.clone(), command));
    eventually(&cloud.time, async || received.lock().unwrap().acknowledgements.len() == 2).await;
    let acknowledged = async || {
        let receipts = lines(&cloud.get("/v1/admin/receipts").await.text);
        receipts.first().is_some_and(|receipt| receipt["acknowledgements"] == 1)
    };
    eventually(&cloud.time, acknowledged).await;
    let receipts = lines(&cloud.get("/v1/admin/receipts").await.text);
    assert_eq!(receipts.len(), 1);
    let receipt = &receipts[0];
    assert_eq!((&receipt["node_id"], &receipt["command_id"]), (&json!(id), &json!("c-1")));
    assert_eq!(receipt["type"], "NODE_COMMAND_TYPE_RUN_DIAGNOSTIC");
    assert_eq!((&receipt["deliveries"], &receipt["executions"]), (&json!(2), &json!(1)));
}

#[tokio::test]
async fn simulated_agent_stops_heartbeats_when_killed_or_terminated_and_resumes_when_revived() {
    let (cloud, received, _replica) = start().await;
    let mut ids = Vec::new();
    for key in ["killed", "ended", "kept"] {
        ids.push(cloud.order(key, &body("p", "l4-1x")).await.id());
    }
    let sending = |ids: &[String]| {
        let received = received.lock().unwrap();
        let sending: HashSet<&String> = received.heartbeats.iter().map(|(id, _)| id).collect();
        sending == ids.iter().collect()
    };
    eventually(&cloud.time, async || sending(&ids)).await;
    let kill = format!("/v1/admin/instances/{}/kill", ids[0]);
    assert_eq!(cloud.send(Method::POST, &kill, &[], "").await.status, 200);
    assert_eq!(cloud.delete(&ids[1]).await.status, 202);
    // Advancing the clock by a millisecond first lets any in-flight heartbeat arrive.
    cloud.time.advance(Duration::from_millis(1)).await;
    received.lock().unwrap().heartbeats.clear();
    eventually(&cloud.time, async || received.lock().unwrap().heartbeats.len() > 3).await;
    assert!(sending(&ids[2..]));
    let revive = format!("/v1/admin/instances/{}/revive", ids[0]);
    assert_eq!(cloud.send(Method::POST, &revive, &[], "").await.status, 200);
    received.lock().unwrap().heartbeats.clear();
    let back = [ids[0].clone(), ids[2].clone()];
    eventually(&cloud.time, async || sending(&back)).await;
}

#[tokio::test]
async fn restarting_the_fake_cloud_restarts_all_simulated_agents_that_were_not_killed() {
    let (cloud, received, _replica) = start().await;
    let kept = cloud.order("kept", &body("p", "l4-1x")).await.id();
    let killed = cloud.order("killed", &body("p", "l4-1x")).await.id();
    eventually(&cloud.time, async || received.lock().unwrap().registrations == 2).await;
    let kill = format!("/v1/admin/instances/{killed}/kill");
    assert_eq!(cloud.send(Method::POST, &kill, &[], "").await.status, 200);
    let (folder, time) = cloud.stop().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let cloud = Cloud::start_in(folder, time, |options| {
        options.agents = Some(AgentOptions::new(vec![address]));
    })
    .await;
    let fresh = Arc::new(Mutex::new(Received::default()));
    let replica = Replica { received: Arc::clone(&fresh), clock: cloud.clock.clone() };
    let serving = Server::builder()
        .add_service(ControlPlaneServiceServer::new(replica))
        .serve_with_incoming(TcpListenerStream::new(listener));
    SystemSpawner::current().spawn("replica", async move {
        serving.await.unwrap();
    });
    eventually(&cloud.time, async || fresh.lock().unwrap().heartbeats.len() > 2).await;
    let fresh = fresh.lock().unwrap();
    assert_eq!(fresh.registered.keys().collect::<Vec<_>>(), [&kept]);
}
