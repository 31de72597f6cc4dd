use std::time::Duration;

use async_trait::async_trait;
use navarch_fake_cloud::{
    audit_log::AuditLogEntry,
    faults::{Fault as CloudFault, FaultKind, FaultPlan},
};

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::{error::ChaosError, proc::http, report::millis_of};

/// Timeout for each request to the fake cloud.
const LIMIT: Duration = Duration::from_secs(10);

/// Makes the fake cloud apply one kind of fault to every eligible request.
pub(super) struct CloudApiFault {
    kind: FaultKind,
    delay: Duration,
    since: Option<u64>,
}

impl CloudApiFault {
    /// Creates the fault. The meaning of `delay` depends on the [`FaultKind`].
    pub(super) fn new(kind: FaultKind, delay: Duration) -> Self {
        Self { kind, delay, since: None }
    }

    /// Returns the HTTP methods that this kind of fault affects.
    fn methods(&self) -> &'static [&'static str] {
        match self.kind {
            FaultKind::SuccessThenTimeout => &["POST", "DELETE"],
            FaultKind::DelayedCommit | FaultKind::NoCapacity => &["POST"],
            FaultKind::StaleList => &["GET"],
            // A GET request does not prove that the 404 fault took effect: it may have listed all
            // instances, and the fault affects only requests for a single instance.
            FaultKind::Spurious404 => &["DELETE"],
            FaultKind::RateLimited
            | FaultKind::ErrorBefore
            | FaultKind::ErrorAfter
            | FaultKind::Slow => &["POST", "DELETE", "GET"],
        }
    }

    async fn set(&self, cluster: &TestCluster, faults: Vec<CloudFault>) -> Result<(), ChaosError> {
        let plan = FaultPlan { seed: 0, faults };
        let text = serde_json::to_string(&plan).map_err(|error| cloud_error(error.to_string()))?;
        let cloud = cluster.group.cloud_address();
        let answer = http::put(&cluster.host, &cloud, "/v1/faults", &text, LIMIT).await;
        let answer = answer.map_err(cloud_error)?;
        if answer.status == 200 { Ok(()) } else { Err(cloud_error(answer.body)) }
    }
}

#[async_trait(?Send)]
impl Fault for CloudApiFault {
    fn name(&self) -> String {
        let word = serde_json::to_value(self.kind).ok();
        let word = word.as_ref().and_then(serde_json::Value::as_str).unwrap_or_default();
        format!("cloud-{}", word.replace('_', "-"))
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        if !cluster.has_cloud {
            return Ok(InjectOutcome::Skipped("this scenario has no cloud".to_owned()));
        }
        self.since = Some(ledger(cluster).await?.last().map_or(0, |entry| entry.seq));
        let delay_ms = millis_of(self.delay);
        let fault = CloudFault { kind: self.kind, rate: 1.0, delay_ms };
        self.set(cluster, vec![fault]).await?;
        Ok(InjectOutcome::Injected(vec!["cloud".to_owned()]))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        self.set(cluster, Vec::new()).await?;
        let Some(since) = self.since.take() else {
            return Ok(EffectCheck::No(
                "the fake cloud being configured to inject faults".to_owned(),
            ));
        };
        let entries = ledger(cluster).await?;
        let hit = entries
            .iter()
            .any(|entry| entry.seq > since && self.methods().contains(&&*entry.method));
        let expected = format!("an affected request ({})", self.methods().join(", "));
        Ok(EffectCheck::when(hit, &expected))
    }
}

/// Fetches the fake cloud's audit log of requests and their effects.
pub(super) async fn ledger(cluster: &TestCluster) -> Result<Vec<AuditLogEntry>, ChaosError> {
    let cloud = cluster.group.cloud_address();
    let answer =
        http::get(&cluster.host, &cloud, "/v1/ledger", LIMIT).await.map_err(cloud_error)?;
    let lines = answer.body.lines().filter(|line| !line.is_empty());
    let entry =
        |line| serde_json::from_str(line).map_err(|error| cloud_error(format!("{error}: {line}")));
    lines.map(entry).collect()
}

pub(super) fn cloud_error(problem: String) -> ChaosError {
    ChaosError::Tool { program: "the fake cloud".to_owned(), problem }
}
