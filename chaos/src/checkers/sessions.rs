//! Checks that each client's reads are monotonic across replicas, and that each page of the event
//! log starts at the requested index.

use std::collections::BTreeMap;

use super::{Findings, journal};
use crate::history::{End, Event, Operation, PastCall, Value};

/// Finds responses with a lower log index than an earlier response to the same client.
pub fn check_forward(history: &[Event]) -> Findings {
    let mut findings = Findings::default();
    // For each client, this map stores each response's position in the call history and the highest
    // log index that the client had seen by then.
    let mut shown: BTreeMap<u32, Vec<(usize, u64)>> = BTreeMap::new();
    for call in PastCall::all(history) {
        let End::Ok { at, index: Some(index), .. } = call.end else { continue };
        let before = shown.entry(call.client).or_default();
        findings.checked(1);
        // The call's log index is compared only with responses that the client received before the
        // call started.
        let newest = before.iter().rev().find(|(ended, _)| *ended < call.began);
        if let Some((_, newest)) = newest {
            findings.expect(index >= *newest, || {
                format!(
                    "client {} read stale state: it saw index {index} after index {newest}",
                    call.client
                )
            });
        }
        before.push((at, index.max(newest.map_or(0, |(_, newest)| *newest))));
    }
    findings.add_statistic(format!("responses to {} clients", shown.len()));
    findings
}

/// Finds event log pages that do not start at the requested index, or that have gaps.
pub fn check_pages(history: &[Event]) -> Findings {
    let (mut findings, mut pages) = (Findings::default(), 0);
    for call in PastCall::all(history) {
        if let Operation::ReadJournal { since } = call.operation
            && let End::Ok { value: Some(Value::Journal(indices)), .. } = call.end
        {
            let reader = format!("client {}", call.client);
            findings.merge(journal::check_watch(&reader, *since, indices));
            pages += 1;
        }
    }
    findings.add_statistic(format!("{pages} pages"));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Recorder,
        record::Verdict::{Held, Unknown, Violated},
    };

    fn read() -> Operation {
        Operation::Read { key: "k".to_owned() }
    }

    #[test]
    fn client_seeing_a_lower_log_index_than_in_its_previous_response_is_a_violation() {
        let recorder = Recorder::default();
        assert_eq!(check_forward(&recorder.events()).verdict(), Unknown);
        for (client, index) in [(1, 5), (2, 3), (1, 5), (2, 4)] {
            recorder.invoke(0, client, read()).ok(0, None, Some(index));
        }
        // Concurrent calls from one client may return log indices in any order.
        let open = recorder.invoke(0, 2, read());
        recorder.invoke(0, 2, read()).ok(0, None, Some(9));
        open.ok(0, None, Some(8));
        assert_eq!(check_forward(&recorder.events()).verdict(), Held);
        recorder.invoke(0, 2, read()).ok(0, None, Some(7));
        assert_eq!(check_forward(&recorder.events()).verdict(), Violated);
    }

    #[test]
    fn event_log_page_that_skips_the_first_requested_event_is_a_violation() {
        for (indices, expected) in [(vec![4, 5], Held), (vec![5, 6], Violated), (vec![], Unknown)] {
            let recorder = Recorder::default();
            let page = recorder.invoke(0, 0, Operation::ReadJournal { since: 3 });
            page.ok(0, Some(Value::Journal(indices)), None);
            assert_eq!(check_pages(&recorder.events()).verdict(), expected);
        }
    }
}
