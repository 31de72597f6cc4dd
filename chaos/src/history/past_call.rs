use std::collections::BTreeMap;

use super::{Event, EventKind, Operation, Value};

/// A call in a history, paired with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastCall<'a> {
    /// The client ID.
    pub client: u32,
    /// The requested operation.
    pub operation: &'a Operation,
    /// The position of the call's start event in the history.
    pub began: usize,
    /// The outcome of the call.
    pub end: End<'a>,
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End<'a> {
    /// The call succeeded.
    Ok {
        /// The position of the response event in the history.
        at: usize,
        /// The value in the response.
        value: Option<&'a Value>,
        /// The log index that the response reflects.
        index: Option<u64>,
    },
    /// The call was rejected.
    Failed,
    /// The call may or may not have taken effect.
    Unknown,
}

impl<'a> PastCall<'a> {
    /// Returns all calls in `history`, ordered by start.
    pub fn all(history: &'a [Event]) -> Vec<Self> {
        let mut open = BTreeMap::new();
        let mut calls: Vec<Self> = Vec::new();
        for (at, event) in history.iter().enumerate() {
            let Event { client, call, kind, operation, .. } = event;
            let end = match kind {
                EventKind::Invoke => {
                    open.insert(*call, calls.len());
                    let (began, end) = (at, End::Unknown);
                    calls.push(Self { client: *client, operation, began, end });
                    continue;
                }
                EventKind::Ok => End::Ok { at, value: event.value.as_ref(), index: event.index },
                EventKind::Fail => End::Failed,
                EventKind::Info => End::Unknown,
            };
            // An outcome without a start event is ignored, because the call's time range is
            // unknown.
            if let Some(call) = open.remove(call).and_then(|place: usize| calls.get_mut(place)) {
                call.end = end;
            }
        }
        calls
    }

    /// Returns whether the call succeeded.
    pub fn is_ok(&self) -> bool {
        matches!(self.end, End::Ok { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Recorder;

    #[test]
    fn call_without_response_has_unknown_outcome() {
        let recorder = Recorder::default();
        let add =
            |element: &str| Operation::Add { set: "s".to_owned(), element: element.to_owned() };
        let (kept, refused) = (recorder.invoke(0, 1, add("a")), recorder.invoke(1, 2, add("b")));
        refused.fail(2, "full".to_owned());
        kept.ok(3, None, Some(7));
        recorder.invoke(4, 1, add("c")).info(5, "silence".to_owned());
        drop(recorder.invoke(6, 2, add("d")));
        let events = recorder.events();
        let calls = PastCall::all(&events);
        let ends: Vec<_> = calls.iter().map(|call| call.end.clone()).collect();
        let answered = End::Ok { at: 3, value: None, index: Some(7) };
        assert_eq!(ends, [answered, End::Failed, End::Unknown, End::Unknown]);
        assert_eq!(calls.iter().map(|call| call.began).collect::<Vec<_>>(), [0, 1, 4, 6]);
    }
}
