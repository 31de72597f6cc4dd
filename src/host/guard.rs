use std::{any::Any, fmt, panic::AssertUnwindSafe, time::Duration};

use futures::FutureExt as _;

use crate::Clock;

/// The reason that a call into plugin code returned no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PluginCallError {
    /// The call panicked with this message.
    Panicked(String),
    /// The call timed out after this duration.
    Hung(Duration),
}

impl fmt::Display for PluginCallError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Panicked(message) => write!(formatter, "panicked, {message}"),
            Self::Hung(limit) => {
                write!(formatter, "did not answer within {} s", limit.as_secs_f64())
            }
        }
    }
}

/// Runs a call into plugin code, catching panics and enforcing the timeout `limit`.
///
/// # Errors
///
/// Returns [`PluginCallError`] if the call panics or times out.
pub async fn guarded<F: Future>(
    clock: &Clock,
    limit: Duration,
    call: F,
) -> Result<F::Output, PluginCallError> {
    match clock.timeout(limit, AssertUnwindSafe(call).catch_unwind()).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(panic)) => Err(PluginCallError::Panicked(panic_message(&*panic).to_owned())),
        Err(_) => Err(PluginCallError::Hung(limit)),
    }
}

/// Returns the message of a caught panic.
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}
