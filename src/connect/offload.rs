use std::sync::Arc;

use navarch_host::Spawner;
use tokio::sync::Semaphore;
use tonic::Status;

use super::Limits;

/// Runs slow message conversions on a limited number of dedicated threads, so that they do not
/// block other calls.
#[derive(Clone)]
pub(super) struct Offload {
    spawner: Arc<dyn Spawner>,
    permits: Arc<Semaphore>,
}

impl Offload {
    pub(super) fn new(spawner: Arc<dyn Spawner>, conversions: usize) -> Self {
        let permits = Arc::new(Semaphore::new(conversions.clamp(1, Semaphore::MAX_PERMITS)));
        Self { spawner, permits }
    }

    /// Runs `convert` on a message of about `bytes` bytes: inline if it is small, otherwise on a
    /// dedicated thread.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        convert: impl FnOnce() -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        if bytes <= Limits::INLINE_BYTES {
            return convert();
        }
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let body = move || {
            let converted = convert();
            drop(permit);
            converted
        };
        let converting = self.spawner.on_thread("connect-convert", body).map_err(|error| {
            Status::resource_exhausted(format!(
                "cannot start a thread to convert a message of {bytes} bytes: {error}; send less \
                 in one call"
            ))
        })?;
        converting.await.unwrap_or_else(|_| {
            Err(Status::internal(
                "the conversion of a message between JSON and protobuf was aborted",
            ))
        })
    }
}
