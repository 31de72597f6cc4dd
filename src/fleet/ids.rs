use std::{borrow::Borrow, fmt, sync::Arc};

use crate::limits::MAX_ID_BYTES;

/// The reason that a string is not a valid identifier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The identifier is empty.
    #[error("{word} is empty; give one of 1 to {MAX_ID_BYTES} bytes")]
    Empty {
        /// The kind of identifier, such as `node id`.
        word: &'static str,
    },
    /// The identifier is longer than [`MAX_ID_BYTES`] bytes.
    #[error("{word} is {length} bytes long; the limit is {MAX_ID_BYTES}, give a shorter one")]
    TooLong {
        /// The kind of identifier.
        word: &'static str,
        /// The identifier's length in bytes.
        length: usize,
    },
    /// The identifier contains a control character, which would garble tables and log lines.
    #[error("{word} holds the control character U+{character:04X} at byte {position}; remove it")]
    ControlCharacter {
        /// The kind of identifier.
        word: &'static str,
        /// The character's code point.
        character: u32,
        /// The character's byte offset.
        position: usize,
    },
}

/// Checks a text that may be empty: at most [`MAX_ID_BYTES`] bytes, no control characters.
pub(crate) fn check_text(word: &'static str, text: &str) -> Result<(), IdError> {
    if text.len() > MAX_ID_BYTES {
        return Err(IdError::TooLong { word, length: text.len() });
    }
    match text.char_indices().find(|(_, character)| character.is_control()) {
        Some((position, character)) => {
            Err(IdError::ControlCharacter { word, character: character.into(), position })
        }
        None => Ok(()),
    }
}

/// Validates an identifier like [`check_text`], and also rejects an empty string.
fn check_id(word: &'static str, text: &str) -> Result<(), IdError> {
    if text.is_empty() {
        return Err(IdError::Empty { word });
    }
    check_text(word, text)
}

macro_rules! string_id {
    ($(#[$documentation:meta])* $name:ident, $word:literal) => {
        $(#[$documentation])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Creates an identifier from 1 to 256 bytes without control characters.
            pub fn new(text: &str) -> Result<Self, IdError> {
                check_id($word, text)?;
                Ok(Self(Arc::from(text)))
            }

            /// Returns the identifier as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, formatter)
            }
        }
    };
}

string_id!(
    /// The id that a node's agent reports. It is the provider's machine id, if there is one.
    NodeId,
    "node id"
);
string_id!(
    /// Navarch's id for an instance, assigned before launch. Each id identifies exactly one launch
    /// request.
    InstanceId,
    "instance id"
);
string_id!(
    /// The name of a pool.
    PoolName,
    "pool name"
);
string_id!(
    /// The name under which a provider is configured.
    ProviderName,
    "provider name"
);
string_id!(
    /// The provider's id for a machine.
    ProviderRef,
    "provider reference"
);
string_id!(
    /// The id of a command for a node's agent.
    CommandId,
    "command id"
);

macro_rules! shared_id {
    ($name:ident, $word:literal) => {
        impl $name {
            /// Validates an identifier and wraps the shared string without copying it.
            pub(crate) fn shared(text: Arc<str>) -> Result<Self, IdError> {
                check_id($word, &text)?;
                Ok(Self(text))
            }
        }
    };
}

shared_id!(PoolName, "pool name");
shared_id!(ProviderName, "provider name");

macro_rules! number {
    ($(#[$documentation:meta])* $name:ident($inner:ty)) => {
        $(#[$documentation])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, formatter)
            }
        }
    };
}

number!(
    /// A compact node identifier for heartbeat batches in the Raft log. Numbers are never reused.
    NodeNumber(u32)
);
number!(
    /// Identifies a leader session by the Raft log index of the entry that opened it. 0 means no
    /// session yet.
    SessionId(u64)
);
number!(
    /// A counter that starts at 1 and increases with each change to a record.
    Revision(u64)
);

impl Revision {
    /// Returns the next revision.
    pub(crate) fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::plain("node-1", true)]
    #[case::unicode("knoten-ä", true)]
    #[case::longest(&"x".repeat(256), true)]
    #[case::empty("", false)]
    #[case::too_long(&"x".repeat(257), false)]
    #[case::nul("a\0b", false)]
    #[case::newline("a\nb", false)]
    #[case::c1("a\u{85}b", false)]
    fn ids_reject_empty_oversized_and_control_characters(#[case] text: &str, #[case] valid: bool) {
        assert_eq!(NodeId::new(text).is_ok(), valid);
        assert_eq!(PoolName::shared(Arc::from(text)).is_ok(), valid);
    }

    #[test]
    fn error_for_an_overlong_id_reports_its_length_and_the_limit() {
        let message = CommandId::new(&"x".repeat(300)).unwrap_err().to_string();
        assert_eq!(message, "command id is 300 bytes long; the limit is 256, give a shorter one");
    }
}
