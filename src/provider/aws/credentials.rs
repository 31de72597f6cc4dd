use std::time::{Duration, UNIX_EPOCH};

use aws_credential_types::Credentials as AccessKey;
use navarch_host::{Clock, Instant, guarded};
use tokio::sync::Mutex;

use super::chain::Chain;
use crate::ProviderError;

/// How long a key without an expiry is cached, because credential files can change.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// How long before its expiry a temporary key is replaced.
const REFRESH_MARGIN: Duration = Duration::from_secs(300);
/// Minimum interval between key loads, so that a burst of calls does not repeat a failure.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The timeout for loading AWS credentials once, which may run a `credential_process`.
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// Loads and caches the AWS access key.
pub(super) struct Credentials {
    chain: Chain,
    clock: Clock,
    last: Mutex<Option<Loaded>>,
}

struct Loaded {
    key: Result<AccessKey, ProviderError>,
    refresh_at: Instant,
    /// The expiry of a temporary key.
    expires_at: Option<Instant>,
}

impl Credentials {
    pub(super) fn new(chain: Chain, clock: Clock) -> Self {
        Self { chain, clock, last: Mutex::default() }
    }

    /// Returns the current access key, reloading it if the cached one is stale.
    pub(super) async fn key(&self) -> Result<AccessKey, ProviderError> {
        let mut last = self.last.lock().await;
        if let Some(loaded) = last.as_ref().filter(|one| self.clock.now() < one.refresh_at) {
            return loaded.key.clone();
        }
        let result = guarded(&self.clock, LOAD_TIMEOUT, self.chain.load()).await;
        let result = result.unwrap_or_else(|failure| {
            Err(ProviderError::Unreachable(format!("the source of AWS credentials {failure}")))
        });
        let (now, before) = (self.clock.now(), last.take());
        let is_valid = |one: &Loaded| one.expires_at.is_some_and(|at| now + RETRY_DELAY < at);
        let loaded = match (result, before.filter(is_valid)) {
            (Ok(key), _) => self.loaded(key),
            (Err(error), Some(valid)) => {
                tracing::warn!(
                    %error,
                    "cannot renew the AWS credentials; the cached credentials are still valid"
                );
                Loaded { refresh_at: now + RETRY_DELAY, ..valid }
            }
            (Err(error), None) => {
                let key = Err(crate::cloud::before_launch(error));
                Loaded { key, refresh_at: now + RETRY_DELAY, expires_at: None }
            }
        };
        last.insert(loaded).key.clone()
    }

    fn loaded(&self, key: AccessKey) -> Loaded {
        let wall = UNIX_EPOCH + Duration::from_millis(self.clock.wall_ms());
        let left = key.expiry().map(|at| at.duration_since(wall).unwrap_or_default());
        let kept = left.map_or(CACHE_TTL, |left| left.saturating_sub(REFRESH_MARGIN).max(left / 2));
        let now = self.clock.now();
        Loaded {
            key: Ok(key),
            refresh_at: now + kept.max(RETRY_DELAY),
            expires_at: left.map(|left| now + left),
        }
    }
}
