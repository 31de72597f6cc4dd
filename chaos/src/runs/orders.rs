use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use navarch_client::{
    CallOptions, Client,
    rpc::{GetPool, ScalePool},
};
use navarch_config::parse_duration;
use navarch_fake_cloud::audit_log::{AuditLogEntry, Effect};
use navarch_host::Instant;
use navarch_proto::api;
use serde::Serialize;

use crate::{
    error::ChaosError,
    host::Host,
    proc::{CloudApi, FleetFile, Group, GroupOptions, http},
    report::{Report, millis},
    wait::until,
};

/// Timeout for each API call.
const CALL_LIMIT: Duration = Duration::from_secs(25);
/// Interval between polls of the pool.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The run times out after this multiple of the expected duration.
const TIMEOUT_FACTOR: u32 = 10;
/// Target for how much longer launching may take than the provider's rate limit requires, in
/// percent.
const MAX_OVER_PERCENT: f64 = 10.0;
const POOL: &str = "burst";

/// Options for `navarch-chaos orders`.
#[derive(Args, Clone, Copy, Debug)]
pub struct OrdersOptions {
    /// Number of instances to request in one scale-up
    #[arg(long, default_value_t = 1_000)]
    pub machines: u32,
    /// The provider's rate limit, in calls per second
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// The provider's latency per call
    #[arg(long, default_value = "200ms", value_parser = parse_duration)]
    pub latency: Duration,
    /// Fail if the results miss Navarch's documented performance targets
    #[arg(long)]
    pub judge: bool,
    /// Cloud API used to launch instances; APIs other than http use that cloud's limits instead of
    /// --rate
    #[arg(long, value_enum, default_value_t)]
    pub cloud: CloudApi,
}

impl OrdersOptions {
    /// Returns the minimum time that the provider's rate limit requires for all launches.
    fn takes(self) -> Duration {
        match self.cloud {
            // EC2 allows a burst of five launches, then two per second. Source: "Request throttling
            // for the Amazon EC2 API".
            CloudApi::Aws => Duration::from_millis(500) * self.machines.saturating_sub(5),
            _ => Duration::from_secs(1) * self.machines / self.rate.max(1),
        }
    }
}

