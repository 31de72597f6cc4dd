use std::sync::Arc;

use navarch_host::{Mutex, MutexGuard};

use super::{Event, EventKind, Operation, Value};

/// Records client requests and responses in order. Clones share one history. The caller supplies
/// the timestamps, so the recorder also works in simulated time.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Vec<Event>>>);

/// A call that is awaiting its response. If the value is dropped, the call's outcome stays unknown.
#[derive(Debug)]
#[must_use = "the call's outcome stays unknown in the test history unless it is recorded"]
pub struct OpenCall {
    recorder: Recorder,
    client: u32,
    call: u64,
    operation: Operation,
}

impl Recorder {
    /// Records that `client` is about to send `operation`, `at_us` microseconds after the start of
    /// the run.
    pub fn invoke(&self, at_us: u64, client: u32, operation: Operation) -> OpenCall {
        let mut events = self.lock();
        // The position of the call's start event in the history serves as a unique call ID.
        let call = events.len() as u64;
        events.push(Event {
            at_us,
            client,
            call,
            kind: EventKind::Invoke,
            operation: operation.clone(),
            value: None,
            index: None,
            why: String::new(),
        });
        OpenCall { recorder: self.clone(), client, call, operation }
    }

    /// Returns all events recorded so far.
    pub fn events(&self) -> Vec<Event> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Event>> {
        self.0.lock()
    }
}

impl OpenCall {
    /// Records a successful response, with its value and the log index that it reflects.
    pub fn ok(self, at_us: u64, value: Option<Value>, index: Option<u64>) {
        self.end(at_us, EventKind::Ok, value, index, String::new());
    }

    /// Records that the call was rejected and will never take effect.
    pub fn fail(self, at_us: u64, why: String) {
        self.end(at_us, EventKind::Fail, None, None, why);
    }

    /// Records that the call's outcome is unknown.
    pub fn info(self, at_us: u64, why: String) {
        self.end(at_us, EventKind::Info, None, None, why);
    }

    fn end(
        self,
        at_us: u64,
        kind: EventKind,
        value: Option<Value>,
        index: Option<u64>,
        why: String,
    ) {
        let Self { recorder, client, call, operation } = self;
        let event = Event { at_us, client, call, kind, operation, value, index, why };
        recorder.lock().push(event);
    }
}
