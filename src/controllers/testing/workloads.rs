//! A fake workload system with scripted responses.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use navarch_host::Clock;
use navarch_notify::{
    DrainStatus, HealthTransition, NodeHealthObserver, Notice, NotificationTargets, Notifier,
    NotifyError,
};

use crate::notify::notifiers::Notifiers;

/// A workload system that records calls. By default it accepts every notification and never reports
/// a node as drained.
pub(crate) struct ScriptedWorkloads {
    clock: Clock,
    script: Mutex<Script>,
}

#[derive(Default)]
struct Script {
    /// The recorded calls, such as `drain m-i1: maintenance` or `status m-i1`.
    calls: Vec<String>,
    answers: VecDeque<Answer>,
    statuses: VecDeque<Result<DrainStatus, NotifyError>>,
}

/// A scripted response to a notification.
pub(crate) enum Answer {
    Now(Result<(), NotifyError>),
    /// The notification succeeds after this delay.
    Late(Duration),
}

pub(crate) fn failed() -> Answer {
    Answer::Now(Err(NotifyError::Failed("503 Service Unavailable: later".to_owned())))
}

pub(crate) fn refused() -> Answer {
    Answer::Now(Err(NotifyError::Refused("403 Forbidden: job 7 must not move".to_owned())))
}

pub(crate) fn status(drained: bool) -> Result<DrainStatus, NotifyError> {
    Ok(DrainStatus { drained, message: "as it says".to_owned() })
}

impl ScriptedWorkloads {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, script: Mutex::default() }
    }

    /// Returns notifiers that use this workload system. It also receives health changes if a
    /// `health_url` is configured.
    pub(crate) fn notifiers(self: &Arc<Self>) -> Notifiers {
        let scripted = Arc::clone(self);
        Notifiers::built_by(Box::new(move |spec| {
            let health = (!spec.health_url.is_empty()).then(|| Arc::clone(&scripted) as _);
            Ok(NotificationTargets { notifier: Arc::clone(&scripted) as _, health })
        }))
    }

    /// Scripts the responses to the next notifications, in order.
    pub(crate) fn answer(&self, answers: impl IntoIterator<Item = Answer>) {
        self.script.lock().unwrap().answers.extend(answers);
    }

    /// Scripts the responses to the next drain status queries.
    pub(crate) fn answer_statuses(
        &self,
        answers: impl IntoIterator<Item = Result<DrainStatus, NotifyError>>,
    ) {
        self.script.lock().unwrap().statuses.extend(answers);
    }

    /// Returns and clears the recorded calls.
    pub(crate) fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.script.lock().unwrap().calls)
    }

    async fn record_call(&self, call: String) -> Result<(), NotifyError> {
        let answer = {
            let mut script = self.script.lock().unwrap();
            script.calls.push(call);
            script.answers.pop_front()
        };
        match answer {
            None => Ok(()),
            Some(Answer::Now(answer)) => answer,
            Some(Answer::Late(delay)) => {
                self.clock.sleep(delay).await;
                Ok(())
            }
        }
    }
}

fn call(what: &str, notice: &Notice) -> String {
    format!("{what} {}: {}", notice.node_id, notice.reason)
}

#[async_trait]
impl Notifier for ScriptedWorkloads {
    async fn cordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.record_call(call("cordon", notice)).await
    }

    async fn uncordon(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.record_call(call("uncordon", notice)).await
    }

    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError> {
        self.record_call(call("drain", notice)).await
    }

    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError> {
        let mut script = self.script.lock().unwrap();
        script.calls.push(format!("status {node_id}"));
        script.statuses.pop_front().unwrap_or_else(|| status(false))
    }
}

#[async_trait]
impl NodeHealthObserver for ScriptedWorkloads {
    async fn on_health_transition(&self, transition: &HealthTransition) -> Result<(), NotifyError> {
        let HealthTransition { event_index, node_id, from, to, .. } = transition;
        self.record_call(format!("health {event_index} {node_id} {from} {to}")).await
    }
}
