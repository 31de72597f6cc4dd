//! Emulates the API calls of 0.2.0 agents and Go daemons, whose code is not in this build.
//!
//! Both kinds of agent send a heartbeat every 30 s and report their health every minute. A 0.2.0
//! agent also keeps a 30 s long poll for commands open, and a Go daemon asks the leader for
//! commands every 10 s.

use std::{net::IpAddr, sync::atomic::Ordering, time::Duration};

use navarch_agent::{
    gpu::{FakeGpus, GpuSource as _},
    heartbeat::LONGEST_CALL,
};
use navarch_client::{CallOptions, Client, Rpc, rpc};
use navarch_proto::{api, timestamp::from_unix_ms};
use prost::Message as _;

use super::{
    generator::{FAILED_ATTEMPTS, Plan},
    options::{AgentKind, INTERVAL},
};
use crate::{error::ChaosError, host::Host};

pub(super) const RELEASED_KEEPALIVE: Duration = Duration::from_secs(7);
const TIMEOUT: Duration = Duration::from_secs(5);

enum Caller {
    Grpc(Client),
    Connect { client: reqwest::Client, url: String, token: String },
}

impl Caller {
    fn new(host: &Host, plan: &Plan, number: u32) -> Result<Self, ChaosError> {
        if plan.kind != AgentKind::Go {
            return plan.client(host).map(Self::Grpc);
        }
        let builder = plan.security.https()?.local_address(IpAddr::from(plan.source));
        let builder = if number.is_multiple_of(2) { builder.http1_only() } else { builder };
        let client = builder.tcp_keepalive(None).pool_max_idle_per_host(1).build();
        Ok(Self::Connect {
            client: client.map_err(|error| ChaosError::tool("the HTTP client", error))?,
            url: format!("https://{}", plan.replicas[number as usize % plan.replicas.len()]),
            token: plan.security.agent_token.clone(),
        })
    }

    /// Sends `request` and returns whether the call succeeded.
    async fn call<R: Rpc>(&self, request: R::Request, timeout: Duration) -> bool {
        match self {
            Self::Grpc(client) => {
                let tries = if R::PATIENT { 1 } else { 3 };
                let options = CallOptions { tries, ..CallOptions::within(timeout) };
                Box::pin(client.call::<R>(request, &options)).await.is_ok()
            }
            Self::Connect { client, url, token } => {
                let post = client.post(format!("{url}{}", R::PATH)).bearer_auth(token);
                let post = post.header("content-type", "application/proto").timeout(TIMEOUT);
                let sent = post.body(request.encode_to_vec()).send();
                let answer = async { sent.await?.error_for_status()?.bytes().await }.await;
                FAILED_ATTEMPTS.fetch_add(answer.is_err().into(), Ordering::Relaxed);
                answer.is_ok()
            }
        }
    }

    /// Registers the node. A 0.2.0 agent then authenticates with its per-node secret.
    async fn register(&mut self, host: &Host, id: &str, gpus: &FakeGpus) -> Result<(), ChaosError> {
        let secret = navarch_host::hex(&rand::random::<[u8; 32]>());
        let hash = matches!(self, Self::Grpc(_)).then(|| blake3::hash(secret.as_bytes()));
        let request = api::RegisterNodeRequest {
            node_id: id.to_owned(),
            gpus: gpus.describe().unwrap_or_default(),
            secret_hash: hash.map(|hash| hash.as_bytes().to_vec()).unwrap_or_default(),
            ..Default::default()
        };
        while !self.call::<rpc::RegisterNode>(request.clone(), TIMEOUT).await {
            host.clock.sleep(TIMEOUT).await;
        }
        if let Self::Grpc(client) = self {
            *client = client.with_token(&format!("nvn_{secret}_{id}").into())?;
        }
        Ok(())
    }
}

/// Runs one agent. Returns only if it cannot start.
pub(super) async fn run(host: &Host, plan: &Plan, id: &str, number: u32) -> Result<(), ChaosError> {
    let (mut caller, gpus) = (Caller::new(host, plan, number)?, FakeGpus::new(id, 8));
    caller.register(host, id, &gpus).await?;
    let heartbeats = every(host, INTERVAL, || {
        let gpu_metrics = gpus.sample().unwrap_or_default();
        let request = api::HeartbeatRequest {
            node_id: id.to_owned(),
            timestamp: Some(from_unix_ms(host.clock.wall_ms())),
            metrics: Some(api::NodeMetrics { gpu_metrics, ..Default::default() }),
            ..api::HeartbeatRequest::default()
        };
        caller.call::<rpc::Heartbeat>(request, LONGEST_CALL)
    });
    let report = || caller.call::<rpc::ReportHealth>(healthy_report(id), TIMEOUT);
    while !report().await {
        host.clock.sleep(TIMEOUT).await;
    }
    let polls = async {
        if plan.kind == AgentKind::Go {
            let request = || api::GetNodeCommandsRequest { node_id: id.to_owned() };
            every(host, INTERVAL / 3, || caller.call::<rpc::GetNodeCommands>(request(), TIMEOUT))
                .await;
        }
        loop {
            let request = api::PollCommandsRequest { node_id: id.to_owned() };
            if !caller.call::<rpc::PollCommands>(request, INTERVAL).await {
                host.clock.sleep(INTERVAL.mul_f64(rand::random_range(0.1..=1.0))).await;
            }
        }
    };
    tokio::join!(heartbeats, every(host, 2 * INTERVAL, report), polls).2
}

/// Runs `call` once per `interval`, after a random initial delay. Never returns.
async fn every<F: Future>(host: &Host, interval: Duration, call: impl Fn() -> F) {
    let mut due = host.clock.now() + interval.mul_f64(rand::random());
    loop {
        host.clock.sleep_until(due).await;
        call().await;
        due = due + interval;
    }
}

fn healthy_report(id: &str) -> api::ReportHealthRequest {
    let results = ["boot", "nvml", "xid"].map(|name| api::HealthCheckResult {
        check_name: name.to_owned(),
        status: api::HealthStatus::Healthy.into(),
        message: "8 of 8 expected GPUs found".to_owned(),
        details: [("gpu_source".to_owned(), "fake".to_owned())].into(),
        timestamp: None,
    });
    api::ReportHealthRequest {
        node_id: id.to_owned(),
        results: results.into(),
        ..Default::default()
    }
}
