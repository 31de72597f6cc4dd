use std::{io, time::Duration};

use bytes::Bytes;
use navarch_host::{Clock, Instant};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::tcp::{ReadHalf, WriteHalf},
    sync::{mpsc, watch},
};

use super::{
    LinkEndpoint,
    rule::{ActiveRule, LinkState},
};

/// Size of the read buffer, in bytes.
const CHUNK: usize = 16 * 1024;

/// Maximum number of buffered chunks. About a megabyte can be in flight before the sender blocks,
/// similar to kernel socket buffers.
const CHUNKS: usize = 64;

/// Forwards one direction of a proxied connection.
pub(super) struct Pump {
    pub(super) clock: Clock,
    pub(super) from: LinkEndpoint,
    pub(super) to: LinkEndpoint,
    /// Whether `from` has opened the connection.
    pub(super) is_from_caller: bool,
    pub(super) rules: watch::Receiver<Vec<ActiveRule>>,
}

impl Pump {
    /// Forwards data according to the active rules until the sending socket closes, then shuts down
    /// the receiving socket.
    pub(super) async fn run(self, source: ReadHalf<'_>, target: WriteHalf<'_>) -> io::Result<()> {
        let (send, receive) = mpsc::channel(CHUNKS);
        futures::try_join!(self.take(source, send), self.forward(receive, target)).map(drop)
    }

    async fn take(
        &self,
        mut source: ReadHalf<'_>,
        send: mpsc::Sender<(Instant, Bytes)>,
    ) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK];
        loop {
            let count = source.read(&mut chunk).await?;
            let Some(read) = chunk.get(..count).filter(|read| !read.is_empty()) else {
                return Ok(());
            };
            let link_state = self.link_state();
            link_state.record_hit();
            let due = self.clock.now() + link_state.delay;
            if send.send((due, Bytes::copy_from_slice(read))).await.is_err() {
                return Ok(());
            }
        }
    }

    async fn forward(
        &self,
        mut receive: mpsc::Receiver<(Instant, Bytes)>,
        mut target: WriteHalf<'_>,
    ) -> io::Result<()> {
        while let Some((due, bytes)) = receive.recv().await {
            if due > self.clock.now() {
                self.clock.sleep_until(due).await;
            }
            let link_state = self.until_open(bytes.len()).await;
            if let Some(rate) = link_state.rate {
                let bytes = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
                let micros = bytes.saturating_mul(1_000_000) / rate.max(1);
                self.clock.sleep(Duration::from_micros(micros)).await;
            }
            target.write_all(&bytes).await?;
        }
        self.until_open(0).await;
        target.shutdown().await
    }

    /// Waits until the link passes a write of `bytes`, and returns its state.
    async fn until_open(&self, bytes: usize) -> LinkState {
        let mut rules = self.rules.clone();
        loop {
            let link_state = LinkState::of(&rules.borrow_and_update(), self.from, self.to);
            let is_stalled = link_state.stalled
                || self.is_from_caller && link_state.firewall.is_some_and(|limit| bytes > limit);
            let flaps = link_state.flaps_for(self.clock.wall_ms());
            if !is_stalled && flaps.is_zero() {
                return link_state;
            }
            link_state.record_hit();
            let changed = rules.changed();
            if !is_stalled {
                // Traffic stays blocked until a flapping link reopens or the fault rules change.
                // The link's state is then checked again.
                let _ = self.clock.timeout(flaps, changed).await;
            } else if changed.await.is_err() {
                return link_state;
            }
        }
    }

    fn link_state(&self) -> LinkState {
        LinkState::of(&self.rules.borrow(), self.from, self.to)
    }
}
