use std::time::Duration;

use navarch_client::{
    CallOptions, Client, Rpc,
    rpc::{CreateToken, ReportPoolMetrics, RevokeToken},
};
use navarch_host::Mutex;
use navarch_proto::api;
use secrecy::SecretString;

use super::judge::Judge;
use crate::record::{InvariantRecord, Verdict};

/// Delay between cycles of creating, revoking and testing a token.
const PAUSE: Duration = Duration::from_secs(2);
/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(3);

/// Repeatedly creates and revokes a token. After the revocation is acknowledged, no write with that
/// token may succeed on any replica, even one that lags.
pub(super) struct RevocationCheck<'a> {
    pub(super) judge: &'a Judge,
    /// A client that balances across all replicas.
    pub(super) client: &'a Client,
    pub(super) seen: &'a Mutex<RevocationResults>,
}

/// The results of the writes attempted with revoked tokens.
#[derive(Debug, Default)]
pub(super) struct RevocationResults {
    attempts: u64,
    violations: Vec<String>,
}

impl RevocationResults {
    /// Converts the results to an invariant record.
    pub(super) fn into_record(self) -> InvariantRecord {
        let verdict = match (self.violations.is_empty(), self.attempts) {
            (false, _) => Verdict::Violated,
            (true, 0) => Verdict::Unknown,
            (true, _) => Verdict::Held,
        };
        InvariantRecord {
            invariant: "revoked-unheard".to_owned(),
            verdict,
            checked: self.attempts,
            evidence: self.violations.join("; "),
        }
    }
}

impl RevocationCheck<'_> {
    /// Repeatedly creates a token, revokes it and tries to write with it, until the future is
    /// dropped.
    pub(super) async fn run(self) {
        for number in 0..u32::MAX {
            self.judge.host.clock.sleep(PAUSE).await;
            // If creating or revoking the token fails, the next iteration tries again with a new
            // token.
            let _ = self.create_and_revoke(&format!("guest-{number}")).await;
        }
    }

    async fn create_and_revoke(&self, name: &str) -> Option<()> {
        let id = name.replace('-', "");
        let create = api::CreateTokenRequest {
            id: id.clone(),
            name: name.to_owned(),
            role: api::TokenRole::Operator.into(),
            secret_hash: blake3::hash(name.as_bytes()).as_bytes().to_vec(),
            ..api::CreateTokenRequest::default()
        };
        try_call::<CreateToken>(self.client, create).await?;
        let token = SecretString::from(format!("nvr_{id}_{name}"));
        for (_, replica) in &self.judge.replicas {
            try_call::<ReportPoolMetrics>(&replica.with_token(&token).ok()?, action()).await;
        }
        let revoke = api::RevokeTokenRequest { name: name.to_owned(), ..Default::default() };
        try_call::<RevokeToken>(self.client, revoke).await?;
        for (replica, client) in &self.judge.replicas {
            let client = client.with_token(&token).ok()?;
            let changed = try_call::<ReportPoolMetrics>(&client, action()).await.is_some();
            let mut seen = self.seen.lock();
            seen.attempts += 1;
            if changed {
                let violation =
                    format!("{name} changed a pool through {replica} after the token was revoked");
                seen.violations.push(violation);
            }
        }
        Some(())
    }
}

/// Returns the write request with which a token is tested. The request has no side effects, because
/// it reports metrics for a pool without an autoscaler.
fn action() -> api::ReportPoolMetricsRequest {
    let (pool, utilization) = ("by-hand".to_owned(), Some(50.0));
    api::ReportPoolMetricsRequest { pool, utilization, ..Default::default() }
}

async fn try_call<R: Rpc>(client: &Client, request: R::Request) -> Option<R::Response> {
    let answered = client.call::<R>(request, &CallOptions::within(LIMIT)).await;
    answered.ok().map(|answer| answer.message)
}
