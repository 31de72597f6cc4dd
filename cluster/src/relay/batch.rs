//! Size limits for batches of relayed calls and responses.

/// The maximum number of calls per message. Each message is one write to the connection.
pub(super) const CALLS_PER_BATCH: usize = 256;
/// The maximum total size of the bodies in a message with several calls.
const BYTES_PER_BATCH: usize = 4 << 20;
/// The maximum size of one body, which is safely below the peer message size limit.
pub(super) const BODY_BYTES_MAX: usize = 32 << 20;
/// The maximum number of messages in flight before the sender waits for the connection.
pub(super) const BATCHES_IN_FLIGHT: usize = 16;

/// Returns how many of the bodies with the given sizes fit into the next message. The first always
/// fits.
pub(super) fn fit(bodies: impl Iterator<Item = usize>) -> usize {
    let mut total = 0_usize;
    bodies
        .take(CALLS_PER_BATCH)
        .take_while(|bytes| {
            let first = total == 0;
            total += bytes;
            first || total <= BYTES_PER_BATCH
        })
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_of_calls_forwarded_to_the_leader_is_limited_in_count_and_bytes() {
        assert_eq!(fit([].into_iter()), 0);
        assert_eq!(fit([BODY_BYTES_MAX, 1].into_iter()), 1);
        assert_eq!(fit([1 << 20; 100].into_iter()), 4);
        assert_eq!(fit([1; 1_000].into_iter()), CALLS_PER_BATCH);
    }
}
