use std::{io, sync::Arc, time::Duration};

use navarch_host::{Clock, Spawner};
use navarch_proto::api::{GpuInfo, GpuMetrics};
use tokio::sync::{mpsc, oneshot};

use super::{GpuError, GpuSource};

/// Timeout for one GPU driver query. A hung driver never responds.
const LIMIT: Duration = Duration::from_secs(5);

type GpuQuery = Box<dyn FnOnce(&dyn GpuSource) + Send>;

/// Queries a GPU source with a timeout, so that a hung driver cannot block the agent.
pub(crate) struct GpuProbe {
    source: Arc<dyn GpuSource>,
    clock: Clock,
    /// Sends queries, one at a time, to the thread that calls a blocking source. `None` if the
    /// source never blocks.
    thread: Option<mpsc::Sender<GpuQuery>>,
}

impl GpuProbe {
    pub(crate) fn start(
        source: Arc<dyn GpuSource>,
        clock: Clock,
        spawner: &dyn Spawner,
    ) -> io::Result<Self> {
        let mut thread = None;
        if source.may_block() {
            let (sender, mut queries) = mpsc::channel::<GpuQuery>(1);
            let thread_source = Arc::clone(&source);
            let body = move || {
                while let Some(query) = queries.blocking_recv() {
                    query(&*thread_source);
                }
            };
            spawner.thread("gpu probe", Box::new(body))?;
            thread = Some(sender);
        }
        Ok(Self { source, clock, thread })
    }

    pub(crate) fn source(&self) -> &dyn GpuSource {
        &*self.source
    }

    /// Returns the GPU inventory for registration.
    pub(crate) async fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        self.run_query(|source| source.describe()).await
    }

    /// Returns the current metrics of all GPUs.
    pub(crate) async fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        self.run_query(|source| source.sample()).await
    }

    /// Returns the number of processes that use the GPUs.
    pub(crate) async fn processes(&self) -> Result<u32, GpuError> {
        self.run_query(|source| source.processes()).await
    }

    /// Releases the agent's handles on the GPUs.
    pub(crate) async fn release(&self) -> Result<(), GpuError> {
        let release = |source: &dyn GpuSource| {
            source.release();
            Ok(())
        };
        self.run_query(release).await
    }

    async fn run_query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn GpuSource) -> Result<T, GpuError> + Send + 'static,
    ) -> Result<T, GpuError> {
        let Some(thread) = &self.thread else {
            return query(&*self.source);
        };
        let (sender, answer) = oneshot::channel();
        let boxed_query: GpuQuery = Box::new(move |source| {
            // The caller may have timed out and dropped the receiver.
            let _ = sender.send(query(source));
        });
        let exchange = async {
            thread.send(boxed_query).await.ok()?;
            answer.await.ok()
        };
        match self.clock.timeout(LIMIT, exchange).await {
            Ok(Some(answer)) => answer,
            Ok(None) => Err(GpuError("the GPU probe thread has exited".to_owned())),
            Err(_) => Err(GpuError(format!("the GPU driver did not respond within {LIMIT:?}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, mpsc as std_mpsc};

    use navarch_host::{FakeClock, SystemSpawner};

    use super::*;
    use crate::gpu::{GpuEvents, XidWatch};

    /// A driver that hangs until the channel's sender is dropped.
    struct Hanging(Mutex<std_mpsc::Receiver<()>>);

    impl GpuSource for Hanging {
        fn name(&self) -> &'static str {
            "hanging"
        }

        fn may_block(&self) -> bool {
            true
        }

        fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
            let _ = self.0.lock().unwrap().recv();
            Ok(vec![GpuInfo::default()])
        }

        fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
            Ok(Vec::new())
        }

        fn take_news(&self) -> GpuEvents {
            GpuEvents::default()
        }

        fn xid_watch(&self) -> XidWatch {
            XidWatch::Watching
        }
    }

    #[tokio::test]
    async fn probe_times_out_on_hung_driver_and_recovers_later() {
        let (held, released) = std_mpsc::channel();
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let source = Arc::new(Hanging(Mutex::new(released)));
        let spawner = SystemSpawner::current();
        let probe = GpuProbe::start(source, clock, &*spawner).unwrap();
        let (first, ()) = tokio::join!(probe.describe(), fake.advance(LIMIT));
        assert!(first.unwrap_err().0.contains("did not respond"));
        let (second, ()) = tokio::join!(probe.sample(), fake.advance(LIMIT));
        assert!(second.is_err());
        drop(held);
        assert_eq!(probe.describe().await.unwrap().len(), 1);
    }
}
