use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_client::{
    CallOptions, Client, Rpc,
    rpc::{CreateToken, ReportPoolMetrics, RevokeToken},
};
use navarch_proto::api;
use secrecy::SecretString;

use super::judge::Judge;
use crate::record::{InvariantRecord, Verdict};

/// Between two people.
const PAUSE: Duration = Duration::from_secs(2);
/// Limit of one call.
const LIMIT: Duration = Duration::from_secs(3);

/// Somebody who is given a token and dismissed, again and again. Once the dismissal is acknowledged nothing that they ask for takes
/// effect, whichever replica they ask and whatever it has heard of.
pub(super) struct Dismissal<'a> {
    pub(super) judge: &'a Judge,
    /// Of all replicas.
    pub(super) client: &'a Client,
    pub(super) seen: &'a Mutex<Seen>,
}

/// What came of what they asked for afterwards.
#[derive(Debug, Default)]
pub(super) struct Seen {
    asked: u64,
    violations: Vec<String>,
}

impl Seen {
    /// As what must hold.
    pub(super) fn into_record(self) -> InvariantRecord {
        let verdict = match (self.violations.is_empty(), self.asked) {
            (false, _) => Verdict::Violated,
            (true, 0) => Verdict::Unknown,
            (true, _) => Verdict::Held,
        };
        InvariantRecord {
            invariant: "revoked-unheard".to_owned(),
            verdict,
            checked: self.asked,
            evidence: self.violations.join("; "),
        }
    }
}

impl Dismissal<'_> {
    /// Goes on until it is dropped.
    pub(super) async fn run(self) {
        for number in 0_u32.. {
            self.judge.host.clock.sleep(PAUSE).await;
            // What fails is not made up for.
            let _ = self.dismiss(&format!("guest-{number}")).await;
        }
    }

    async fn dismiss(&self, name: &str) -> Option<()> {
        let id = name.replace('-', "");
        let create = api::CreateTokenRequest {
            id: id.clone(),
            name: name.to_owned(),
            role: api::TokenRole::Operator.into(),
            secret_hash: blake3::hash(name.as_bytes()).as_bytes().to_vec(),
            ..api::CreateTokenRequest::default()
        };
        ask::<CreateToken>(self.client, create).await?;
        let token = SecretString::from(format!("nvr_{id}_{name}"));
        for (_, replica) in &self.judge.replicas {
            ask::<ReportPoolMetrics>(&replica.with_token(&token).ok()?, action()).await;
        }
        let revoke = api::RevokeTokenRequest { name: name.to_owned(), ..Default::default() };
        ask::<RevokeToken>(self.client, revoke).await?;
        for (replica, client) in &self.judge.replicas {
            let client = client.with_token(&token).ok()?;
            let changed = ask::<ReportPoolMetrics>(&client, action()).await.is_some();
            let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
            seen.asked += 1;
            if changed {
                let violation =
                    format!("{name} changed a pool through {replica} after the token was revoked");
                seen.violations.push(violation);
            }
        }
        Some(())
    }
}

/// A write that changes nothing else: no strategy goes by it.
fn action() -> api::ReportPoolMetricsRequest {
    let (pool, utilization) = ("by-hand".to_owned(), Some(50.0));
    api::ReportPoolMetricsRequest { pool, utilization, ..Default::default() }
}

async fn ask<R: Rpc>(client: &Client, request: R::Request) -> Option<R::Response> {
    let answered = client.call::<R>(request, &CallOptions::within(LIMIT)).await;
    answered.ok().map(|answer| answer.message)
}
