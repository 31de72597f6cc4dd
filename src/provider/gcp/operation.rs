use std::time::Duration;

use reqwest::{Method, StatusCode};

use super::{
    conclude::{failed, refused},
    provider::GcpProvider,
    wire::Operation,
};
use crate::{
    ProviderError,
    call_kind::{Kind, after_acceptance},
};

/// Google says within half a minute that a zone has none.
const PATIENCE: Duration = Duration::from_secs(60);
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// How far a change came.
pub(super) enum Progress {
    /// It took effect.
    Done,
    /// Google is still at it.
    UnderWay,
}

impl GcpProvider {
    /// Waits until a change in `zone` is over.
    ///
    /// # Errors
    ///
    /// It had no effect, or that is not known.
    pub(super) async fn follow(
        &self,
        zone: &str,
        mut operation: Operation,
    ) -> Result<Progress, ProviderError> {
        let until = self.api.clock.now() + PATIENCE;
        while operation.status != "DONE" {
            if self.api.clock.now() >= until {
                return Ok(Progress::UnderWay);
            }
            self.api.clock.sleep(ASK_AGAIN).await;
            operation = self.poll(zone, &operation.name).await.map_err(after_acceptance)?;
        }
        let errors = operation.error.map(|error| error.errors).unwrap_or_default();
        match errors.first() {
            None => Ok(Progress::Done),
            Some(error) => Err(failed(&error.code, &error.message)),
        }
    }

    async fn poll(&self, zone: &str, name: &str) -> Result<Operation, ProviderError> {
        let request = self.request(Method::GET, &["zones", zone, "operations", name]).await?;
        let reply = self.ask(request, Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Kind::Read.decode(&reply),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }
}
