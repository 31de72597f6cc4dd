//! Counts calls that fail authentication and reports them hourly in the event log, with the most
//! frequent source addresses.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use navarch_cluster::Replica;
use navarch_host::Mutex;
use navarch_proto::{
    fleet::{AdministrativeAction, RecordAdministration},
    peer::RelayedCall,
};
use navarch_store::FleetStore;

use crate::{
    dispatch::propose_at_leader::send_to_leader, group::administration::propose_for_replica,
};

/// The internal path that followers use to report authentication failures to the leader. It is not
/// part of a public service.
pub(crate) const PATH: &str = "/navarch.internal/RecordRefusals";
const INTERVAL: Duration = Duration::from_hours(1);
/// The timeout for recording one report of authentication failures in the event log.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of client addresses whose authentication failures are counted individually.
/// Further addresses count only toward the total.
const MAX_ADDRESSES: usize = 1_000;
/// The maximum number of client addresses listed in the hourly report of authentication failures.
const MAX_NAMED: usize = 3;

/// Authentication failures since the last report.
#[derive(Debug, Default)]
pub(crate) struct AuthFailures(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    total: u64,
    by_address: BTreeMap<IpAddr, u64>,
}

impl AuthFailures {
    /// Counts one authentication failure.
    pub(crate) fn note(&self, from: Option<IpAddr>) {
        let mut counts = self.0.lock();
        counts.total += 1;
        let Some(from) = from else { return };
        if counts.by_address.len() < MAX_ADDRESSES || counts.by_address.contains_key(&from) {
            *counts.by_address.entry(from).or_default() += 1;
        }
    }

    /// Reports the counted authentication failures in the event log once an hour. Never returns.
    pub(crate) async fn run(&self, store: &FleetStore, replica: &Replica) {
        loop {
            store.clock().sleep(INTERVAL).await;
            let counts = std::mem::take(&mut *self.0.lock());
            if counts.total == 0 {
                continue;
            }
            let reason = counts.summary();
            tracing::warn!(reason, "API calls failed authentication");
            if let Err(error) = report(store, replica, reason).await {
                tracing::warn!(error, "failed to record authentication failures in the event log");
            }
        }
    }
}

impl Counts {
    fn summary(&self) -> String {
        let mut named: Vec<_> = self.by_address.iter().collect();
        named.sort_by_key(|(address, count)| (std::cmp::Reverse(**count), **address));
        let named = named.iter().take(MAX_NAMED);
        let named: Vec<_> = named.map(|(address, count)| format!("{address} ({count})")).collect();
        let of = if named.is_empty() { "" } else { ", most from " };
        format!(
            "{} API calls in the last hour had no valid token{of}{}",
            self.total,
            named.join(", ")
        )
    }
}

async fn report(store: &FleetStore, replica: &Replica, reason: String) -> Result<(), String> {
    let action = AdministrativeAction::CallsRefused.into();
    let record = RecordAdministration { action, replica: replica.status().name, reason };
    if store.leadership_state().session().is_some() {
        return propose_for_replica(store, record, RECORD_TIMEOUT).await;
    }
    let call = RelayedCall { path: PATH.to_owned(), ..RelayedCall::default() };
    send_to_leader(replica, call, &record, store.clock().now() + RECORD_TIMEOUT).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_failure_summary_lists_top_source_addresses_and_limits_how_many_are_tracked() {
        let failures = AuthFailures::default();
        for number in 0..5_000_u32 {
            failures.note(Some(IpAddr::from(number.to_be_bytes())));
            failures.note(Some(IpAddr::from([0, 0, 0, 7])));
        }
        failures.note(None);
        let counts = failures.0.into_inner();
        assert_eq!(counts.by_address.len(), MAX_ADDRESSES);
        let summary = counts.summary();
        assert!(
            summary.starts_with("10001 API calls") && summary.contains("from 0.0.0.7 (5001), "),
            "{summary}"
        );
    }
}
