use std::io;

use crate::ids::IdError;

/// The reason that a snapshot cannot be restored. The existing state is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Reading the snapshot failed.
    #[error("the snapshot cannot be read: {0}")]
    Read(#[from] io::Error),
    /// The snapshot is truncated.
    #[error("the snapshot is truncated after {items} items; take a new snapshot")]
    CutOff {
        /// The number of items read.
        items: u64,
    },
    /// An item's length prefix exceeds the limit.
    #[error("item {item} of the snapshot is {length} bytes long; the limit is {limit}")]
    ItemTooLong {
        /// The item's zero-based position.
        item: u64,
        /// The item's declared length, in bytes.
        length: u64,
        /// The maximum item length.
        limit: usize,
    },
    /// An item cannot be decoded.
    #[error("cannot decode item {item} of the snapshot: {message}")]
    Undecodable {
        /// The item's zero-based position.
        item: u64,
        /// The decoder's error message.
        message: String,
    },
    /// The snapshot format comes from a newer build.
    #[error(
        "the snapshot has format {format}, but this build supports format {known}; upgrade this \
         replica"
    )]
    UnknownFormat {
        /// The snapshot's format.
        format: u32,
        /// The newest snapshot format that this build can read.
        known: u32,
    },
    /// An item is out of sequence.
    #[error("item {item} of the snapshot is out of order: {message}")]
    Misplaced {
        /// The item's zero-based position.
        item: u64,
        /// A description of the problem.
        message: String,
    },
    /// A record contains an invalid value.
    #[error("item {item} of the snapshot is not valid: {message}")]
    Invalid {
        /// The item's zero-based position.
        item: u64,
        /// A description of the problem.
        message: String,
    },
}

/// An invalid value in a snapshot record.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecordError {
    #[error(transparent)]
    Id(#[from] IdError),
    #[error("{field} has the unknown value {value}")]
    UnknownValue { field: &'static str, value: i32 },
    #[error("{0}")]
    Other(String),
}

/// Decodes an enum value, failing if this build does not know it.
pub(crate) fn known<T: TryFrom<i32>>(field: &'static str, value: i32) -> Result<T, RecordError> {
    T::try_from(value).map_err(|_| RecordError::UnknownValue { field, value })
}

/// Parses an optional id. An empty string means `None`.
pub(crate) fn optional_id<T>(
    text: &str,
    make: impl FnOnce(&str) -> Result<T, IdError>,
) -> Result<Option<T>, RecordError> {
    if text.is_empty() { Ok(None) } else { Ok(Some(make(text)?)) }
}

/// Encodes an optional id. `None` becomes an empty string.
pub(crate) fn text_of<T: ToString>(id: Option<&T>) -> String {
    id.map(ToString::to_string).unwrap_or_default()
}

pub(crate) fn parse<T>(
    what: &str,
    name: &str,
    named: fn(&str) -> Option<T>,
) -> Result<T, RecordError> {
    named(name).ok_or_else(|| RecordError::Other(format!("{name:?} is not a known {what}")))
}
