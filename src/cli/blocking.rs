//! Runs blocking work outside the async runtime's threads.

use super::failure::Failure;

/// Runs `work` on the blocking thread pool, because processing a large file can take a long time.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(Failure::refused(format!("a background task failed: {error}"))))
}
