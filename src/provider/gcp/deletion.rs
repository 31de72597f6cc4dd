//! Deletes a machine. Google only answers with an operation, which takes minutes and can fail, so
//! each request reads the result of the one before. Source: "API requests and responses", Compute
//! Engine.

use reqwest::{Method, StatusCode};

use super::{
    errors::{is_missing, refused},
    provider::GcpProvider,
    wire::Operation,
};
use crate::{
    ProviderError, Termination,
    call_kind::{Kind, quote},
};

/// A deletion that Google has accepted.
#[derive(Clone)]
pub(super) struct Deletion {
    operation: String,
    /// Why the deletion before this one failed, if it did.
    earlier_error: Option<String>,
}

impl Deletion {
    fn answer(&self) -> Result<Termination, ProviderError> {
        match &self.earlier_error {
            None => Ok(Termination::Accepted),
            Some(error) => Err(ProviderError::Ambiguous(format!(
                "Google has accepted another deletion, but the last one failed with {error}"
            ))),
        }
    }
}

impl GcpProvider {
    /// Requests the deletion of a machine, unless one is under way.
    pub(super) async fn delete(
        &self,
        zone: &str,
        name: &str,
        session: u64,
    ) -> Result<Termination, ProviderError> {
        let last = self.deletions.lock().get(name).cloned();
        let mut earlier_error = None;
        // An operation that cannot be read must not keep a machine from being deleted.
        if let Some(last) = last
            && let Ok(operation) = self.poll(zone, &last.operation).await
        {
            if operation.status != "DONE" {
                return last.answer();
            }
            earlier_error = error_of(&operation);
        }
        let request = self.request(Method::DELETE, &["zones", zone, "instances", name]).await?;
        let reply = self.send(self.api.with_session(request, session), Kind::Change).await?;
        match reply.status {
            StatusCode::OK => {
                let operation: Operation = Kind::Change.decode_proto(&reply)?;
                let deletion = Deletion { operation: operation.name, earlier_error };
                let answer = deletion.answer();
                self.deletions.lock().insert(name.to_owned(), deletion);
                answer
            }
            _ if is_missing(&reply) => Ok(Termination::NeverExisted),
            _ => Err(refused(Kind::Change, &reply)),
        }
    }
}

fn error_of(operation: &Operation) -> Option<String> {
    let error = operation.error.as_ref()?.errors.first()?;
    Some(quote(format!("{}: {}", error.code, error.message).as_bytes()))
}
