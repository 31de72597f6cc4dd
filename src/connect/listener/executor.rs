use std::{future::Future, sync::Arc};

use hyper::rt::Executor;
use navarch_host::Spawner;

/// Adapts the injected spawner to hyper's executor, which runs each HTTP/2 call as a task.
#[derive(Clone)]
pub(super) struct SpawnerExecutor(pub(super) Arc<dyn Spawner>);

impl<F> Executor<F> for SpawnerExecutor
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, call: F) {
        self.0.spawn_request("http2-call", call);
    }
}
