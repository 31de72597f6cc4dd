use std::{io, num::NonZero, sync::Arc, thread};

use navarch_cluster::StartError;
use navarch_host::Spawner;

/// The maximum number of threads for client connections. More would not help, because the single
/// Raft thread is the bottleneck for writes.
const MAX_CLIENT_RUNTIMES: usize = 8;

/// Creates one runtime per CPU for client connections.
pub(super) fn for_clients(spawner: &dyn Spawner) -> Result<Vec<Arc<dyn Spawner>>, StartError> {
    let count = thread::available_parallelism().map_or(1, NonZero::get).min(MAX_CLIENT_RUNTIMES);
    let runtimes = (0..count).map(|_| spawner.runtime("clients"));
    runtimes
        .collect::<Result<_, _>>()
        .map_err(runtime_error("an async runtime for client requests"))
}

/// Creates a dedicated runtime for the controllers, so that a slow reconciliation of a large fleet
/// does not delay forwarded calls.
pub(super) fn for_controllers(spawner: &dyn Spawner) -> Result<Arc<dyn Spawner>, StartError> {
    spawner
        .busy_runtime("controllers")
        .map_err(runtime_error("an async runtime for the controllers"))
}

fn runtime_error(what: &'static str) -> impl FnOnce(io::Error) -> StartError {
    move |source| StartError::Runtime { what, source }
}
