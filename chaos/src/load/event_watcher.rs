use std::{sync::Arc, time::Duration};

use futures::StreamExt as _;
use navarch_client::Client;
use navarch_host::{Mutex, TaskHandle};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;

use crate::{evidence::Watch, host::Host};

/// Delay before a broken watch reconnects.
const PAUSE: Duration = Duration::from_millis(50);

/// Watches the event log throughout a run, resuming from the last event whenever the stream breaks.
pub struct EventWatcher {
    received: Arc<Mutex<Watch>>,
    stop: CancellationToken,
    task: TaskHandle,
}

impl EventWatcher {
    /// Starts watching for events after index `since`.
    pub fn start(host: &Host, client: Client, since: u64) -> Self {
        let watch = Watch { watcher: "the event watcher".to_owned(), since, ..Watch::default() };
        let (received, stop) = (Arc::new(Mutex::new(watch)), CancellationToken::new());
        let follow = follow(host.clone(), client, Arc::clone(&received));
        let until = stop.clone();
        let task = host.spawner.spawn("follower", async move {
            until.run_until_cancelled(follow).await;
        });
        Self { received, stop, task }
    }

    /// Returns the index of the last event received.
    pub fn last(&self) -> u64 {
        let received = self.received.lock();
        received.indices.last().copied().unwrap_or(received.since)
    }

    /// Stops the watch and returns the events that it received.
    pub async fn stop(self) -> Watch {
        self.stop.cancel();
        self.task.join().await;
        std::mem::take(&mut *self.received.lock())
    }
}

async fn follow(host: Host, client: Client, received: Arc<Mutex<Watch>>) {
    loop {
        let since = {
            let received = received.lock();
            received.indices.last().copied().unwrap_or(received.since)
        };
        let request = api::WatchEventsRequest { since: Some(since), ..Default::default() };
        if let Ok(mut stream) = client.watch_events(request).await {
            while let Some(Ok(event)) = stream.next().await {
                received.lock().indices.push(event.index);
            }
        }
        received.lock().resumed += 1;
        host.clock.sleep(PAUSE).await;
    }
}
