use std::time::Duration;

use async_trait::async_trait;
use navarch_fake_cloud::faults::{FaultKind, Operation};
use navarch_host::Clock;
use navarch_provider::{InstanceType, Machine, Order, Provider, ProviderError, Termination};

use super::model::{CloudModel, Requester};

/// Timeout for a request to an unreachable cloud, matching the HTTP provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// One replica's client for the simulated cloud.
pub(in crate::sim) struct CloudClient {
    pub(in crate::sim) cloud_model: CloudModel,
    /// The replica's index and name.
    pub(in crate::sim) replica: (usize, String),
    pub(in crate::sim) clock: Clock,
}

/// The faults that were randomly chosen for one cloud API request.
struct RequestFaults {
    faults: Vec<(FaultKind, u64)>,
    operation: Operation,
}

impl RequestFaults {
    fn get(&self, kind: FaultKind) -> Option<u64> {
        self.faults.iter().find(|(injected, _)| *injected == kind).map(|(_, ms)| *ms)
    }

    /// Returns the error for a request that got no response. As in the HTTP provider, a write is
    /// reported as having an unknown outcome, and a read as a plain failure to respond.
    fn unanswered(&self, why: &str) -> ProviderError {
        match self.operation {
            Operation::Order | Operation::Terminate => ProviderError::Ambiguous(why.to_owned()),
            Operation::List | Operation::Get | Operation::Types => {
                ProviderError::Unanswered(why.to_owned())
            }
        }
    }

    fn has(&self, kind: FaultKind) -> bool {
        self.get(kind).is_some()
    }
}

impl CloudClient {
    /// Simulates sending a request to the cloud. Applies latency and the faults that occur before
    /// the cloud acts on the request.
    async fn send(&self, operation: Operation) -> Result<RequestFaults, ProviderError> {
        if !self.cloud_model.reaches(self.replica.0) {
            self.clock.sleep(REQUEST_TIMEOUT).await;
            return Err(ProviderError::Unreachable("no route to the cloud".to_owned()));
        }
        if self.cloud_model.refuses() {
            return Err(ProviderError::Unauthorized("401 the key has expired".to_owned()));
        }
        self.cloud_model.record(format_args!("{} requests {operation:?}", self.replica.1));
        let (injected, takes) = self.cloud_model.draw_faults(|kind| kind.applies_to(operation));
        let injected = RequestFaults { faults: injected, operation };
        let slow = Duration::from_millis(injected.get(FaultKind::Slow).unwrap_or(0));
        self.clock.sleep(takes + slow).await;
        if let Some(ms) = injected.get(FaultKind::RateLimited) {
            let retry_after = Duration::from_millis(ms);
            return Err(ProviderError::RateLimited { message: "fault".to_owned(), retry_after });
        }
        if injected.has(FaultKind::ErrorBefore) {
            return Err(injected.unanswered("500 internal error"));
        }
        Ok(injected)
    }

    /// Simulates the response, which may be lost even though the request took effect.
    async fn respond<T>(&self, injected: &RequestFaults, answer: T) -> Result<T, ProviderError> {
        if injected.has(FaultKind::ErrorAfter) {
            return Err(injected.unanswered("500 internal error"));
        }
        let lost = injected.get(FaultKind::SuccessThenTimeout);
        if let Some(ms) = lost {
            self.clock.sleep(Duration::from_millis(ms)).await;
        }
        if lost.is_some() || !self.cloud_model.reaches(self.replica.0) {
            return Err(injected.unanswered("the connection was closed without an answer"));
        }
        Ok(answer)
    }

    fn requester(&self, session: u64) -> Requester<'_> {
        Requester { replica: &self.replica.1, session }
    }
}

#[async_trait]
impl Provider for CloudClient {
    async fn order(&self, order: &Order, session: u64) -> Result<Machine, ProviderError> {
        let injected = self.send(Operation::Order).await?;
        if injected.has(FaultKind::NoCapacity) && !self.cloud_model.has_launched(&order.instance_id)
        {
            return Err(ProviderError::Capacity("fault: no capacity".to_owned()));
        }
        if let Some(ms) = injected.get(FaultKind::DelayedCommit) {
            self.cloud_model.launch_later(&order.instance_id, &order.request_body, ms);
            return Err(injected.unanswered("500 internal error"));
        }
        let machine = self.cloud_model.order(
            self.requester(session),
            &order.instance_id,
            &order.request_body,
        )?;
        self.respond(&injected, machine).await
    }

    async fn get(&self, provider_ref: &str) -> Result<Option<Machine>, ProviderError> {
        let injected = self.send(Operation::Get).await?;
        if injected.has(FaultKind::Spurious404) {
            return Ok(None);
        }
        self.respond(&injected, self.cloud_model.get(provider_ref)).await
    }

    async fn list(&self, label: (&str, &str)) -> Result<Vec<Machine>, ProviderError> {
        let injected = self.send(Operation::List).await?;
        let ago_ms = injected.get(FaultKind::StaleList).unwrap_or(0);
        self.respond(&injected, self.cloud_model.list(label, ago_ms)).await
    }

    async fn terminate(
        &self,
        provider_ref: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let injected = self.send(Operation::Terminate).await?;
        if injected.has(FaultKind::Spurious404) {
            return Ok(Termination::NeverExisted);
        }
        let ended = self.cloud_model.terminate(self.requester(session), provider_ref);
        self.respond(&injected, ended).await
    }

    async fn instance_types(&self) -> Result<Vec<InstanceType>, ProviderError> {
        let injected = self.send(Operation::Types).await?;
        self.respond(&injected, self.cloud_model.types()).await
    }
}
