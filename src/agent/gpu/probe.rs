use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use navarch_host::{Clock, Instant, Mutex, Spawner};
use navarch_proto::api::{GpuInfo, GpuMetrics};
use navarch_util::counted;
use tokio::sync::{mpsc, oneshot};

use super::{
    DriverFaultKind, GpuError, GpuLinks, GpuSource,
    bus::{BusGpus, UnreadGpus},
};

/// Timeout for one GPU driver query. A hung driver never responds.
const LIMIT: Duration = Duration::from_secs(5);
/// How long a reading of the PCI bus is reused.
const BUS_LASTS: Duration = Duration::from_secs(30);

type GpuQuery = Box<dyn FnOnce(&dyn GpuSource) + Send>;

/// Queries a GPU source with a timeout, so that a hung driver cannot block the agent.
pub(crate) struct GpuProbe {
    source: Arc<dyn GpuSource>,
    clock: Clock,
    /// Sends queries, one at a time, to the thread that calls a blocking source. `None` if the
    /// source never blocks.
    thread: Option<mpsc::Sender<GpuQuery>>,
    /// When GPU metric queries began to time out. `None` if the latest query did not time out.
    hung_since: Mutex<Option<Instant>>,
    /// The number of GPUs in the latest sample, or why it failed.
    sampled: Mutex<Result<usize, GpuError>>,
    /// The number of GPUs that the driver last listed.
    listed: Mutex<Option<usize>>,
    sys_dir: Option<PathBuf>,
    bus: Mutex<Option<(Instant, BusGpus)>>,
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
        Ok(Self {
            source,
            clock,
            thread,
            hung_since: Mutex::new(None),
            sampled: Mutex::new(Ok(0)),
            listed: Mutex::new(None),
            sys_dir: None,
            bus: Mutex::new(None),
        })
    }

    /// Compares the source's GPUs with the PCI bus in `sys_dir`, unless the operator expects none.
    pub(crate) fn with_bus(self, sys_dir: Option<PathBuf>, expected: Option<usize>) -> Self {
        Self { sys_dir: sys_dir.filter(|_| expected != Some(0)), ..self }
    }

    pub(crate) fn sys_dir(&self) -> Option<&Path> {
        self.sys_dir.as_deref()
    }

    pub(crate) fn bus(&self) -> BusGpus {
        let Some(sys) = &self.sys_dir else { return BusGpus::default() };
        let (mut bus, now) = (self.bus.lock(), self.clock.now());
        bus.take_if(|(at, _)| now.since(*at) >= BUS_LASTS);
        bus.get_or_insert_with(|| (now, BusGpus::read(sys))).1
    }

    /// Returns the GPUs that the bus shows and the source does not list.
    pub(crate) fn unread(&self) -> Option<UnreadGpus> {
        let listed = self.source.driver_fault().map(|_| 0).or(*self.listed.lock());
        self.bus().unread(listed).or_else(|| {
            let count = self.without_library()?;
            Some(UnreadGpus {
                count,
                reason: format!("the kernel drives {}", counted(count, "GPU")),
            })
        })
    }

    /// Returns the number of GPUs if the kernel drives all of them, and only NVML cannot be found. They
    /// may well be working, and no repair would help.
    pub(crate) fn without_library(&self) -> Option<usize> {
        self.source.driver_fault().filter(|fault| fault.kind == DriverFaultKind::NotInstalled)?;
        Some(self.source.driven().max(self.bus().driven())).filter(|count| *count > 0)
    }

    /// Returns the number of unread GPUs, unless they can start no work because their driver fails.
    pub(crate) fn usable_unread(&self) -> Option<usize> {
        let fault = self.source.driver_fault();
        let has_failed = fault.is_some_and(|fault| fault.kind != DriverFaultKind::NotInstalled);
        self.unread().filter(|_| !has_failed || self.bus().has_foreign()).map(|gpus| gpus.count)
    }

    pub(crate) fn last_sample(&self) -> Result<usize, GpuError> {
        self.sampled.lock().clone()
    }

    /// Fails if some GPUs are unread, because the others do not show that the machine is idle.
    fn require_all_read(&self) -> Result<(), GpuError> {
        self.unread().map_or(Ok(()), |gpus| Err(GpuError(gpus.reason)))
    }

    pub(crate) fn source(&self) -> &dyn GpuSource {
        &*self.source
    }

    /// Returns the GPU inventory for registration.
    pub(crate) async fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        let gpus = self.run_query(|source| source.describe()).await;
        gpus.inspect(|gpus| *self.listed.lock() = Some(gpus.len()))
    }

    /// Returns the current metrics of all GPUs.
    pub(crate) async fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        let answer = self.try_query(|source| source.sample()).await;
        let mut hung_since = self.hung_since.lock();
        *hung_since = answer.is_none().then(|| hung_since.unwrap_or(self.clock.now()));
        let gpus = answer.unwrap_or_else(timed_out);
        *self.sampled.lock() = gpus.as_ref().map(Vec::len).map_err(GpuError::clone);
        gpus.inspect(|gpus| *self.listed.lock() = Some(gpus.len()))
    }

    /// Returns how long GPU metric queries have been timing out, or `None` if the latest query did
    /// not time out.
    pub(crate) fn hung_for(&self) -> Option<Duration> {
        let hung_since = *self.hung_since.lock();
        hung_since.map(|since| self.clock.now().since(since))
    }

    /// Returns the number of processes that use the GPUs.
    pub(crate) async fn processes(&self) -> Result<u32, GpuError> {
        match self.run_query(|source| source.processes()).await? {
            0 => self.require_all_read().map(|()| 0),
            count => Ok(count),
        }
    }

    /// Returns the processes that the driver lists, or `None` if no process uses the GPUs.
    pub(crate) async fn users(
        &self,
    ) -> Result<Option<Vec<navarch_proto::api::GpuProcess>>, GpuError> {
        let users =
            self.run_query(|source| Ok((source.processes()? > 0).then(|| source.list_processes())));
        match users.await? {
            None => self.require_all_read().map(|()| None),
            users => Ok(users),
        }
    }

    /// Returns the UUID and the process IDs of each GPU that responds, if they are known.
    pub(crate) async fn processes_by_gpu(&self) -> Option<Vec<(String, Vec<u32>)>> {
        self.require_all_read().ok()?;
        self.run_query(|source| Ok(source.processes_by_gpu())).await.ok()?
    }

    /// Returns the answer to a question about the GPUs, or `false` if the driver does not give one.
    pub(crate) async fn confirms(&self, question: fn(&dyn GpuSource) -> bool) -> bool {
        let responds = self.hung_since.lock().is_none();
        responds && self.run_query(move |source| Ok(question(source))).await == Ok(true)
    }

    /// Returns the NVLink state of all GPUs.
    pub(crate) async fn links(&self) -> Result<Vec<GpuLinks>, GpuError> {
        self.run_query(|source| source.links()).await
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
        self.try_query(query).await.unwrap_or_else(timed_out)
    }

    /// Runs a query, and returns `None` if it times out.
    async fn try_query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn GpuSource) -> Result<T, GpuError> + Send + 'static,
    ) -> Option<Result<T, GpuError>> {
        let Some(thread) = &self.thread else {
            return Some(query(&*self.source));
        };
        let (sender, answer) = oneshot::channel();
        let boxed_query: GpuQuery = Box::new(move |source| {
            // A send error is ignored, because the caller may have timed out and dropped the
            // receiver.
            let _ = sender.send(query(source));
        });
        let exchange = async {
            thread.send(boxed_query).await.ok()?;
            answer.await.ok()
        };
        let answer = self.clock.timeout(LIMIT, exchange).await.ok()?;
        Some(answer.unwrap_or_else(|| Err(GpuError("the GPU probe thread has exited".to_owned()))))
    }
}

fn timed_out<T>() -> Result<T, GpuError> {
    Err(GpuError(format!("the GPU driver did not respond within {LIMIT:?}")))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc as std_mpsc;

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
            let _ = self.0.lock().recv();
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
    async fn gpu_probe_times_out_while_the_driver_hangs_and_succeeds_after_the_driver_recovers() {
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
        let _ = tokio::join!(probe.sample(), fake.advance(LIMIT));
        assert_eq!(probe.hung_for(), Some(LIMIT));
        drop(held);
        assert_eq!(probe.describe().await.unwrap().len(), 1);
        assert_eq!((probe.sample().await, probe.hung_for()), (Ok(Vec::new()), None));
    }
}
