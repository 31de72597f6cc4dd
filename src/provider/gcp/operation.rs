use std::time::Duration;

use reqwest::{Method, StatusCode};

use super::{
    errors::{failed, refused},
    provider::GcpProvider,
    wire::Operation,
};
use crate::{
    ProviderError,
    call_kind::{Kind, after_acceptance},
};

/// How long a provider call waits for an asynchronous Compute Engine operation to finish.
pub(super) const OPERATION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The status of a Compute Engine operation.
pub(super) enum Progress {
    /// The operation succeeded.
    Done,
    /// The operation is still running.
    UnderWay,
}

impl GcpProvider {
    /// Waits for an operation in `zone` to finish, for up to a minute.
    ///
    /// # Errors
    /// Fails if the operation failed or its status cannot be read.
    pub(super) async fn follow(
        &self,
        zone: &str,
        mut operation: Operation,
    ) -> Result<Progress, ProviderError> {
        let until = self.api.clock.now() + self.operation_timeout;
        while operation.status != "DONE" {
            if self.api.clock.now() >= until {
                return Ok(Progress::UnderWay);
            }
            self.api.clock.sleep(POLL_INTERVAL).await;
            operation = self.poll(zone, &operation.name).await.map_err(after_acceptance)?;
        }
        let errors = operation.error.map(|error| error.errors).unwrap_or_default();
        match errors.first() {
            None => Ok(Progress::Done),
            Some(error) => Err(failed(&error.code, &error.message)),
        }
    }

    /// Returns the error of an operation that has failed.
    pub(super) async fn failure(&self, zone: &str, name: &str) -> Option<ProviderError> {
        let error = self.poll(zone, name).await.ok()?.error?.errors.into_iter().next()?;
        Some(failed(&error.code, &error.message))
    }

    pub(super) async fn poll(&self, zone: &str, name: &str) -> Result<Operation, ProviderError> {
        let request = self.request(Method::GET, &["zones", zone, "operations", name]).await?;
        let reply = self.send(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode_proto(&reply),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }
}
