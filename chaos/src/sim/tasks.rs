use std::{io, sync::Arc};

use futures::future::BoxFuture;
use navarch_host::{Spawner, TaskHandle};

/// A spawner that keeps a host's work on its single simulated thread. Blocking work runs inline and
/// takes no simulated time.
#[derive(Clone, Copy, Debug)]
pub(super) struct OneThread;

impl Spawner for OneThread {
    #[allow(
        clippy::disallowed_methods,
        reason = "the current runtime belongs to the simulated host"
    )]
    fn spawn_boxed(&self, _name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        TaskHandle::from(tokio::spawn(task))
    }

    fn thread(&self, _name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        body();
        Ok(())
    }

    fn thread_of(&self, _name: &str, work: BoxFuture<'static, ()>) -> io::Result<()> {
        self.spawn_boxed("thread", work);
        Ok(())
    }

    fn runtime(&self, _name: &str) -> io::Result<Arc<dyn Spawner>> {
        Ok(Arc::new(*self))
    }
}
