//! Runs a call on the leader: locally if this replica leads, otherwise through one hop over the
//! peer port. Retries reuse the request id and stay within the caller's deadline, so a call takes
//! effect at most once.

use std::time::Duration;

use bytes::Bytes;
use navarch_cluster::{Leadership, RelayError};
use navarch_host::Instant;
use navarch_proto::peer::{Effect, RelayedAnswer, RelayedCall};
use navarch_store::LeadershipState;
use navarch_util::doubled;
use prost::Message as _;
use rand::RngExt as _;
use tokio::sync::watch;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::{
    dispatcher::{Inner, UnaryCall},
    handler::UnaryResponse,
};
use crate::{
    call::{Api, CallContext},
    errors::{EFFECT_NONE, EFFECT_UNKNOWN, take_effect},
};

/// The maximum number of attempts that reach a leader, per call.
const TRIES: u32 = 4;
/// The backoff after the first failed attempt. It doubles each time and is jittered to between 50%
/// and 100%.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The maximum backoff between two attempts.
const LONGEST_PAUSE: Duration = Duration::from_millis(800);
/// If no leader is found, the call fails this long before its deadline so that the caller receives
/// the error. Capped at a tenth of the remaining time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);

/// The result of one forwarding attempt.
enum Attempt {
    Answered(Result<UnaryResponse, Status>),
    /// The presumed leader was unreachable or no longer leads. Such an attempt puts no load on a
    /// leader, so it does not count toward the retry limit.
    LeaderAbsent(String),
    /// The call definitely had no effect.
    NoEffect(String),
    /// The call may have taken effect.
    Unknown(String),
}

/// Whether the leader is this replica or another one.
enum Leader {
    Here,
    Elsewhere,
}

/// Watches for leadership changes. Any change since the last check ends a wait, so a leader elected
/// during a failed attempt is tried immediately.
struct LeaderWatch {
    leadership: watch::Receiver<Leadership>,
    leadership_states: watch::Receiver<LeadershipState>,
}

impl LeaderWatch {
    fn of(api: &Api) -> Self {
        Self {
            leadership: api.replica().leadership(),
            leadership_states: api.store.leadership_states(),
        }
    }

    /// Returns whether leadership has changed since the last check. Always false once the replica
    /// is stopping.
    fn take_change(&mut self) -> bool {
        let has_change = self.leadership_states.has_changed().unwrap_or(false)
            || self.leadership.has_changed().unwrap_or(false);
        self.leadership_states.mark_unchanged();
        self.leadership.mark_unchanged();
        has_change
    }

