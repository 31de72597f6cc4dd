//! The one rule for background work: a task or thread that panics is reported, and its owner then
//! stops. Only tasks that serve a single request, and threads whose result is awaited, are exempt.

use std::{
    any::Any,
    error::Error,
    fmt, io,
    panic::{self, AssertUnwindSafe},
    sync::Arc,
};

use futures::{FutureExt as _, future::BoxFuture};

use crate::{Spawner, TaskHandle, panic_message};

/// The end of a background task or thread by a panic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskPanic {
    task: String,
    message: String,
}

impl fmt::Display for TaskPanic {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the task `{}` panicked: {}", self.task, self.message)
    }
}

impl Error for TaskPanic {}

/// Returns a spawner that calls `on_panic` for each of its tasks and threads that panics, including
/// those of the runtimes that it creates.
pub fn supervise(
    spawner: Arc<dyn Spawner>,
    on_panic: impl Fn(TaskPanic) + Send + Sync + 'static,
) -> Arc<dyn Spawner> {
    Arc::new(Supervisor { spawner, on_panic: Arc::new(on_panic) })
}

struct Supervisor {
    spawner: Arc<dyn Spawner>,
    on_panic: Arc<dyn Fn(TaskPanic) + Send + Sync>,
}

impl Supervisor {
    fn reporter(&self, task: &str) -> impl FnOnce(Box<dyn Any + Send>) + Send + use<> {
        let (on_panic, task) = (Arc::clone(&self.on_panic), task.to_owned());
        move |panic| on_panic(TaskPanic { task, message: panic_message(&*panic).to_owned() })
    }

    fn watched(&self, name: &str, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let report = self.reporter(name);
        Box::pin(AssertUnwindSafe(task).catch_unwind().map(|ended| ended.unwrap_or_else(report)))
    }

    fn of(&self, spawner: Arc<dyn Spawner>) -> Arc<dyn Spawner> {
        Arc::new(Self { spawner, on_panic: Arc::clone(&self.on_panic) })
    }
}

impl Spawner for Supervisor {
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        self.spawner.spawn_boxed(name, self.watched(name, task))
    }

    fn spawn_request_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        self.spawner.spawn_request_boxed(name, task)
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let report = self.reporter(name);
        let watched = || panic::catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(report);
        self.spawner.thread(name, Box::new(watched))
    }

    fn thread_of(&self, name: &str, work: BoxFuture<'static, ()>) -> io::Result<()> {
        self.spawner.thread_of(name, self.watched(name, work))
    }

    fn runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        Ok(self.of(self.spawner.runtime(name)?))
    }

    fn busy_runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        Ok(self.of(self.spawner.busy_runtime(name)?))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::SystemSpawner;

    #[tokio::test]
    async fn panic_is_reported_unless_it_ends_only_a_request_or_an_awaited_thread() {
        let (sender, mut panics) = mpsc::unbounded_channel();
        let spawner = supervise(SystemSpawner::current(), move |one| sender.send(one).unwrap());
        let runtime = spawner.runtime("own").unwrap();
        runtime.spawn_request("call", async { panic!("a") }).join().await;
        assert!(runtime.on_thread("awaited", || panic!("b")).unwrap().await.is_err());
        runtime.spawn("ends", async {}).join().await;
        runtime.spawn("loop", async { panic!("c") }).join().await;
        assert_eq!(panics.try_recv().unwrap().to_string(), "the task `loop` panicked: c");
        runtime.thread("writer", Box::new(|| panic!("d"))).unwrap();
        assert_eq!(panics.recv().await.unwrap().to_string(), "the task `writer` panicked: d");
    }
}
