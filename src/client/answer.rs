use std::sync::Arc;

/// A response message together with the responding replica's metadata.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer<T> {
    /// The response message.
    pub message: T,
    /// The log index that the response reflects (`navarch-applied-index`).
    pub applied_index: Option<u64>,
    /// The leader's public address, as reported by the replica (`navarch-leader`).
    pub leader: Option<Arc<str>>,
    /// The `host:port` of the replica that responded.
    pub endpoint: Arc<str>,
}

impl<T> Answer<T> {
    /// Transforms the message and keeps the metadata.
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Answer<U> {
        Answer {
            message: change(self.message),
            applied_index: self.applied_index,
            leader: self.leader,
            endpoint: self.endpoint,
        }
    }
}