    /// Waits for a leadership change. Never completes once the replica is stopping.
    async fn changed(&mut self) {
        let changed = tokio::select! {
            changed = self.leadership_states.changed() => changed,
            changed = self.leadership.changed() => changed,
        };
        if changed.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Runs a call on the leader and returns the leader's response.
pub(crate) async fn forward_to_leader(
    inner: &Inner,
    mut call: UnaryCall,
) -> Result<UnaryResponse, Status> {
    let mut may_have_taken_effect = false;
    let mut last = String::new();
    let (mut tries, mut pauses) = (0, 0);
    let mut leader_watch = LeaderWatch::of(&inner.api);
    while tries < TRIES {
        let found = find_leader(&inner.api, &mut leader_watch, call.context.deadline).await;
        let Some(leader) = found else {
            last = "no leader is known".to_owned();
            break;
        };
        let attempted = match leader {
            Leader::Here => call_here(inner, call.clone()).await,
            Leader::Elsewhere => relay(&inner.api, &call).await,
        };
        match attempted {
            Attempt::Answered(answer) => return answer,
            Attempt::LeaderAbsent(reason) => last = reason,
            Attempt::NoEffect(reason) => {
                tries += 1;
                last = reason;
            }
            Attempt::Unknown(reason) => {
                tries += 1;
                may_have_taken_effect = true;
                call.context.may_be_retry = true;
                last = reason;
            }
        }
        pauses += 1;
        let deadline = call.context.deadline;
        if tries < TRIES && !pause(&inner.api, &mut leader_watch, pauses, deadline).await {
            break;
        }
    }
    Err(final_error(inner, &call.context, may_have_taken_effect, &last))
}

/// Waits for a leader until shortly before the caller's deadline. Returns `None` immediately if
/// this replica was the leader and lost its quorum, because another replica will learn of the new
/// leader sooner.
async fn find_leader(
    api: &Api,
    leader_watch: &mut LeaderWatch,
    deadline: Instant,
) -> Option<Leader> {
    let found = async {
        loop {
            match *leader_watch.leadership_states.borrow_and_update() {
                LeadershipState::Leading { .. } => return Some(Leader::Here),
                LeadershipState::Following => {
                    let leadership = leader_watch.leadership.borrow_and_update();
                    if leadership.cut_off {
                        return None;
                    }
                    if leadership.leader.is_some() && !leadership.local {
                        return Some(Leader::Elsewhere);
                    }
                }
                LeadershipState::Opening => {}
            }
            leader_watch.changed().await;
        }
    };
    let now = api.clock().now();
    let margin = (deadline.since(now) / 10).min(DEADLINE_MARGIN);
    let limit = (deadline - margin).min(now + api.replica().leader_wait_limit());
    api.clock().timeout_at(limit, found).await.ok().flatten()
}

async fn call_here(inner: &Inner, call: UnaryCall) -> Attempt {
    let mut answer = inner.handle(call).await;
    match answer.as_mut().map_err(take_effect) {
        Ok(_) | Err(Effect::Unspecified) => Attempt::Answered(answer),
        Err(effect) => {
            let message = answer.err().map_or_else(String::new, |status| status.message().into());
            failed(effect, message)
        }
    }
}

async fn relay(api: &Api, call: &UnaryCall) -> Attempt {
    let UnaryCall { uri, route, frame, context, .. } = call;
    let call = RelayedCall {
        path: uri.path().to_owned(),
        principal: context.principal.relay_name().to_owned(),
        request_id: context.request_id.to_string(),
        may_be_retry: context.may_be_retry,
        knows_one_replica: context.knows_one_replica,
        address_count: context.address_count,
        by_old_secret: context.principal.is_by_old_secret(),
        origin: context
            .origin
            .filter(|_| route.records_origin())
            .map(|address| address.to_string())
            .unwrap_or_default(),
        frame: frame.clone(),
    };
    let body = Bytes::from(call.encode_to_vec());
    let relayed = match route.is_routine {
        true => api.replica().relay_batched(body, context.deadline).await,
        false => api.replica().relay(body, context.deadline).await,
    };
    match relayed {
        Ok(answer) => match RelayedAnswer::decode(answer) {
            Ok(answer) => unpack(answer),
            Err(error) => Attempt::Unknown(format!("cannot decode the leader's response: {error}")),
        },
        Err(error) => {
            let reason = error.to_string();
            match error {
                RelayError::Unknown { .. } => Attempt::Unknown(reason),
                RelayError::NotSent { .. } | RelayError::NotLeader | RelayError::NoLeader => {
                    Attempt::LeaderAbsent(reason)
                }
                RelayError::Overloaded { .. } | RelayError::Stopping => Attempt::NoEffect(reason),
            }
        }
    }
}

fn unpack(answer: RelayedAnswer) -> Attempt {
    match (answer.effect(), Code::from_i32(answer.code)) {
        (Effect::Unspecified, Code::Ok) => Attempt::Answered(Ok(UnaryResponse {
            frame: answer.frame,
            index: answer.applied_index,
        })),
        (Effect::Unspecified, code) => {
            Attempt::Answered(Err(Status::with_details(code, answer.message, answer.details)))
        }
        (effect, _) => failed(effect, answer.message),
    }
}

fn failed(effect: Effect, message: String) -> Attempt {
    match effect {
        Effect::None => Attempt::NoEffect(message),
        // If the error does not state whether the call took effect, assume that it may have.
        Effect::Unknown | Effect::Unspecified => Attempt::Unknown(message),
    }
}

/// Sleeps for the backoff delay of retry number `count`, or until leadership changes. Returns false
/// if the delay would pass the caller's deadline and leadership has not changed.
async fn pause(api: &Api, leader_watch: &mut LeaderWatch, count: u32, deadline: Instant) -> bool {
    let clock = api.clock();
    let longest = doubled(FIRST_PAUSE, count.saturating_sub(1)).min(LONGEST_PAUSE);
    let pause = longest.mul_f64(rand::rng().random_range(0.5..=1.0));
    if clock.now() + pause >= deadline {
        return leader_watch.take_change();
    }
    // The next attempt starts after either the backoff delay or a leadership change.
    let _ = clock.timeout(pause, leader_watch.changed()).await;
    true
}

fn final_error(
    inner: &Inner,
    context: &CallContext,
    may_have_taken_effect: bool,
    last: &str,
) -> Status {
    let effect = if may_have_taken_effect {
        format!(
            "the request may have taken effect: retry only with the request id {}",
            context.request_id
        )
    } else {
        "the request had no effect: retry on this or another replica".to_owned()
    };
    let message = format!("the leader did not answer in time; {effect} ({last})");
    if inner.api.clock().now() >= context.deadline && may_have_taken_effect {
        return Status::deadline_exceeded(message);
    }
    let leader = inner.hint.get(inner.api.replica());
    let leader = leader.as_ref().and_then(|leader| leader.to_str().ok()).unwrap_or_default();
    let effect = if may_have_taken_effect { EFFECT_UNKNOWN } else { EFFECT_NONE };
    let metadata = [("leader", leader), ("effect", effect)]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let details = ErrorDetails::with_error_info("NO_LEADER", "navarch", metadata);
    Status::with_error_details(Code::Unavailable, message, details)
}
