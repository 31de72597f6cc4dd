//! Calls with tokens that admit nobody: the journal tells of them once an hour, with who called most.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_proto::{
    fleet::{AdministrativeAction, RecordAdministration, proposal::Kind},
    peer::RelayedCall,
};
use navarch_store::{Author, FleetStore};

use crate::{call::Api, dispatch::propose_at_leader::tell_leader};

/// The path under which the leader is told by another replica; it is no method of a public service.
pub(crate) const PATH: &str = "/navarch.internal/RecordRefusals";
const EVERY: Duration = Duration::from_hours(1);
/// How long telling may take.
const LIMIT: Duration = Duration::from_secs(5);
/// Addresses that are counted apart; further ones share a count.
const MAX_ADDRESSES: usize = 1_000;
/// Addresses that are named.
const MAX_NAMED: usize = 3;

/// Refused calls since the journal was told last.
#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    total: u64,
    by_address: BTreeMap<IpAddr, u64>,
}

impl Refusals {
    /// Counts one.
    pub(crate) fn note(&self, from: Option<IpAddr>) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.total += 1;
        let Some(from) = from else { return };
        if counts.by_address.len() < MAX_ADDRESSES || counts.by_address.contains_key(&from) {
            *counts.by_address.entry(from).or_default() += 1;
        }
    }

    /// Has the journal told, for ever.
    pub(crate) async fn run(&self, api: &Api) {
        loop {
            api.clock().sleep(EVERY).await;
            let counts =
                std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
            if counts.total == 0 || api.store.view().fleet.level() == 0 {
                continue;
            }
            let reason = counts.words();
            tracing::warn!(reason, "calls were refused");
            if let Err(error) = tell(api, reason).await {
                tracing::warn!(error, "the journal does not tell of refused calls");
            }
        }
    }
}

impl Counts {
    fn words(&self) -> String {
        let mut named: Vec<_> = self.by_address.iter().collect();
        named.sort_by_key(|(address, count)| (std::cmp::Reverse(**count), **address));
        let named = named.iter().take(MAX_NAMED);
        let named: Vec<_> = named.map(|(address, count)| format!("{address} ({count})")).collect();
        let of = if named.is_empty() { "" } else { ", most from " };
        format!(
            "{} calls within an hour had no token that admits them{of}{}",
            self.total,
            named.join(", ")
        )
    }
}

async fn tell(api: &Api, reason: String) -> Result<(), String> {
    let replica = api.replica().status().name;
    let action = AdministrativeAction::CallsRefused.into();
    let record = RecordAdministration { action, replica, reason };
    if api.store.leadership_state().session().is_some() {
        return propose(&api.store, record, LIMIT).await;
    }
    let call = RelayedCall { path: PATH.to_owned(), ..RelayedCall::default() };
    tell_leader(api.replica(), call, &record, api.clock().now() + LIMIT).await
}

/// Puts it into the log; on the leader only.
pub(crate) async fn propose(
    store: &FleetStore,
    record: RecordAdministration,
    timeout: Duration,
) -> Result<(), String> {
    let author = Author::caller(format!("replica:{}", record.replica));
    let deadline = store.clock().now() + timeout;
    let proposed = store.propose(Kind::RecordAdministration(record), &author, deadline).await;
    proposed.map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it whoever tries tokens would go unseen, or fill the journal and the memory.
    #[test]
    fn who_calls_most_is_named() {
        let refusals = Refusals::default();
        for number in 0..5_000_u32 {
            refusals.note(Some(IpAddr::from(number.to_be_bytes())));
            refusals.note(Some(IpAddr::from([0, 0, 0, 7])));
        }
        refusals.note(None);
        let counts = refusals.0.into_inner().unwrap();
        assert_eq!(counts.by_address.len(), MAX_ADDRESSES);
        let words = counts.words();
        assert!(
            words.starts_with("10001 calls") && words.contains("from 0.0.0.7 (5001), "),
            "{words}"
        );
    }
}
