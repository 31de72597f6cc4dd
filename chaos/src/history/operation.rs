use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// An operation that a client requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum Operation {
    /// Performs a linearizable read of a register.
    Read {
        /// The register name.
        key: String,
    },
    /// Sets a register.
    Write {
        /// The register name.
        key: String,
        /// The new value.
        value: u64,
    },
    /// Sets a register if it has the expected value.
    CompareAndSet {
        /// The register name.
        key: String,
        /// The expected current value.
        expected: u64,
        /// The new value.
        value: u64,
    },
    /// Adds an element to a set, such as a node registration or launch request. Must take effect
    /// only once, even if retried.
    Add {
        /// The set name.
        set: String,
        /// The element, which is unique across all clients.
        element: String,
    },
    /// Lists all elements of a set.
    Scan {
        /// The set name.
        set: String,
        /// The replica that serves the scan.
        replica: String,
    },
    /// Reads a page of the event log.
    ReadJournal {
        /// The index after which the page starts.
        since: u64,
    },
}

/// The value in a successful response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Value {
    /// A register's value, or `None` if the register does not exist.
    Register(Option<u64>),
    /// Whether a compare-and-set found the expected value.
    Swapped(bool),
    /// Each element of a set with its number of occurrences, which should be 1.
    Elements(BTreeMap<String, u64>),
    /// The event indices in a page of the event log.
    Journal(Vec<u64>),
}

impl Operation {
    /// Returns the register that the operation accesses, if any.
    pub fn key(&self) -> Option<&str> {
        match self {
            Self::Read { key } | Self::Write { key, .. } | Self::CompareAndSet { key, .. } => {
                Some(key)
            }
            Self::Add { .. } | Self::Scan { .. } | Self::ReadJournal { .. } => None,
        }
    }
}
