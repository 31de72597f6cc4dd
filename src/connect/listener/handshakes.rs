//! Paces TLS handshakes, so that a fleet that reconnects does not starve the open connections.

use std::{io, sync::Arc, time::Duration};

use navarch_host::Clock;
use tokio::{io::Interest, net::TcpStream, sync::Semaphore};

use super::ListenerCounts;

/// The number of TLS handshakes that start before the thread serves its other connections again.
const PER_BATCH: usize = 8;
/// Maximum wait for a TLS handshake to start, after which the connection is closed. Clients wait at
/// least a second, so no handshake is spent on a client that has given up.
const LONGEST_WAIT: Duration = Duration::from_millis(500);

/// The TLS handshakes that are waiting to start on one thread.
pub(super) struct HandshakeQueue {
    permits: Semaphore,
    clock: Clock,
    counts: Arc<ListenerCounts>,
}

impl HandshakeQueue {
    pub(super) fn new(clock: Clock, counts: Arc<ListenerCounts>) -> Self {
        Self { permits: Semaphore::new(PER_BATCH), clock, counts }
    }

    /// Waits until the TLS handshake may start for a client that has sent its first message. The
    /// client's place in the queue is freed before its next message, so that a slow client does not
    /// block others.
    pub(super) async fn admit(&self, stream: &TcpStream) -> io::Result<()> {
        let Ok(_permit) = self.clock.timeout(LONGEST_WAIT, self.permits.acquire()).await else {
            self.counts.record_refusal();
            return Err(io::Error::other("too many TLS handshakes are waiting"));
        };
        tokio::task::yield_now().await;
        match stream.ready(Interest::READABLE).await?.is_read_closed() {
            true => Err(io::ErrorKind::ConnectionAborted.into()),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;
    use tokio::{io::AsyncWriteExt as _, net::TcpListener};

    use super::*;

    #[tokio::test]
    async fn tls_handshake_is_skipped_if_it_was_queued_too_long_or_the_client_disconnected() {
        let (fake, counts) = (FakeClock::new(0), Arc::new(ListenerCounts::default()));
        let queue = HandshakeQueue::new(Clock::fake(Arc::clone(&fake)), Arc::clone(&counts));
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = port.local_addr().unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(&[22]).await.unwrap();
        let (stream, _) = port.accept().await.unwrap();

        let backlog = queue.permits.try_acquire_many(PER_BATCH.try_into().unwrap()).unwrap();
        let (admitted, ()) = tokio::join!(queue.admit(&stream), fake.advance(LONGEST_WAIT));
        assert!(admitted.is_err());
        drop(backlog);
        queue.admit(&stream).await.unwrap();

        drop(TcpStream::connect(address).await.unwrap());
        let left = queue.admit(&port.accept().await.unwrap().0).await;
        assert_eq!(left.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(counts.refused(), 1);
    }
}
