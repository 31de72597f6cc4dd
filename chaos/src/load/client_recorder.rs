use navarch_client::CallError;
use tonic::Code;

use crate::history::{OpenCall, Operation, Recorder, Stopwatch, Value};

/// Records one client's requests and responses in the history.
#[derive(Clone)]
pub struct ClientRecorder {
    recorder: Recorder,
    stopwatch: Stopwatch,
    client: u32,
}

impl ClientRecorder {
    /// Creates a recorder for the client ID `client`, which must have at most one call in flight.
    pub fn new(recorder: Recorder, stopwatch: Stopwatch, client: u32) -> Self {
        Self { recorder, stopwatch, client }
    }

    /// Records that the client is about to send `operation`.
    pub fn record_request(&self, operation: Operation) -> OpenCall {
        self.recorder.invoke(self.stopwatch.at_us(), self.client, operation)
    }

    /// Records a call's result: either its value and log index, or its error.
    pub fn record_response(
        &self,
        call: OpenCall,
        result: Result<(Option<Value>, Option<u64>), &CallError>,
    ) {
        let at_us = self.stopwatch.at_us();
        match result {
            Ok((value, index)) => call.ok(at_us, value, index),
            Err(error) if is_refusal(error) => call.fail(at_us, error.to_string()),
            Err(error) => call.info(at_us, error.to_string()),
        }
    }
}

/// Returns whether `error` guarantees that the call had no effect. Other errors are ambiguous,
/// because an earlier attempt may have succeeded.
fn is_refusal(error: &CallError) -> bool {
    match error {
        CallError::Refused { code, .. } => matches!(
            code,
            Code::InvalidArgument
                | Code::NotFound
                | Code::FailedPrecondition
                | Code::PermissionDenied
                | Code::Unauthenticated
                | Code::Unimplemented
        ),
        CallError::TooLarge { .. } | CallError::BadRequestId(_) => true,
        CallError::Unreachable { .. }
        | CallError::TimedOut { .. }
        | CallError::BadAnswer { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        history::{EventKind, Recorder},
        host::Host,
    };

    #[tokio::test]
    async fn call_history_marks_a_call_as_failed_only_if_it_certainly_had_no_effect() {
        let refused = |code| CallError::Refused {
            code,
            message: String::new(),
            details: Vec::new().into(),
            endpoint: "r1".into(),
        };
        let table = [
            (CallError::TooLarge { size: 2, limit: 1 }, EventKind::Fail),
            (refused(Code::NotFound), EventKind::Fail),
            (refused(Code::Unavailable), EventKind::Info),
            (refused(Code::Aborted), EventKind::Info),
        ];
        for (error, expected) in table {
            let recorder = Recorder::default();
            let stopwatch = Stopwatch::start(&Host::system().clock);
            let scribe = ClientRecorder::new(recorder.clone(), stopwatch, 3);
            let call = scribe.record_request(Operation::Write { key: "k".to_owned(), value: 1 });
            scribe.record_response(call, Err(&error));
            assert_eq!(recorder.events()[1].kind, expected, "{error}");
        }
    }
}
