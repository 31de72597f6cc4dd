use std::io::{self, Read};

use navarch_proto::fleet::{SnapshotItem, snapshot_item::Item};
use prost::Message as _;

use super::record::{RecordError, SnapshotError};
use crate::limits::MAX_SNAPSHOT_ITEM_BYTES;

/// Reads the length-delimited items of a snapshot.
pub(super) struct ItemReader<'a> {
    reader: &'a mut dyn Read,
    buffer: Vec<u8>,
    items: u64,
}

impl<'a> ItemReader<'a> {
    pub(super) fn new(reader: &'a mut dyn Read) -> Self {
        Self { reader, buffer: Vec::new(), items: 0 }
    }

    pub(super) fn next(&mut self) -> Result<Item, SnapshotError> {
        let length = self.length()?;
        let too_long = || SnapshotError::ItemTooLong {
            item: self.items,
            length,
            limit: MAX_SNAPSHOT_ITEM_BYTES,
        };
        let length = usize::try_from(length)
            .ok()
            .filter(|length| *length <= MAX_SNAPSHOT_ITEM_BYTES)
            .ok_or_else(too_long)?;
        self.buffer.resize(length, 0);
        self.reader.read_exact(&mut self.buffer).map_err(|error| self.cut_off(error))?;
        let item = SnapshotItem::decode(self.buffer.as_slice())
            .map_err(|error| SnapshotError::Undecodable {
                item: self.items,
                message: error.to_string(),
            })?
            .item;
        self.items += 1;
        item.ok_or_else(|| SnapshotError::Undecodable {
            item: self.position(),
            message: "the item's kind is unknown to this build; upgrade this replica".to_owned(),
        })
    }

    /// Reads a length prefix, which is a varint of at most ten bytes.
    fn length(&mut self) -> Result<u64, SnapshotError> {
        let mut length = 0_u64;
        for shift in (0..64).step_by(7) {
            let mut byte = [0];
            self.reader.read_exact(&mut byte).map_err(|error| self.cut_off(error))?;
            length |= u64::from(byte[0] & 0x7f) << shift;
            if byte[0] & 0x80 == 0 {
                return Ok(length);
            }
        }
        let limit = MAX_SNAPSHOT_ITEM_BYTES;
        Err(SnapshotError::ItemTooLong { item: self.items, length: u64::MAX, limit })
    }

    fn cut_off(&self, error: io::Error) -> SnapshotError {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            SnapshotError::CutOff { items: self.items }
        } else {
            SnapshotError::Read(error)
        }
    }

    /// Returns the zero-based position of the last item read.
    pub(super) fn position(&self) -> u64 {
        self.items.saturating_sub(1)
    }

    pub(super) fn misplaced(&self, message: &str) -> SnapshotError {
        SnapshotError::Misplaced { item: self.position(), message: message.to_owned() }
    }

    pub(super) fn invalid(&self, error: &RecordError) -> SnapshotError {
        SnapshotError::Invalid { item: self.position(), message: error.to_string() }
    }
}
