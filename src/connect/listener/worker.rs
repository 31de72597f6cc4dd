use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use navarch_host::{Spawner, Stream};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::{ClientAddress, connection::Connections};

/// A runtime that serves connections. A connection stays on one worker, so that its calls and its
/// writer share a thread and responses that are ready together go out in one system call.
pub(super) struct Worker {
    connections: Connections,
    spawner: Arc<dyn Spawner>,
    open: AtomicUsize,
}

/// Counts as one open connection of a worker until dropped.
struct ConnectionSlot(Arc<Worker>);

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Worker {
    pub(super) fn new(connections: Connections, spawner: Arc<dyn Spawner>) -> Self {
        Self { connections, spawner, open: AtomicUsize::new(0) }
    }

    /// Returns the number of connections that the worker is serving.
    pub(super) fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Serves `stream` until it closes or `cut_off` is canceled, then releases `permit`.
    pub(super) fn take(
        self: &Arc<Self>,
        stream: Stream,
        from: ClientAddress,
        permit: OwnedSemaphorePermit,
        cut_off: CancellationToken,
    ) -> io::Result<()> {
        // The socket is registered with the accepting runtime and must move to this worker's
        // runtime.
        let stream = stream.detach()?;
        self.open.fetch_add(1, Ordering::Relaxed);
        let slot = ConnectionSlot(Arc::clone(self));
        self.spawner.spawn_request("connection", async move {
            let connections = &slot.0.connections;
            match stream.attach() {
                Ok(stream) => tokio::select! {
                    () = connections.serve(stream, from) => {}
                    () = cut_off.cancelled() => {}
                },
                Err(error) => {
                    debug!(%error, "cannot register a client connection on its worker thread");
                }
            }
            drop(permit);
        });
        Ok(())
    }
}
