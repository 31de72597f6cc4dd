//! Checks that each register's history is linearizable. Registers are independent, so each is
//! searched separately.

use std::{collections::BTreeMap, time::Duration};

use porcupine_rs::{CheckResult, check_operations_timeout};

use super::{Findings, segments};
use crate::history::{Event, PastCall};

/// Time limit for searching one segment of a register's history. A timeout is inconclusive, not a
/// pass.
pub const SEARCH_LIMIT: Duration = Duration::from_secs(30);

/// Checks every register in `history` for linearizability, spending at most `limit` of real time
/// per segment.
pub fn check(history: &[Event], limit: Duration) -> Findings {
    let mut findings = Findings::default();
    let calls = PastCall::all(history);
    let mut registers: BTreeMap<&str, Vec<&PastCall<'_>>> = BTreeMap::new();
    for call in &calls {
        if let Some(key) = call.operation.key() {
            registers.entry(key).or_default().push(call);
        }
    }
    let mut segment_count = 0;
    for (key, calls) in &registers {
        findings.checked(calls.len());
        for stretch in segments::of(calls) {
            segment_count += 1;
            let bounds = (stretch.first(), stretch.last());
            let description = match bounds {
                (Some(first), Some(last)) => format!(
                    "the history of register {key} ({} calls, starting at history events {} \
                     to {})",
                    stretch.len(),
                    first.call_time,
                    last.call_time
                ),
                _ => continue,
            };
            match check_operations_timeout(&stretch, limit) {
                CheckResult::Ok => {}
                CheckResult::Illegal => {
                    findings.violated(format!("{description} is not linearizable"))
                }
                CheckResult::Unknown => {
                    findings
                        .undecided(format!("{description} could not be checked within {limit:?}"));
                }
            }
        }
    }
    let open = calls.iter().filter(|call| call.operation.key().is_some() && !call.is_ok()).count();
    findings.add_statistic(format!(
        "checked {} registers in {segment_count} history segments; {open} calls had no response",
        registers.len()
    ));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{Operation, Recorder, Value},
        record::Verdict::{self, Held, Unknown, Violated},
    };

    /// A register operation and the value that it returned.
    type CompletedCall = (Operation, Option<Value>);

    fn write(value: u64) -> Operation {
        Operation::Write { key: "k".to_owned(), value }
    }

    fn read() -> Operation {
        Operation::Read { key: "k".to_owned() }
    }

    fn swap(expected: u64, value: u64) -> Operation {
        Operation::CompareAndSet { key: "k".to_owned(), expected, value }
    }

    fn shown(value: u64) -> Option<Value> {
        Some(Value::Register(Some(value)))
    }

    fn sequential_history(steps: &[CompletedCall]) -> Recorder {
        let recorder = Recorder::default();
        for (operation, value) in steps {
            recorder.invoke(0, 0, operation.clone()).ok(0, value.clone(), None);
        }
        recorder
    }

    fn verdict(recorder: &Recorder) -> Verdict {
        check(&recorder.events(), SEARCH_LIMIT).verdict()
    }

    #[test]
    fn linearizability_check_accepts_valid_histories_and_rejects_stale_reads_and_lost_writes() {
        let swapped = |description| Some(Value::Swapped(description));
        let table: [(&str, Verdict, &[CompletedCall]); 9] = [
            ("no calls", Unknown, &[]),
            ("last write read", Held, &[(write(1), None), (write(2), None), (read(), shown(2))]),
            ("initial value read", Held, &[(read(), shown(9)), (read(), shown(9))]),
            ("stale read", Violated, &[(write(1), None), (write(2), None), (read(), shown(1))]),
            ("lost write", Violated, &[(read(), shown(0)), (write(1), None), (read(), shown(0))]),
            ("value never written", Violated, &[(write(1), None), (read(), shown(7))]),
            ("gone", Violated, &[(write(1), None), (read(), Some(Value::Register(None)))]),
            ("swapped", Held, &[(write(1), None), (swap(1, 2), swapped(true)), (read(), shown(2))]),
            ("swapped wrongly", Violated, &[(write(1), None), (swap(3, 2), swapped(true))]),
        ];
        for (name, expected, steps) in table {
            assert_eq!(verdict(&sequential_history(steps)), expected, "{name}");
        }
    }

    #[test]
    fn reading_an_old_register_value_after_a_newer_one_violates_linearizability() {
        for (second, expected) in [(1, Held), (0, Violated)] {
            let recorder = sequential_history(&[(write(0), None)]);
            let open = recorder.invoke(1, 1, write(1));
            recorder.invoke(2, 2, read()).ok(3, shown(1), None);
            recorder.invoke(4, 3, read()).ok(5, shown(second), None);
            open.ok(6, None, None);
            assert_eq!(verdict(&recorder), expected, "then {second}");
        }
    }

    #[test]
    fn only_a_write_with_unknown_outcome_may_take_effect_after_its_call_returns() {
        let begun = |end: fn(crate::history::OpenCall), reads: &[u64]| {
            let recorder = sequential_history(&[(write(0), None)]);
            end(recorder.invoke(1, 1, write(1)));
            for value in reads {
                recorder.invoke(2, 2, read()).ok(3, shown(*value), None);
            }
            verdict(&recorder)
        };
        let info = |call: crate::history::OpenCall| call.info(1, "silence".to_owned());
        let fail = |call: crate::history::OpenCall| call.fail(1, "refused".to_owned());
        assert_eq!(begun(info, &[0, 0, 1, 1]), Held);
        assert_eq!(begun(info, &[0, 0]), Held);
        assert_eq!(begun(info, &[0, 1, 0]), Violated);
        assert_eq!(begun(fail, &[0, 0]), Held);
        assert_eq!(begun(fail, &[0, 1]), Violated);
    }

    #[test]
    fn linearizability_violation_is_reported_only_for_the_affected_register() {
        let recorder = sequential_history(&[(write(1), None), (read(), shown(1))]);
        let other = |value| Operation::Write { key: "other".to_owned(), value };
        recorder.invoke(0, 0, other(5)).ok(0, None, None);
        assert_eq!(verdict(&recorder), Held);
        let stale = Operation::Read { key: "other".to_owned() };
        recorder.invoke(0, 0, stale).ok(0, shown(1), None);
        let findings = check(&recorder.events(), SEARCH_LIMIT);
        assert_eq!(findings.violations().len(), 1);
        assert!(
            findings.violations()[0].contains("register other ("),
            "{:?}",
            findings.violations()
        );
    }

    #[test]
    fn linearizability_search_timeout_yields_unknown_verdict() {
        let recorder = sequential_history(&[(write(0), None)]);
        // The history has 40 writes with unknown outcomes, and reads that no order of those writes
        // can explain. The search must therefore try every subset of the writes.
        for value in 1..=40 {
            recorder.invoke(1, 1, write(value)).info(1, "silence".to_owned());
        }
        for _ in 0..40 {
            recorder.invoke(2, 2, read()).ok(3, shown(1), None);
            recorder.invoke(2, 2, read()).ok(3, shown(0), None);
        }
        let findings = check(&recorder.events(), Duration::from_millis(1));
        assert_eq!(findings.verdict(), Unknown, "{findings:?}");
    }

    #[test]
    fn linearizability_check_splits_a_long_history_without_missing_violations() {
        let long = |stale_at: Option<u64>| {
            let recorder = Recorder::default();
            recorder.invoke(0, 9, write(1_000_000)).info(0, "silence".to_owned());
            for value in 0..4_000 {
                recorder.invoke(0, 0, write(value)).ok(0, None, None);
                let seen = if stale_at == Some(value) { value - 1 } else { value };
                recorder.invoke(0, 1, read()).ok(0, shown(seen), None);
            }
            recorder.invoke(0, 1, read()).ok(0, shown(1_000_000), None);
            check(&recorder.events(), SEARCH_LIMIT)
        };
        let whole = long(None);
        assert_eq!(whole.verdict(), Held, "{whole:?}");
        assert!(whole.record("r").evidence.contains("in 17 history segments"), "{whole:?}");
        // The checker splits a long history into segments, so the test places stale reads both near
        // a segment boundary and far from one.
        for stale_at in [1_234, 249, 250, 251] {
            assert_eq!(long(Some(stale_at)).verdict(), Violated, "{stale_at}");
        }
    }
}
