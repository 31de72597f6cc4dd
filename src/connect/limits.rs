use std::time::Duration;

const MIB: usize = 1024 * 1024;

/// Resource limits for a single call and for all calls together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum request message size in bytes, after decompression.
    pub request_bytes: usize,
    /// The maximum response message size in bytes, as uncompressed protobuf. It applies to each
    /// message of a stream separately.
    pub answer_bytes: usize,
    /// The maximum bytes of unfinished requests that the replica buffers across all connections.
    pub buffered_bytes: usize,
    /// The maximum idle time while a request body is being received.
    pub body_idle: Duration,
    /// The maximum number of concurrent conversions between JSON and protobuf for messages larger
    /// than [`Limits::INLINE_BYTES`]. Further conversions wait, because each takes several times
    /// its message size in memory.
    pub conversions: usize,
}

impl Limits {
    /// Messages up to this many bytes are converted inline. That takes under a millisecond, so a
    /// separate thread would gain nothing.
    pub const INLINE_BYTES: usize = 64 * 1024;
}

impl Default for Limits {
    /// Returns the defaults: 64 MiB per message (as the wire contract specifies), 512 MiB across
    /// all requests, a 30 s idle timeout, and two concurrent conversions.
    fn default() -> Self {
        Self {
            request_bytes: 64 * MIB,
            answer_bytes: 64 * MIB,
            buffered_bytes: 512 * MIB,
            body_idle: Duration::from_secs(30),
            conversions: 2,
        }
    }
}
