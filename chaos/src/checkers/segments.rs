//! Splits a register's history into segments, to keep each linearizability search short. The split
//! points are reads that overlap no other call, because the register's value is known there. A
//! write with an unknown outcome may take effect in any later segment, so it is added to all later
//! segments. This can miss a violation, but never reports a false one.

use porcupine_rs::Operation as CheckerOperation;

use super::register_model::{RegisterModel, Step};
use crate::history::{End, Operation, PastCall, Value};

/// Minimum number of calls in a segment.
const MIN_SEGMENT_CALLS: usize = 500;

/// A call in the form that the linearizability checker accepts.
pub(super) type Call = CheckerOperation<RegisterModel>;

/// Splits one register's calls, sorted by start time, into segments.
pub(super) fn of(calls: &[&PastCall<'_>]) -> Vec<Vec<Call>> {
    let mut segments = Vec::new();
    let (mut present, mut open): (Vec<Call>, Vec<Call>) = (Vec::new(), Vec::new());
    // `latest` is the latest return time of the completed calls so far. A call that starts after
    // that time overlaps none of them.
    let mut latest = -1;
    for (index, past) in calls.iter().enumerate() {
        let Some(call) = to_checker_call(past) else { continue };
        let next_begins = calls.get(index + 1).map_or(i64::MAX, |next| position(next.began));
        let alone = call.call_time > latest && call.return_time < next_begins;
        latest = if call.return_time == i64::MAX { latest } else { latest.max(call.return_time) };
        if call.return_time == i64::MAX {
            open.push(call.clone());
        }
        let cut = alone && matches!(call.op, Step::Read(_)) && present.len() >= MIN_SEGMENT_CALLS;
        present.push(call.clone());
        if cut {
            segments.push(std::mem::take(&mut present));
            // The read at which the history is split also starts the next segment, to establish the
            // register's initial value there.
            present.push(call);
            present.extend(open.iter().cloned());
        }
    }
    segments.push(present);
    segments
}

/// Converts a call for the linearizability checker. Returns `None` if the call had no effect and
/// returned no value.
fn to_checker_call(past: &PastCall<'_>) -> Option<Call> {
    let (value, return_time) = match past.end {
        End::Ok { at, value, .. } => (value, position(at)),
        End::Unknown => (None, i64::MAX),
        End::Failed => return None,
    };
    let step = match (past.operation, value) {
        (Operation::Read { .. }, Some(Value::Register(value))) => Step::Read(*value),
        (Operation::Write { value, .. }, _) => Step::Write(*value),
        (Operation::CompareAndSet { expected, value, .. }, response) => {
            let swapped = match response {
                Some(Value::Swapped(swapped)) => Some(*swapped),
                _ => None,
            };
            Step::CompareAndSet { expected: *expected, value: *value, swapped }
        }
        _ => return None,
    };
    let call_time = position(past.began);
    Some(Call { client_id: Some(past.client), call_time, return_time, op: step, metadata: None })
}

/// Converts a position in the history to a logical timestamp.
fn position(index: usize) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX - 1)
}
