use std::collections::BTreeMap;

use navarch_host::Mutex;

use super::ProviderError;

/// Counts the results of provider calls since this replica started.
#[derive(Debug, Default)]
pub struct CallCounts {
    counts: Mutex<BTreeMap<(String, &'static str), u64>>,
    /// The number of consecutive failures and the last error, if any, for each provider that was
    /// called.
    failures: Mutex<BTreeMap<String, Option<(u64, ProviderError)>>>,
}

impl CallCounts {
    /// Counts the result of one call to `provider`.
    pub fn note<T>(&self, provider: &str, answer: &Result<T, ProviderError>) {
        let result = match answer {
            Ok(_) => "ok",
            Err(ProviderError::Capacity(_)) => "capacity",
            Err(ProviderError::Quota(_)) => "quota",
            Err(ProviderError::Invalid(_)) => "invalid",
            Err(ProviderError::RateLimited { .. }) => "rate_limited",
            Err(ProviderError::Unauthorized(_)) => "unauthorized",
            Err(ProviderError::Unreachable(_)) => "unreachable",
            Err(ProviderError::Unanswered(_) | ProviderError::Ambiguous(_)) => "ambiguous",
        };
        let mut counts = self.counts.lock();
        *counts.entry((provider.to_owned(), result)).or_default() += 1;
        let mut failures = self.failures.lock();
        let earlier =
            failures.insert(provider.to_owned(), None).flatten().map_or(0, |(count, _)| count);
        // Only rejected and unanswered calls count as failures. Other errors, such as a lack of
        // capacity, show that the provider's API works.
        if let Err(
            error @ (ProviderError::Unauthorized(_)
            | ProviderError::Unreachable(_)
            | ProviderError::Unanswered(_)
            | ProviderError::Ambiguous(_)),
        ) = answer
        {
            failures.insert(provider.to_owned(), Some((earlier + 1, error.clone())));
        }
    }

    /// Describes the failure of the last call to `provider`, if it was refused or got no usable
    /// response.
    pub fn failure(&self, provider: &str) -> Option<String> {
        let failures = self.failures.lock();
        Some(match failures.get(provider)?.as_ref()? {
            (1, error) => format!("the last call to provider {provider} failed: {error}"),
            (count, error) => {
                format!("the last {count} calls to provider {provider} failed: {error}")
            }
        })
    }

    /// Returns the number of consecutive failed calls to `provider`, or `None` before the first
    /// call.
    pub fn failures_in_a_row(&self, provider: &str) -> Option<u64> {
        let failures = self.failures.lock();
        Some(failures.get(provider)?.as_ref().map_or(0, |(count, _)| *count))
    }

    /// Clears the recorded failures, which are outdated once another replica has been the leader.
    pub fn forget_failures(&self) {
        self.failures.lock().clear();
    }

    /// Returns the call counts, keyed by provider and result.
    pub fn all(&self) -> BTreeMap<(String, &'static str), u64> {
        self.counts.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_counts_as_failing_until_a_call_succeeds_or_returns_a_capacity_error() {
        let calls = CallCounts::default();
        for regular in [Ok(()), Err(ProviderError::Capacity("full".into()))] {
            calls.note::<()>("a", &Err(ProviderError::Unanswered("timeout".into())));
            calls.note::<()>("a", &Err(ProviderError::Unauthorized("403".into())));
            calls.note("b", &regular);
            assert_eq!(
                calls.failure("a").unwrap(),
                "the last 2 calls to provider a failed: refused: 403"
            );
            calls.note("a", &regular);
            assert_eq!(calls.failure("a"), None);
        }
    }
}
