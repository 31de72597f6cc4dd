//! Emulates the API calls of Go daemons, whose code is not in this build.
//!
//! A daemon sends a heartbeat every 30 s, reports its health every minute, and asks the leader for
//! commands every 10 s.

use std::{net::IpAddr, sync::atomic::Ordering, time::Duration};

use navarch_agent::gpu::{FakeGpus, GpuSource as _};
use navarch_client::{Rpc, rpc};
use navarch_proto::{api, timestamp::from_unix_ms};
use prost::Message as _;

use super::{
    generator::{FAILED_ATTEMPTS, Plan},
    options::INTERVAL,
};
use crate::{error::ChaosError, host::Host};

const TIMEOUT: Duration = Duration::from_secs(5);

/// A daemon's HTTP client.
struct Caller {
    client: reqwest::Client,
    url: String,
    token: String,
}

impl Caller {
    fn new(plan: &Plan, number: u32) -> Result<Self, ChaosError> {
        let builder = plan.security.https()?.local_address(IpAddr::from(plan.source));
        let builder = if number.is_multiple_of(2) { builder.http1_only() } else { builder };
        let client = builder.tcp_keepalive(None).pool_max_idle_per_host(1).build();
        Ok(Self {
            client: client.map_err(|error| ChaosError::tool("the HTTP client", error))?,
            url: format!("https://{}", plan.replicas[number as usize % plan.replicas.len()]),
            token: plan.security.agent_token.clone(),
        })
    }

    /// Sends `request` and returns whether the call succeeded.
    async fn call<R: Rpc>(&self, request: R::Request) -> bool {
        let post = self.client.post(format!("{}{}", self.url, R::PATH)).bearer_auth(&self.token);
        let post = post.header("content-type", "application/proto").timeout(TIMEOUT);
        let sent = post.body(request.encode_to_vec()).send();
        let answer = async { sent.await?.error_for_status()?.bytes().await }.await;
        FAILED_ATTEMPTS.fetch_add(answer.is_err().into(), Ordering::Relaxed);
        answer.is_ok()
    }
}

/// Runs one daemon. Returns only if it cannot start.
pub(super) async fn run(host: &Host, plan: &Plan, id: &str, number: u32) -> Result<(), ChaosError> {
    let (caller, gpus) = (Caller::new(plan, number)?, FakeGpus::new(id, 8));
    let registration = api::RegisterNodeRequest {
        node_id: id.to_owned(),
        gpus: gpus.describe().unwrap_or_default(),
        ..Default::default()
    };
    while !caller.call::<rpc::RegisterNode>(registration.clone()).await {
        host.clock.sleep(TIMEOUT).await;
    }
    let heartbeats = every(host, INTERVAL, || {
        let gpu_metrics = gpus.sample().unwrap_or_default();
        let request = api::HeartbeatRequest {
            node_id: id.to_owned(),
            timestamp: Some(from_unix_ms(host.clock.wall_ms())),
            metrics: Some(api::NodeMetrics { gpu_metrics, ..Default::default() }),
            ..api::HeartbeatRequest::default()
        };
        caller.call::<rpc::Heartbeat>(request)
    });
    let report = || caller.call::<rpc::ReportHealth>(healthy_report(id));
    while !report().await {
        host.clock.sleep(TIMEOUT).await;
    }
    let polls = every(host, INTERVAL / 3, || {
        caller.call::<rpc::GetNodeCommands>(api::GetNodeCommandsRequest { node_id: id.to_owned() })
    });
    tokio::join!(heartbeats, every(host, 2 * INTERVAL, report), polls);
    Ok(())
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
