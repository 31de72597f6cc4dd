use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use navarch_fleet::{Instance, LogTime};
use navarch_proto::fleet::{RecordAct, act::State};
use navarch_provider::{
    Claims, Machine, Order, ProviderError, RetryAdvice, labels, timestamp::millis,
};
use navarch_store::leader::LeaderSession;

use super::{
    launch_response::had_no_effect, sent_launches::SentLaunches,
    unresolved_launches::UnresolvedLaunches, withdrawal::is_needed,
};
use crate::{
    instance::acts::{Acts, progress},
    provider::rate_limited_provider::RateLimitedProvider,
};

/// One attempt to send a launch request to its provider.
pub(super) struct LaunchAttempt {
    pub(super) leader: LeaderSession,
    pub(super) sent: SentLaunches,
    pub(super) instance: Arc<Instance>,
    pub(super) unresolved: UnresolvedLaunches,
    pub(super) acts: Acts,
}

/// The result of one attempt to send a launch request.
pub(super) enum Attempted {
    /// The launch request was closed or became unneeded while it waited for the rate limiter.
    NotNeeded,
    /// This replica may no longer be the leader.
    NotLeader,
    Answered(Box<Result<Machine, ProviderError>>),
}

#[async_trait]
impl Claims for LaunchAttempt {
    fn unanswered(&self) -> Option<String> {
        let act = self.acts.of(&self.leader.view().fleet, &self.instance);
        act.may_have_effect().then_some(act.host)
    }

    async fn record(&self, host: Option<&str>) -> Result<(), ProviderError> {
        let state = if host.is_some() { State::Sent } else { State::Refused };
        let record = RecordAct { host: host.unwrap_or_default().to_owned(), ..progress(state, "") };
        let recorded = self.acts.record(&self.leader, &self.instance, record).await;
        recorded.map_err(|why| {
            ProviderError::Ambiguous(format!("cannot record the claim of a host: {why}"))
        })
    }
}

impl LaunchAttempt {
    pub(super) async fn run(
        self,
        provider: Result<Arc<RateLimitedProvider>, String>,
        body: Result<Bytes, String>,
    ) -> Attempted {
        // This early check keeps an unneeded request from consuming the provider's rate limit.
        if !self.is_needed() {
            return Attempted::NotNeeded;
        }
        let (provider, request_body) = match provider.and_then(|provider| Ok((provider, body?))) {
            Ok(ready) => ready,
            Err(reason) => {
                return Attempted::Answered(Box::new(Err(ProviderError::Unreachable(reason))));
            }
        };
        let permitted = provider.acquire_for_launch().await;
        if self.leader.check_lease().is_err() {
            return Attempted::NotLeader;
        }
        if !self.is_needed() || !self.sent.send(&self.instance.id) {
            return Attempted::NotNeeded;
        }
        let order = Order { instance_id: self.instance.id.as_str().to_owned(), request_body };
        let in_doubt_since =
            self.unresolved.last_attempt(&self.leader.view().fleet, &self.instance);
        self.leader.crash_point("order", "before");
        let answer = permitted.order_with(&order, self.leader.session(), &self).await;
        self.leader.crash_point("order", "after");
        if !had_no_effect(&answer) {
            self.unresolved.note_attempt(&self.instance.id, LogTime::from_ms(self.leader.now_ms()));
        }
        Attempted::Answered(Box::new(match (provider.record_retry_after(answer), in_doubt_since) {
            (Err(refusal), Some(since)) if refusal.conclusion() == RetryAdvice::Final => {
                let listed_from = since.plus_ms(millis(permitted.listing_lag()));
                self.verify_refusal(&provider, refusal, listed_from).await
            }
            (answer, _) => answer,
        }))
    }

    fn is_needed(&self) -> bool {
        is_needed(&self.leader.view().fleet, &self.instance, &self.sent)
    }

    /// After the provider refuses a launch request, lists the provider's machines to check whether
    /// an earlier attempt launched a machine. That machine may even have caused the refusal by
    /// exhausting a quota.
    async fn verify_refusal(
        &self,
        provider: &RateLimitedProvider,
        refusal: ProviderError,
        listed_from: LogTime,
    ) -> Result<Machine, ProviderError> {
        let id = self.instance.id.as_str();
        let is_conclusive = self.leader.now_ms() >= listed_from.as_ms();
        let listed = provider
            .record_retry_after(provider.acquire().await.list((labels::INSTANCE, id)).await);
        let machines = listed.map_err(|error| {
            ProviderError::Ambiguous(format!(
                "{refusal}; an earlier attempt may have launched a machine, and listing the \
                 provider's machines to check failed: {error}"
            ))
        })?;
        let is_ours = |one: &Machine| one.labels.get(labels::INSTANCE).is_some_and(|it| it == id);
        match machines.into_iter().filter(is_ours).find(|one| one.state.is_live()) {
            Some(machine) => Ok(machine),
            None if is_conclusive => Err(refusal),
            None => Err(ProviderError::Ambiguous(format!(
                "{refusal}; an earlier attempt may have launched a machine that is not listed yet"
            ))),
        }
    }
}
