use std::io;

use bytes::Bytes;

/// The replicated state machine, with opaque bytes as input and output. Every replica applies the
/// same payloads in the same order, so `apply` must be deterministic and must not read clocks,
/// randomness or files.
///
/// Methods are never called concurrently.
pub trait StateMachine: Send + 'static {
    /// Applies the payload of the entry at `index` and returns the response for its proposer.
    /// Indexes increase but may skip Raft's internal entries. A rejected command must be encoded in
    /// the response, because an error is fatal to this replica.
    fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault>;

    /// Signals that all entries up to `last_index` are applied, so the state can be published to
    /// readers. It is called after each batch, including batches of Raft's internal entries, and
    /// after a snapshot install.
    fn batch_applied(&mut self, last_index: u64);

    /// Returns a snapshot of the current state in constant time. Another thread serializes it while
    /// entries continue to be applied.
    fn image(&self) -> Box<dyn StateSnapshot>;

    /// Replaces the entire state with the state that a [`StateSnapshot`] wrote, which covers the
    /// log up to `last_index`. On error, the old state must remain unchanged.
    fn install(&mut self, last_index: u64, reader: &mut dyn io::Read) -> Result<(), InstallError>;

    /// Returns the state's feature level, which selects the rules for applying entries. Only a log
    /// entry can raise it.
    fn feature_level(&self) -> u32 {
        0
    }

    /// Returns the lowest feature level that this binary can still apply.
    fn lowest_feature_level(&self) -> u32 {
        0
    }

    /// Returns the highest feature level that this binary supports. Snapshots above it are
    /// rejected.
    fn supported_feature_level(&self) -> u32 {
        u32::MAX
    }
}

/// A point-in-time copy of the state, unaffected by entries applied later.
pub trait StateSnapshot: Send {
    /// Serializes the state in the format that [`StateMachine::install`] reads.
    fn write_to(&self, writer: &mut dyn io::Write) -> io::Result<()>;

    /// Returns the feature level of this state. Binaries that do not support that level reject the
    /// snapshot.
    fn feature_level(&self) -> u32 {
        0
    }
}

/// A failure to apply a committed entry. The replica must stop, because skipping the entry would
/// make its state diverge.
#[derive(Debug, thiserror::Error)]
#[error("cannot apply a committed entry: {message}")]
pub struct ApplyFault {
    /// A description of the problem and how to fix it.
    pub message: String,
}

impl ApplyFault {
    /// Creates a fault. `message` should describe the problem and how to fix it.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into() }
    }
}

/// A failure to decode the state in a snapshot.
#[derive(Debug, thiserror::Error)]
#[error("cannot install a snapshot's state: {message}")]
pub struct InstallError {
    /// A description of the problem and how to fix it.
    pub message: String,
}

impl InstallError {
    /// Creates an error. `message` should describe the problem and how to fix it.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into() }
    }
}
