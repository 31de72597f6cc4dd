use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use super::ProviderError;

/// Counts the results of provider calls since this replica started.
#[derive(Debug, Default)]
pub struct CallCounts(Mutex<BTreeMap<(String, &'static str), u64>>);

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
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((provider.to_owned(), result)).or_default() += 1;
    }

    /// Returns the call counts, keyed by provider and result.
    pub fn all(&self) -> BTreeMap<(String, &'static str), u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
