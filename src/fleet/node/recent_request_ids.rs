use std::sync::Arc;

use super::model::Node;
use crate::{limits::RETAIN_REQUESTS_MS, time::LogTime};

/// Maximum request ids of one kind per node. The oldest are evicted first. An agent registers a few
/// times a day and reports a health change at most a few times a minute.
const LIMIT: usize = 256;

/// A node's request that a later request of the same kind has superseded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EarlierRequest {
    /// The first eight bytes of the BLAKE3 hash of the request id.
    pub(crate) hash: u64,
    /// The time at which the request was superseded.
    pub(crate) at: LogTime,
}

/// A node's requests of one kind that were superseded in the last five minutes. They are kept so
/// that a delayed duplicate cannot undo a later request. A healthy node has none, and an unhealthy
/// node has a few.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecentRequestIds(Option<Arc<[EarlierRequest]>>);

impl RecentRequestIds {
    /// Builds the set from stored requests, oldest first.
    pub(crate) fn restored(kept: Vec<EarlierRequest>) -> Self {
        Self((!kept.is_empty()).then(|| kept.into()))
    }

    /// Iterates over the requests, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &EarlierRequest> {
        self.0.iter().flat_map(|kept| kept.iter())
    }

    /// Returns whether `request_id` is in the set and has not expired.
    pub(crate) fn has(&self, request_id: &str, now: LogTime) -> bool {
        let hash = hash(request_id);
        self.iter().any(|earlier| earlier.hash == hash && is_kept(earlier, now))
    }

    /// Returns a copy with the newly superseded `request_id` added and expired ids removed.
    #[must_use]
    pub(crate) fn and(&self, request_id: &str, now: LogTime) -> Self {
        let more =
            (!request_id.is_empty()).then(|| EarlierRequest { hash: hash(request_id), at: now });
        let all = self.iter().copied().chain(more).filter(|earlier| is_kept(earlier, now));
        let mut all: Vec<_> = all.collect();
        all.drain(..all.len().saturating_sub(LIMIT));
        Self::restored(all)
    }
}

impl Node {
    /// Returns how often the node has registered again in the last five minutes.
    #[doc(hidden)]
    pub fn recent_registrations(&self, now: LogTime) -> usize {
        self.earlier_requests.iter().filter(|earlier| is_kept(earlier, now)).count()
    }
}

fn is_kept(earlier: &EarlierRequest, now: LogTime) -> bool {
    earlier.at.plus_ms(RETAIN_REQUESTS_MS) > now
}

fn hash(request_id: &str) -> u64 {
    let hash = blake3::hash(request_id.as_bytes());
    let mut first = [0; 8];
    first.copy_from_slice(&hash.as_bytes()[..8]);
    u64::from_le_bytes(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_request_ids_are_limited_in_number_and_expire_after_five_minutes() {
        let at = LogTime::from_ms;
        let one = RecentRequestIds::default().and("a", at(1)).and("", at(2));
        assert_eq!(one.iter().count(), 1, "an empty id is not stored");
        assert!(one.has("a", at(RETAIN_REQUESTS_MS)) && !one.has("b", at(10)));
        assert!(!one.has("a", at(1 + RETAIN_REQUESTS_MS)), "the id expires after five minutes");
        assert_eq!(one.and("b", at(1 + RETAIN_REQUESTS_MS)).iter().count(), 1);
        let many = (0..LIMIT + 5).fold(one, |kept, number| kept.and(&format!("n{number}"), at(20)));
        assert_eq!(many.iter().count(), LIMIT);
        assert!(!many.has("n4", at(20)) && many.has("n5", at(20)));
        assert_eq!(RecentRequestIds::restored(many.iter().copied().collect()), many);
    }
}
