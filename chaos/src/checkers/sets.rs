//! Checks that a set's final contents match the additions that clients sent and had acknowledged.

use std::collections::BTreeMap;

use super::Findings;
use crate::history::{End, Event, Operation, PastCall, Value};

/// Finds elements whose addition was acknowledged but that are missing from a later read of the
/// set.
pub fn check_kept(history: &[Event]) -> Findings {
    let calls = PastCall::all(history);
    let (mut findings, mut scans) = (Findings::default(), 0);
    for scan in Scan::all(&calls) {
        scans += 1;
        for call in &calls {
            let Operation::Add { set, element } = call.operation else { continue };
            let End::Ok { at, .. } = call.end else { continue };
            if set != scan.set || at > scan.began {
                continue;
            }
            findings.checked(1);
            findings.expect(scan.elements.contains_key(element), || {
                format!("lost: {} is missing acknowledged element {element} of {set}", scan.replica)
            });
        }
    }
    findings.add_statistic(format!("{scans} scans"));
    findings
}

/// Finds elements that no client added, or whose addition was rejected.
pub fn check_phantoms(history: &[Event]) -> Findings {
    let calls = PastCall::all(history);
    let mut findings = Findings::default();
    let mut added: BTreeMap<(&str, &str), bool> = BTreeMap::new();
    for call in &calls {
        if let Operation::Add { set, element } = call.operation {
            let may_be = added.entry((set, element)).or_default();
            *may_be |= call.end != End::Failed;
        }
    }
    for scan in Scan::all(&calls) {
        findings.checked(scan.elements.len());
        for element in scan.elements.keys() {
            let what = match added.get(&(scan.set, element)) {
                Some(true) => continue,
                Some(false) => "which was rejected",
                None => "although no client ever sent that element",
            };
            let Scan { replica, set, .. } = scan;
            findings.violated(format!("phantom: {replica} has {element} of {set}, {what}"));
        }
    }
    findings.add_statistic(format!("{} elements were sent", added.len()));
    findings
}

/// Finds elements that appear more than once in a read of the whole set.
pub fn check_single(history: &[Event]) -> Findings {
    let calls = PastCall::all(history);
    let mut findings = Findings::default();
    for Scan { replica, set, elements, .. } in Scan::all(&calls) {
        findings.checked(elements.len());
        for (element, times) in elements {
            findings.expect(*times == 1, || {
                format!("applied twice: {replica} has element {element} of set {set} {times} times")
            });
        }
    }
    findings.add_statistic("each element appears once in its set".to_owned());
    findings
}

/// A successful read of all elements of a set from one replica.
struct Scan<'a> {
    replica: &'a str,
    set: &'a str,
    began: usize,
    elements: &'a BTreeMap<String, u64>,
}

impl<'a> Scan<'a> {
    fn all(calls: &'a [PastCall<'a>]) -> impl Iterator<Item = Self> {
        calls.iter().filter_map(|call| match (call.operation, &call.end) {
            (
                Operation::Scan { set, replica },
                End::Ok { value: Some(Value::Elements(elements)), .. },
            ) => Some(Self { replica, set, began: call.began, elements }),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::Recorder,
        record::Verdict::{self, Held, Unknown, Violated},
    };

    fn scanned(elements: &[(&str, u64)]) -> Vec<Event> {
        let recorder = Recorder::default();
        let add =
            |element: &str| Operation::Add { set: "s".to_owned(), element: element.to_owned() };
        recorder.invoke(0, 0, add("kept")).ok(1, None, None);
        recorder.invoke(0, 0, add("open")).info(1, "silence".to_owned());
        recorder.invoke(0, 0, add("refused")).fail(1, "full".to_owned());
        let elements = elements.iter().map(|&(element, times)| (element.to_owned(), times));
        let scan = Operation::Scan { set: "s".to_owned(), replica: "r1".to_owned() };
        let scan = recorder.invoke(2, 0, scan);
        // The addition of `late` is acknowledged after the read of the set started, so the read may
        // omit that element.
        recorder.invoke(2, 1, add("late")).ok(3, None, None);
        scan.ok(4, Some(Value::Elements(elements.collect())), None);
        recorder.events()
    }

    #[test]
    fn set_checker_reports_lost_never_added_and_duplicate_elements_separately() {
        type Row<'a> = (&'a [(&'a str, u64)], [Verdict; 3]);
        let table: [Row<'_>; 7] = [
            (&[("kept", 1)], [Held, Held, Held]),
            (&[("kept", 1), ("open", 1), ("late", 1)], [Held, Held, Held]),
            (&[], [Violated, Unknown, Unknown]),
            (&[("open", 1)], [Violated, Held, Held]),
            (&[("kept", 1), ("refused", 1)], [Held, Violated, Held]),
            (&[("kept", 1), ("stranger", 1)], [Held, Violated, Held]),
            (&[("kept", 2)], [Held, Held, Violated]),
        ];
        for (elements, expected) in table {
            let history = scanned(elements);
            let found = [check_kept(&history), check_phantoms(&history), check_single(&history)];
            assert_eq!(found.map(|findings| findings.verdict()), expected, "{elements:?}");
        }
    }

    #[test]
    fn set_checker_result_is_unknown_if_the_set_was_never_read() {
        let recorder = Recorder::default();
        let add = Operation::Add { set: "s".to_owned(), element: "a".to_owned() };
        recorder.invoke(0, 0, add).ok(1, None, None);
        assert_eq!(check_kept(&recorder.events()).verdict(), Unknown);
    }
}
