//! Paces TLS handshakes, so that a fleet that starts or reconnects starves neither the open
//! connections nor the operators. Each kind of client has its own queue.

use std::{io, sync::Arc, time::Duration};

use futures::FutureExt as _;
use navarch_host::{ClientKind, Clock, Instant};
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpStream,
    sync::{Mutex, Semaphore},
    task::yield_now,
};

use super::ListenerCounts;

/// The number of TLS handshakes that start before the thread serves its other connections again.
const PER_BATCH: usize = 8;
/// Maximum wait for a TLS handshake to start, after which the connection is closed. Clients wait at
/// least a second, so no handshake is spent on a client that has given up.
const LONGEST_WAIT: Duration = Duration::from_millis(500);
/// The same limit for new agents, which wait for five seconds.
const LONGEST_WAIT_OF_NEW_AGENTS: Duration = Duration::from_secs(2);
/// The longest pause between the handshakes of two new agents.
const LONGEST_PAUSE: Duration = Duration::from_millis(250);
/// A TLS record with the fatal alert `user_canceled` (RFC 8446, sections 5.1 and 6), by which a
/// client distinguishes overload from a failure.
const REFUSAL: [u8; 7] = [21, 3, 3, 0, 2, 2, 90];

/// The TLS handshakes that are waiting to start on one thread.
pub(super) struct HandshakeQueue {
    operators: Semaphore,
    others: Semaphore,
    /// When the last handshake of a new agent started. The lock is their queue.
    new_agents: Mutex<Instant>,
    clock: Clock,
    counts: Arc<ListenerCounts>,
}

impl HandshakeQueue {
    pub(super) fn new(clock: Clock, counts: Arc<ListenerCounts>) -> Self {
        Self {
            operators: Semaphore::new(PER_BATCH),
            others: Semaphore::new(PER_BATCH),
            new_agents: Mutex::new(clock.now()),
            clock,
            counts,
        }
    }

    /// Waits until the TLS handshake may start for a client whose first message has been read. The
    /// client's place in the queue is freed before its next message, so that a slow client does not
    /// block others.
    pub(super) async fn admit(&self, kind: ClientKind, stream: &mut TcpStream) -> io::Result<()> {
        let is_admitted = match kind {
            ClientKind::Operator => self.wait_for_batch(&self.operators).await,
            _ if self.counts.is_nearly_full() => false,
            ClientKind::Other => self.wait_for_batch(&self.others).await,
            ClientKind::NewAgent => self.wait_for_spare_time().await,
        };
        if !is_admitted {
            self.counts.record_refusal();
            stream.write_all(&REFUSAL).await?;
            return Err(io::Error::other("too many clients are connecting"));
        }
        match stream.peek(&mut [0]).now_or_never() {
            Some(Ok(0) | Err(_)) => Err(io::ErrorKind::ConnectionAborted.into()),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    async fn wait_for_batch(&self, queue: &Semaphore) -> bool {
        let permit = self.clock.timeout(LONGEST_WAIT, queue.acquire()).await;
        yield_now().await;
        permit.is_ok()
    }

    /// Pauses for as long as the thread has just been busy. New agents thus get at most half of an
    /// idle thread, and less of a busy one.
    async fn wait_for_spare_time(&self) -> bool {
        let arrived = self.clock.now();
        let turn = self.clock.timeout(LONGEST_WAIT_OF_NEW_AGENTS, self.new_agents.lock()).await;
        let Ok(mut previous) = turn else { return false };
        yield_now().await;
        let busy = self.clock.now().since(arrived.max(*previous));
        self.clock.sleep(busy.min(LONGEST_PAUSE)).await;
        *previous = self.clock.now();
        true
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;
    use tokio::{io::AsyncReadExt as _, net::TcpListener};

    use super::*;

    fn queue() -> (Arc<FakeClock>, HandshakeQueue) {
        let fake = FakeClock::new(0);
        (Arc::clone(&fake), HandshakeQueue::new(Clock::fake(fake), Arc::default()))
    }

    /// Returns the client's and the server's end of a connection.
    async fn connection() -> (TcpStream, TcpStream) {
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(port.local_addr().unwrap()).await.unwrap();
        (client, port.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn tls_handshake_is_skipped_if_it_was_queued_too_long_or_the_client_disconnected() {
        let ((fake, queue), (mut client, mut stream)) = (queue(), connection().await);
        let backlog = queue.others.try_acquire_many(PER_BATCH.try_into().unwrap()).unwrap();
        let (admitted, ()) =
            tokio::join!(queue.admit(ClientKind::Other, &mut stream), fake.advance(LONGEST_WAIT));
        assert!(admitted.is_err());
        let mut alert = [0; 7];
        client.read_exact(&mut alert).await.unwrap();
        assert_eq!(alert, REFUSAL);
        drop(backlog);
        queue.admit(ClientKind::Other, &mut stream).await.unwrap();

        drop(client);
        assert_eq!(stream.peek(&mut [0]).await.unwrap(), 0);
        let left = queue.admit(ClientKind::Other, &mut stream).await;
        assert_eq!(left.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(queue.counts.refused(), 1);
    }

    #[tokio::test]
    async fn backlog_of_agents_delays_no_operator_and_one_of_new_agents_no_other_client() {
        let ((_fake, queue), (_client, mut stream)) = (queue(), connection().await);
        let _new_agents = queue.new_agents.lock().await;
        queue.admit(ClientKind::Other, &mut stream).await.unwrap();
        let _others = queue.others.try_acquire_many(PER_BATCH.try_into().unwrap()).unwrap();
        queue.admit(ClientKind::Operator, &mut stream).await.unwrap();
    }

    #[tokio::test]
    async fn new_agent_waits_for_as_long_as_the_thread_was_busy() {
        let (fake, queue) = queue();
        let mut turn = Box::pin(queue.wait_for_spare_time());
        for busy_or_idle_ms in [40, 39, 1] {
            assert!(futures::poll!(&mut turn).is_pending());
            fake.advance(Duration::from_millis(busy_or_idle_ms)).await;
        }
        assert_eq!(turn.now_or_never(), Some(true));
    }
}