/// The results of `navarch-chaos orders`.
#[derive(Clone, Debug, Serialize)]
pub struct OrdersReport {
    /// The number of instances requested.
    pub machines: u32,
    /// The minimum time that the provider's rate limit requires, in seconds.
    pub rate_takes_s: f64,
    /// The time from the request until the provider accepted all launches, in seconds.
    #[serde(rename = "bought_s")]
    pub launched_s: f64,
    /// The time from the request until all instances were running, in seconds.
    pub running_s: f64,
    /// How much longer the launches took than the rate limit requires, in percent.
    pub over_percent: f64,
    /// The highest number of calls that the provider received in one second.
    pub busiest_second: usize,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Requests many instances from a slow, rate-limited provider and measures the time until all are
/// running.
///
/// # Errors
///
/// Fails if the run cannot be completed or some instances never run.
pub async fn orders(
    host: &Host,
    group: GroupOptions,
    options: OrdersOptions,
) -> Result<OrdersReport, ChaosError> {
    let folder = tempfile::tempdir().map_err(ChaosError::system("create a temporary directory"))?;
    let first =
        CloudApi::sections(folder.path()).map_err(ChaosError::system("write the join key"))?;
    let group = Group::start(host, prepared(group, options, &first)).await?;
    let cloud = group.cloud_address();
    slow_down(host, &cloud, options.latency).await?;
    let client = group.client()?;
    let rate_takes = options.takes();
    wait_for_pool(host, &client).await?;
    let began = host.clock.now();
    let mut launched = None;
    let scale = api::ScalePoolRequest {
        name: POOL.to_owned(),
        nodes: options.machines,
        ..api::ScalePoolRequest::default()
    };
    let scaled = client.call::<ScalePool>(scale, &CallOptions::within(CALL_LIMIT)).await;
    scaled.map_err(ChaosError::call("scale the pool"))?;
    let end = began + (rate_takes + Duration::from_secs(10)) * TIMEOUT_FACTOR;
    let running = loop {
        let pool = get_pool(&client).await?;
        let (accepted, run) = (pool.size - pool.provisioning, pool.running);
        if accepted == options.machines {
            launched.get_or_insert_with(|| host.clock.now().since(began));
        }
        if run == options.machines {
            break host.clock.now().since(began);
        }
        check_deadline(host, end, run, options.machines)?;
        host.clock.sleep(POLL_INTERVAL).await;
    };
    let ledger = http::get(host, &cloud, "/v1/ledger", CALL_LIMIT).await;
    let ledger = ledger.map_err(|problem| tool(&problem))?.body;
    Ok(build_report(options, rate_takes, launched.unwrap_or(running), running, &ledger))
}

/// Waits for the pool to exist. A new group applies its configuration once it has a leader.
async fn wait_for_pool(host: &Host, client: &Client) -> Result<(), ChaosError> {
    until(host, "creation of the pool", CALL_LIMIT, || async {
        get_pool(client).await.map(drop).map_err(|error| error.to_string())
    })
    .await
}

async fn get_pool(client: &Client) -> Result<api::PoolInfo, ChaosError> {
    let request = api::GetPoolRequest { name: POOL.to_owned() };
    let answer = client.call::<GetPool>(request, &CallOptions::within(CALL_LIMIT)).await;
    let answer = answer.map_err(ChaosError::call("get the pool"))?;
    answer.message.pool.ok_or_else(|| tool("the response contains no pool"))
}

fn check_deadline(host: &Host, end: Instant, run: u32, of: u32) -> Result<(), ChaosError> {
    if host.clock.now() < end {
        return Ok(());
    }
    Err(tool(&format!("timed out with {run} of {of} instances running")))
}

fn tool(problem: &str) -> ChaosError {
    ChaosError::Tool { program: "navarch".to_owned(), problem: problem.to_owned() }
}

async fn slow_down(host: &Host, cloud: &str, latency: Duration) -> Result<(), ChaosError> {
    let plan = format!(
        r#"{{"seed": 1, "faults": [{{"kind": "slow", "rate": 1.0, "delay_ms": {}}}]}}"#,
        latency.as_millis()
    );
    until(host, "configuration of the fake cloud's response latency", CALL_LIMIT, || async {
        let answer = http::put(host, cloud, "/v1/faults", &plan, CALL_LIMIT).await?;
        if answer.status == 200 { Ok(()) } else { Err(answer.body) }
    })
    .await
}

fn prepared(group: GroupOptions, options: OrdersOptions, first: &str) -> GroupOptions {
    let OrdersOptions { machines, rate, cloud: api, .. } = options;
    let provider = match api {
        CloudApi::Http => format!("{}, max_calls_per_second: {rate}", api.provider()),
        _ => api.provider().to_owned(),
    };
    let sections = format!(
        "{first}
providers:
  cloud: {{{provider}}}
pools:
  {POOL}:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 0
    max_nodes: {machines}
"
    );
    let server = ["heartbeat_interval: 30s", "heartbeat_timeout: 2m"];
    GroupOptions {
        fleet: FleetFile { server: server.map(str::to_owned).into(), sections },
        cloud: Some(
            ["--boot-delay", "100ms"]
                .map(str::to_owned)
                .into_iter()
                .chain(api.arguments())
                .collect(),
        ),
        environment: group.environment.into_iter().chain(api.environment()).collect(),
        ..group
    }
}

fn build_report(
    options: OrdersOptions,
    rate_takes: Duration,
    launched: Duration,
    running: Duration,
    ledger: &str,
) -> OrdersReport {
    let over_percent = 100.0 * (running.as_secs_f64() / rate_takes.as_secs_f64() - 1.0);
    let over_percent = (over_percent * 10.0).round() / 10.0;
    let calls = Calls::read(ledger);
    let mut violations = calls.launched_twice.clone();
    if calls.launched != options.machines as usize {
        violations.push(format!(
            "{} instances were launched, but {} were requested",
            calls.launched, options.machines
        ));
    }
    if options.judge && over_percent > MAX_OVER_PERCENT {
        violations.push(format!(
            "launching took {over_percent} % longer than the rate limit requires; the target is \
             {MAX_OVER_PERCENT} %"
        ));
    }
    let seconds = |time: Duration| millis(time) / 1_000.0;
    OrdersReport {
        machines: options.machines,
        rate_takes_s: seconds(rate_takes),
        launched_s: seconds(launched),
        running_s: seconds(running),
        over_percent,
        busiest_second: calls.busiest_second,
        violations,
    }
}

/// Statistics on cloud API calls, from the fake cloud's audit log.
#[derive(Default)]
struct Calls {
    launched: usize,
    launched_twice: Vec<String>,
    busiest_second: usize,
}

impl Calls {
    fn read(ledger: &str) -> Self {
        let entries = ledger.lines().filter_map(|line| serde_json::from_str(line).ok());
        let entries: Vec<AuditLogEntry> = entries.collect();
        let mut calls = Self::default();
        let (mut keys, mut seconds) = (BTreeMap::new(), BTreeMap::<u64, usize>::new());
        for entry in &entries {
            // Audit log entries without an HTTP method are generated by the cloud itself, so they
            // do not count as API calls.
            if !entry.method.is_empty() {
                *seconds.entry(entry.at_ms / 1_000).or_default() += 1;
            }
            if entry.effect == Effect::Created {
                calls.launched += 1;
                if let Some(before) = keys.insert(entry.idempotency_key.clone(), entry.seq) {
                    calls.launched_twice.push(format!(
                        "one launch request created two instances: cloud ledger entries \
                         {before} and {}",
                        entry.seq
                    ));
                }
            }
        }
        calls.busiest_second = seconds.values().copied().max().unwrap_or(0);
        calls
    }
}

impl Report for OrdersReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        vec![
            row("instances requested", self.machines.to_string()),
            row(
                "shortest launch time that the API rate limit allows",
                format!("{:.1} s", self.rate_takes_s),
            ),
            row("all launched after", format!("{:.1} s", self.launched_s)),
            row(
                "all running after",
                format!("{:.1} s, {:+.1} %", self.running_s, self.over_percent),
            ),
            row("cloud API calls in the busiest second", self.busiest_second.to_string()),
        ]
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
