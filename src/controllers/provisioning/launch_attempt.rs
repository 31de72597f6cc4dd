use std::sync::Arc;

use bytes::Bytes;
use navarch_fleet::Instance;

use super::{sent_orders::SentOrders, withdrawal::is_needed};
use crate::{
    controllers::cloud::rate_limited_provider::RateLimitedProvider,
    leader::LeaderSession,
    provider::{Conclusion, Machine, Order, ProviderError, labels},
};

/// One attempt to send a launch request to its provider.
pub(super) struct LaunchAttempt {
    pub(super) leader: LeaderSession,
    pub(super) sent: SentOrders,
    pub(super) instance: Arc<Instance>,
    /// Whether an earlier attempt, of this leader or another one, may have launched a machine.
    pub(super) is_in_doubt: bool,
}

/// The result of an attempt.
pub(super) enum Attempted {
    /// The request was closed, or became unneeded, while it waited for its turn.
    NotNeeded,
    /// This replica may no longer be the leader.
    NotLeader,
    Answered(Box<Result<Machine, ProviderError>>),
}

impl LaunchAttempt {
    pub(super) async fn run(
        self,
        provider: Result<Arc<RateLimitedProvider>, String>,
        body: Result<Bytes, String>,
    ) -> Attempted {
        // An unneeded request must not use up the provider's rate limit either.
        if !self.is_needed() {
            return Attempted::NotNeeded;
        }
        let (provider, request_body) = match provider.and_then(|provider| Ok((provider, body?))) {
            Ok(ready) => ready,
            Err(reason) => {
                return Attempted::Answered(Box::new(Err(ProviderError::Unreachable(reason))));
            }
        };
        let permitted = provider.acquire_for_order().await;
        if self.leader.check_lease().is_err() {
            return Attempted::NotLeader;
        }
        if !self.is_needed() || !self.sent.send(&self.instance.id) {
            return Attempted::NotNeeded;
        }
        let order = Order { instance_id: self.instance.id.as_str().to_owned(), request_body };
        self.leader.crash_point("order", "before");
        let answer = permitted.order(&order, self.leader.session()).await;
        self.leader.crash_point("order", "after");
        Attempted::Answered(Box::new(match provider.heed(answer) {
            Err(refusal) if self.is_in_doubt && refusal.conclusion() == Conclusion::Final => {
                self.verify_refusal(&provider, refusal).await
            }
            answer => answer,
        }))
    }

    fn is_needed(&self) -> bool {
        is_needed(&self.leader.view().fleet, &self.instance, &self.sent)
    }

    /// A refusal is about this attempt only. The machine of an earlier attempt may even be its cause, by taking the last of a quota.
    async fn verify_refusal(
        &self,
        provider: &RateLimitedProvider,
        refusal: ProviderError,
    ) -> Result<Machine, ProviderError> {
        let id = self.instance.id.as_str();
        let listed = provider.heed(provider.acquire().await.list((labels::INSTANCE, id)).await);
        let machines = listed.map_err(|error| {
            ProviderError::Ambiguous(format!(
                "{refusal}; an earlier attempt may have launched a machine, and listing failed: {error}"
            ))
        })?;
        let is_ours = |one: &Machine| one.labels.get(labels::INSTANCE).is_some_and(|it| it == id);
        machines.into_iter().filter(is_ours).find(|one| one.state.is_live()).ok_or(refusal)
    }
}
