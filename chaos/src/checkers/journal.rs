//! Checks that event logs have no gaps, match across replicas, and reach watchers completely.

use std::collections::BTreeMap;

use navarch_proto::api::FleetEvent;

use super::Findings;

/// Finds gaps and duplicates in each replica's event log. The oldest events may have been pruned.
pub fn check_contiguous(journals: &BTreeMap<String, Vec<FleetEvent>>) -> Findings {
    let mut findings = Findings::default();
    for (replica, events) in journals {
        let indices: Vec<_> = events.iter().map(|event| event.index).collect();
        findings.checked(indices.len());
        findings.merge(check_consecutive(replica, &indices));
    }
    findings.add_statistic(format!("compared the event logs of {} replicas", journals.len()));
    findings
}

/// Finds indices at which two replicas have different events.
pub fn check_equal(journals: &BTreeMap<String, Vec<FleetEvent>>) -> Findings {
    let mut findings = Findings::default();
    let mut first_seen: BTreeMap<u64, (&str, &FleetEvent)> = BTreeMap::new();
    for (replica, events) in journals {
        for event in events {
            let Some((first, known)) = first_seen.get(&event.index) else {
                first_seen.insert(event.index, (replica, event));
                continue;
            };
            findings.checked(1);
            findings.expect(*known == event, || {
                format!(
                    "event {} differs between replicas: it is {known:?} on {first} and \
                     {event:?} on {replica}",
                    event.index
                )
            });
        }
    }
    findings.add_statistic(format!("{} events of {} replicas", first_seen.len(), journals.len()));
    findings
}

/// Finds gaps and duplicates in the event `indices` received by a watch that started after `since`,
/// across any number of reconnects.
pub fn check_watch(watcher: &str, since: u64, indices: &[u64]) -> Findings {
    let mut findings = Findings::default();
    findings.checked(indices.len());
    if let Some(first) = indices.first() {
        let expected = since + 1;
        findings.expect(*first == expected, || {
            format!("{watcher} requested event {expected} but first received event {first}")
        });
    }
    findings.merge(check_consecutive(watcher, indices));
    findings
}

fn check_consecutive(who: &str, indices: &[u64]) -> Findings {
    let mut findings = Findings::default();
    for pair in indices.windows(2) {
        findings.expect(pair[1] == pair[0] + 1, || {
            format!(
                "gap in the event log: {who} has event {} directly after event {}",
                pair[1], pair[0]
            )
        });
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Verdict::{self, Held, Unknown, Violated};

    fn journals(of: &[&[(u64, &str)]]) -> BTreeMap<String, Vec<FleetEvent>> {
        let event = |&(index, kind): &(u64, &str)| FleetEvent {
            index,
            kind: kind.to_owned(),
            ..FleetEvent::default()
        };
        let journal = |(number, events): (usize, &&[(u64, &str)])| {
            (format!("r{number}"), events.iter().map(event).collect())
        };
        of.iter().enumerate().map(journal).collect()
    }

    #[test]
    fn event_log_check_detects_gaps_duplicates_and_differences() {
        type Row<'a> = (&'a [&'a [(u64, &'a str)]], Verdict, Verdict);
        let table: [Row<'_>; 6] = [
            (&[], Unknown, Unknown),
            (&[&[(1, "a"), (2, "b")], &[(1, "a"), (2, "b"), (3, "c")]], Held, Held),
            (&[&[(4, "a"), (5, "b")], &[(5, "b")]], Held, Held),
            (&[&[(1, "a"), (3, "b")], &[(1, "a")]], Violated, Held),
            (&[&[(1, "a"), (1, "a")]], Violated, Held),
            (&[&[(1, "a"), (2, "b")], &[(1, "a"), (2, "c")]], Held, Violated),
        ];
        for (events, contiguous, equal) in table {
            let journals = journals(events);
            assert_eq!(check_contiguous(&journals).verdict(), contiguous, "{events:?}");
            assert_eq!(check_equal(&journals).verdict(), equal, "{events:?}");
        }
    }

    #[test]
    fn event_log_watch_that_skips_or_repeats_an_event_is_a_violation() {
        let table: [(u64, &[u64], Verdict); 5] = [
            (4, &[5, 6, 7], Held),
            (4, &[], Unknown),
            (4, &[6, 7], Violated),
            (4, &[5, 7], Violated),
            (4, &[5, 6, 6, 7], Violated),
        ];
        for (since, indices, expected) in table {
            assert_eq!(check_watch("w", since, indices).verdict(), expected, "{indices:?}");
        }
    }
}
