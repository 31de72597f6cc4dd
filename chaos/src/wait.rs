use std::{future::Future, time::Duration};

use crate::{error::ChaosError, host::Host};

/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `poll` until it returns `Ok` or `limit` expires. An `Err` from `poll` describes the
/// current status.
///
/// # Errors
///
/// Fails on timeout. The error includes the last status.
pub async fn until<T, F>(
    host: &Host,
    what: &str,
    limit: Duration,
    mut poll: impl FnMut() -> F,
) -> Result<T, ChaosError>
where
    F: Future<Output = Result<T, String>>,
{
    let mut last = "no poll completed".to_owned();
    let polling = async {
        loop {
            match poll().await {
                Ok(found) => return found,
                Err(status) => last = status,
            }
            host.clock.sleep(POLL_INTERVAL).await;
        }
    };
    let found = host.clock.timeout(limit, polling).await;
    found.map_err(|_| ChaosError::Late { what: what.to_owned(), limit, last })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_error_includes_last_polled_status() {
        let host = Host::system();
        let mut polls = 0;
        let found = until(&host, "the third poll", Duration::from_secs(5), || {
            polls += 1;
            std::future::ready(if polls == 3 { Ok(polls) } else { Err("early".to_owned()) })
        });
        assert_eq!(found.await.unwrap(), 3);
        let never = until(&host, "the impossible", Duration::from_millis(30), || {
            std::future::ready(Err::<(), _>("not yet".to_owned()))
        });
        let text = never.await.unwrap_err().to_string();
        assert_eq!(text, "the impossible did not happen within 30ms; last status: not yet");
    }
}
