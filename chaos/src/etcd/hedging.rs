use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tonic::{
    client::Grpc,
    transport::{Channel, Endpoint},
};

use super::puts::put;
use crate::{error::ChaosError, host::Host, load::Write};

/// Delay before an unanswered put is also sent to the next replica. The first response wins, so a
/// dead replica delays etcd's client by at most this long.
const HEDGE_DELAY: Duration = Duration::from_millis(50);

/// Delay before retrying a rejected put.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Timeout for a put, equal to the timeout for a Navarch write.
const LIMIT: Duration = Duration::from_secs(25);

/// An etcd client that hedges each put across replicas and takes the first response.
#[derive(Clone)]
struct HedgingClient {
    host: Host,
    channels: Arc<Vec<Channel>>,
    /// The index of the replica that responded last, which is tried first.
    preferred: Arc<AtomicUsize>,
}

/// Returns a write function that hedges puts across `addresses`, each given as `host:port`.
///
/// # Errors
///
/// Fails if an address is invalid.
pub(super) fn anywhere(host: &Host, addresses: &[String]) -> Result<Write, ChaosError> {
    let channel = |address: &String| {
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let failed = |error: tonic::transport::Error| ChaosError::Tool {
            program: "etcd".to_owned(),
            problem: error.to_string(),
        };
        Ok(endpoint.map_err(failed)?.connect_timeout(LIMIT).connect_lazy())
    };
    let channels: Result<Vec<_>, ChaosError> = addresses.iter().map(channel).collect();
    let anywhere = HedgingClient {
        host: host.clone(),
        channels: Arc::new(channels?),
        preferred: Arc::default(),
    };
    Ok(Arc::new(move |key| -> BoxFuture<'static, _> {
        let anywhere = anywhere.clone();
        Box::pin(async move {
            let put = anywhere.host.clock.timeout(LIMIT, anywhere.put(key)).await;
            put.map_err(|_| format!("no replica responded within {LIMIT:?}"))
        })
    }))
}

impl HedgingClient {
    async fn put(&self, key: String) {
        let mut at = self.preferred.load(Ordering::Relaxed);
        let mut tries = FuturesUnordered::new();
        loop {
            tries.push(self.attempt(at, key.clone()));
            at = (at + 1) % self.channels.len();
            let next = self.host.clock.now() + HEDGE_DELAY;
            // If an etcd member rejects the put, the client waits briefly and tries the next
            // member.
            match self.host.clock.timeout_at(next, tries.next()).await {
                Ok(Some(Ok(replica))) => return self.preferred.store(replica, Ordering::Relaxed),
                Ok(Some(Err(_)) | None) => self.host.clock.sleep(RETRY_DELAY).await,
                Err(_) => {}
            }
        }
    }

    async fn attempt(&self, replica: usize, key: String) -> Result<usize, String> {
        put(&mut Grpc::new(self.channels[replica].clone()), key).await.map(|()| replica)
    }
}
