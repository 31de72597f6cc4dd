use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use navarch_host::{Instant, Mutex, TaskHandle};
use tokio_util::sync::CancellationToken;

use crate::{host::Host, proc::Group};

/// Interval between polls of the snapshot directories. Much shorter than the half second that a
/// large snapshot takes.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Detects when replicas write snapshots, by polling for the temporary file that exists during the
/// write.
pub struct Snapshots {
    spans: Arc<Mutex<Vec<Span>>>,
    finished: Arc<AtomicUsize>,
    stop: CancellationToken,
    tasks: Vec<TaskHandle>,
}

/// The period in which a replica was writing a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    /// When the snapshot's temporary file was first seen.
    pub since: Instant,
    /// When the snapshot's temporary file was last seen.
    pub until: Instant,
}

impl Snapshots {
    /// Starts watching the snapshot directories of all replicas in `group`.
    pub fn watch(host: &Host, group: &Group) -> Self {
        let (spans, finished) = (Arc::<Mutex<Vec<Span>>>::default(), Arc::<AtomicUsize>::default());
        let stop = CancellationToken::new();
        let tasks = (0..group.len()).map(|index| {
            let directory = group.data_dir(index).join("snapshots");
            let watch = follow(host.clone(), directory, Arc::clone(&spans), Arc::clone(&finished));
            let stop = stop.clone();
            host.spawner.spawn("snapshots", async move {
                stop.run_until_cancelled(watch).await;
            })
        });
        let tasks = tasks.collect();
        Self { spans, finished, stop, tasks }
    }

    /// Returns the number of snapshots that were seen to start and finish.
    pub fn finished(&self) -> usize {
        self.finished.load(Ordering::Relaxed)
    }

    /// Stops watching and returns the observed snapshot periods.
    pub async fn stop(self) -> Vec<Span> {
        self.stop.cancel();
        for task in self.tasks {
            task.join().await;
        }
        std::mem::take(&mut *self.spans.lock())
    }
}

async fn follow(
    host: Host,
    directory: PathBuf,
    spans: Arc<Mutex<Vec<Span>>>,
    finished: Arc<AtomicUsize>,
) {
    // `present` is the index in `spans` of the snapshot that the replica is currently writing.
    let mut present = None;
    loop {
        let before = present;
        present = is_writing(&directory).then(|| extend_span(&spans, before, host.clock.now()));
        if before.is_some() && present.is_none() {
            finished.fetch_add(1, Ordering::Relaxed);
        }
        host.clock.sleep(POLL_INTERVAL).await;
    }
}

/// Records that a snapshot is being written at `now`, by extending the period `spans[present]` or
/// starting a new period. Returns the period's index.
fn extend_span(spans: &Mutex<Vec<Span>>, present: Option<usize>, now: Instant) -> usize {
    let mut spans = spans.lock();
    let at = present.unwrap_or_else(|| {
        spans.push(Span { since: now, until: now });
        spans.len() - 1
    });
    spans[at].until = now;
    at
}

fn is_writing(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names = entries.map(|entry| entry.file_name());
    names.any(|name| Path::new(&name).extension().is_some_and(|extension| extension == "tmp"))
}
