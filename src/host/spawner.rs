use std::{
    future::Future,
    io,
    panic::{self, AssertUnwindSafe},
    sync::Arc,
    thread,
};

use futures::future::BoxFuture;
use tokio::{
    runtime::{self, Runtime},
    sync::oneshot,
    task::{AbortHandle, JoinHandle},
};

/// Starts tasks, threads and runtimes. The binary gives a replica a storage thread and dedicated
/// runtimes, while a simulation keeps everything on one deterministic thread.
pub trait Spawner: Send + Sync + 'static {
    /// Starts `task` on this spawner's runtime.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle;

    /// Starts a task that serves one connection or call. Its panic ends only that task, even under a
    /// supervisor, so that no request can stop the process.
    #[doc(hidden)]
    fn spawn_request_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        self.spawn_boxed(name, task)
    }

    /// Runs `body`, which may block, away from the runtime's workers.
    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()>;

    /// Runs the future `work`, which may block, outside the runtime's workers. It may await
    /// channels, but not timers or sockets.
    fn thread_of(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<()> {
        self.thread(name, Box::new(|| futures::executor::block_on(work)))
    }

    /// Returns a spawner on a new single-threaded runtime, which shuts down when the spawner is
    /// dropped. A simulation returns its only runtime. On one thread, tasks run in wakeup order,
    /// which batches sends and avoids cross-thread wakeups.
    fn runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>>;

    /// Like [`Spawner::runtime`], but with one thread per CPU, for CPU-heavy tasks that should not
    /// delay other tasks. The default implementation uses one thread.
    fn busy_runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        self.runtime(name)
    }
}

impl dyn Spawner {
    /// Starts `task` on this spawner's runtime. Dropping the handle detaches the task.
    pub fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> TaskHandle {
        self.spawn_boxed(name, Box::pin(task))
    }

    /// See [`Spawner::spawn_request_boxed`].
    #[doc(hidden)]
    pub fn spawn_request(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> TaskHandle {
        self.spawn_request_boxed(name, Box::pin(task))
    }

    /// Runs blocking `body` on a new thread. The receiver yields its result, or an error if it
    /// panicked.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot be started.
    pub fn on_thread<T: Send + 'static>(
        &self,
        name: &str,
        body: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<oneshot::Receiver<T>> {
        let (sender, made) = oneshot::channel();
        let body = move || {
            // The receiver learns of a panic, so a supervisor need not.
            if let Ok(result) = panic::catch_unwind(AssertUnwindSafe(body)) {
                // The send fails harmlessly if the receiver was dropped.
                let _ = sender.send(result);
            }
        };
        self.thread(name, Box::new(body))?;
        Ok(made)
    }
}

/// A started task.
#[derive(Debug)]
pub struct TaskHandle(JoinHandle<()>);

impl TaskHandle {
    /// Stops the task at its next await point.
    pub fn abort(&self) {
        self.0.abort();
    }

    /// Returns a handle that can abort the task but not wait for it.
    pub fn abort_handle(&self) -> AbortHandle {
        self.0.abort_handle()
    }

    /// Waits for the task to finish. A panic is not propagated, because it was already logged.
    pub async fn join(self) {
        // An aborted task returns a cancellation error, which the caller expects.
        let _ = self.0.await;
    }
}

impl From<JoinHandle<()>> for TaskHandle {
    fn from(handle: JoinHandle<()>) -> Self {
        Self(handle)
    }
}

/// Tokio runtimes and operating-system threads.
#[derive(Debug)]
pub struct SystemSpawner {
    handle: runtime::Handle,
    /// Dropping this sender shuts down the spawner's dedicated runtime.
    _alive: Option<oneshot::Sender<!>>,
}

impl SystemSpawner {
    /// Starts tasks on the runtime of the caller.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime.
    pub fn current() -> Arc<dyn Spawner> {
        Arc::new(Self { handle: runtime::Handle::current(), _alive: None })
    }
}

impl Spawner for SystemSpawner {
    #[allow(clippy::disallowed_methods, reason = "this is the spawner that all others go through")]
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        tracing::trace!(task = name, "start");
        TaskHandle(self.handle.spawn(task))
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        thread::Builder::new().name(name.to_owned()).spawn(body).map(drop)
    }

    fn runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        self.owning(name, runtime::Builder::new_current_thread().enable_all().build()?)
    }

    fn busy_runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        let mut threads = runtime::Builder::new_multi_thread();
        self.owning(name, threads.thread_name(name).enable_all().build()?)
    }
}

impl SystemSpawner {
    /// Returns a spawner that owns the runtime `owned` and shuts it down on drop.
    fn owning(&self, name: &str, owned: Runtime) -> io::Result<Arc<dyn Spawner>> {
        let handle = owned.handle().clone();
        let (alive, ended) = oneshot::channel::<!>();
        let body = move || {
            // Run the runtime until the spawner is dropped, which closes the channel.
            let _ = owned.block_on(ended);
            owned.shutdown_background();
        };
        self.thread(name, Box::new(body))?;
        Ok(Arc::new(Self { handle, _alive: Some(alive) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn runtime_runs_tasks_until_its_spawner_is_dropped() {
        let here = SystemSpawner::current();
        for own in [here.runtime("own").unwrap(), here.busy_runtime("own").unwrap()] {
            runs_tasks_until_dropped(own).await;
        }
    }

    async fn runs_tasks_until_dropped(own: Arc<dyn Spawner>) {
        let (sender, received) = oneshot::channel();
        own.spawn("reports", async move {
            let name = thread::current().name().map(str::to_owned);
            let _ = sender.send(name);
        });
        assert_eq!(received.await, Ok(Some("own".to_owned())));
        let (held, dropped) = oneshot::channel::<()>();
        own.spawn("waits", async move {
            std::future::pending::<()>().await;
            drop(held);
        });
        drop(own);
        assert!(dropped.await.is_err());
    }
}
