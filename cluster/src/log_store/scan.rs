use std::iter::Peekable;

use bytes::Bytes;
use sled::IVec;

use super::{decompressor::RecordDecompressor, record};

/// Reads the stored groups of log entries from sled, in log order.
pub(super) struct GroupScan {
    records: Peekable<sled::Iter>,
    decompressor: RecordDecompressor,
}

/// The sled records that make up one stored group of log entries.
pub(super) struct ScannedGroup {
    pub(super) first_index: u64,
    /// The number of records found, including damaged ones.
    pub(super) keys: u16,
    /// The encoded group of log entries, or a description of its damage.
    pub(super) content: Result<Bytes, String>,
}

impl GroupScan {
    pub(super) fn new(records: sled::Iter) -> Self {
        Self { records: records.peekable(), decompressor: RecordDecompressor::default() }
    }

    /// Returns the next entry group. Fails if sled cannot read, or a key has an unknown format.
    pub(super) fn next_group(&mut self) -> Result<Option<ScannedGroup>, ScanError> {
        let Some(first_index) = self.peek_index()? else {
            return Ok(None);
        };
        let mut values = Vec::new();
        while self.peek_index()? == Some(first_index) {
            if let Some(record) = self.records.next() {
                let (key, value) = record?;
                let (_, part) = record::parse_key(&key).ok_or(ScanError::ForeignKey)?;
                values.push((part, value));
            }
        }
        Ok(Some(ScannedGroup {
            first_index,
            keys: u16::try_from(values.len()).unwrap_or(u16::MAX),
            content: join(&values, &mut self.decompressor),
        }))
    }

    /// Returns the first index of the next entry group.
    pub(super) fn peek_index(&mut self) -> Result<Option<u64>, ScanError> {
        match self.records.peek() {
            None => Ok(None),
            Some(Ok((key, _))) => match record::parse_key(key) {
                Some((index, _)) => Ok(Some(index)),
                None => Err(ScanError::ForeignKey),
            },
            Some(Err(error)) => Err(ScanError::Engine(error.clone())),
        }
    }
}

/// An error that stops a scan.
#[derive(Debug)]
pub(super) enum ScanError {
    Engine(sled::Error),
    ForeignKey,
}

impl From<sled::Error> for ScanError {
    fn from(error: sled::Error) -> Self {
        Self::Engine(error)
    }
}

fn join(values: &[(u16, IVec)], decompressor: &mut RecordDecompressor) -> Result<Bytes, String> {
    let mut parts = None;
    let mut encoded = Vec::with_capacity(values.iter().map(|(_, value)| value.len()).sum());
    for (expected, (number, value)) in (0u16..).zip(values) {
        if *number != expected {
            return Err(format!("part {expected} of a log record is missing"));
        }
        let part = record::open(*number, value, decompressor)?;
        parts = Some(part.parts);
        encoded.extend_from_slice(&part.body);
    }
    // The decoded entries keep this buffer alive, so its unused capacity is released to save
    // memory.
    encoded.shrink_to_fit();
    match parts {
        Some(parts) if usize::from(parts) == values.len() => Ok(Bytes::from(encoded)),
        Some(parts) => {
            Err(format!("only {} of {parts} parts of a log record are present", values.len()))
        }
        None => Err("a log record is empty".to_owned()),
    }
}
