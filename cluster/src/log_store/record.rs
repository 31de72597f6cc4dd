use std::{borrow::Cow, ops::Range};

use bytes::{BufMut as _, Bytes};
use navarch_proto::peer;
use openraft::vote::RaftLeaderId as _;
use prost::Message as _;

use super::{
    compressor::RecordCompressor, decompressor::RecordDecompressor, limits::BODY_BYTES_MAX,
};
use crate::{
    codec::{decode_entry, encode_entry},
    types::{Entry, LeaderId},
};

/// The size of a record's header: four little-endian fields for the CRC-32 of all later bytes, the
/// part number, the part count, and the stored body length. The body is one part of an encoded
/// `EntryGroup`, as a zstd frame if [`COMPRESSED`] is set. The checksum covers the stored bytes, so
/// damage is detected before decompression.
const HEADER_BYTES: usize = 4 + 2 + 2 + 4;
const CRC_BYTES: usize = 4;
/// The position of the body length in the header.
const LENGTH: Range<usize> = 8..HEADER_BYTES;
/// The flag in the length field that marks a compressed body. Older records never have this bit
/// set, because bodies are far smaller than 2 GiB.
const COMPRESSED: u32 = 1 << 31;
/// The size of a key: the entry group's first index and the part number. Both are big-endian, so
/// that keys sort in log order.
const KEY_BYTES: usize = 8 + 2;
/// The protobuf field number of the entries in `EntryGroup`.
const ENTRIES_FIELD: u32 = 1;

/// The sled key of one record, which holds all or part of a group of log entries.
pub(super) type Key = [u8; KEY_BYTES];

pub(super) fn key(first_index: u64, part: u16) -> Key {
    let mut key = [0; KEY_BYTES];
    let (index, number) = key.split_at_mut(8);
    index.copy_from_slice(&first_index.to_be_bytes());
    number.copy_from_slice(&part.to_be_bytes());
    key
}

/// Parses a key into the entry group's first index and the part number.
pub(super) fn parse_key(bytes: &[u8]) -> Option<(u64, u16)> {
    let (index, part) = bytes.split_first_chunk::<8>()?;
    let part: [u8; 2] = part.try_into().ok()?;
    Some((u64::from_be_bytes(*index), u16::from_be_bytes(part)))
}

/// The state of the log just before a group of entries was written. Recovery uses it to detect lost
/// or outdated records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    /// The leader that wrote the preceding log entry, or `None` if these entries start the log.
    pub(super) previous: Option<LeaderId>,
    /// The sequence number of the last checkpoint written before this group of entries.
    pub(super) mark_sequence: u64,
}

/// Encodes consecutive log entries into one group (an `EntryGroup`) for storage.
#[derive(Debug, Default)]
pub(super) struct GroupBuilder {
    encoded: Vec<u8>,
    first_index: Option<u64>,
    count: u64,
}

impl GroupBuilder {
    /// Adds `entry` to the group of log entries. `origin` is recorded only for the first entry.
    pub(super) fn push(&mut self, entry: &Entry, origin: Origin) {
        if self.first_index.is_none() {
            self.first_index = Some(entry.log_id.index);
            let head = peer::EntryGroup {
                entries: Vec::new(),
                previous: origin
                    .previous
                    .map(|leader| peer::LeaderId { term: leader.term, replica_id: leader.node_id }),
                mark_sequence: origin.mark_sequence,
            };
            // Concatenated protobuf messages merge, so entries can be appended individually.
            self.encoded.extend(head.encode_to_vec());
        }
        prost::encoding::message::encode(ENTRIES_FIELD, &encode_entry(entry), &mut self.encoded);
        self.count += 1;
    }

    /// Returns the number of bytes encoded so far.
    pub(super) fn len(&self) -> usize {
        self.encoded.len()
    }

    /// Resets the builder and returns the first index, the entry count and the encoded group, or
    /// `None` if the builder was empty.
    pub(super) fn take(&mut self) -> Option<(u64, u64, Vec<u8>)> {
        let first_index = self.first_index.take()?;
        let count = std::mem::take(&mut self.count);
        // The new buffer is preallocated, because the next group of entries is likely to have a
        // similar size.
        let capacity = self.encoded.capacity();
        let encoded = std::mem::replace(&mut self.encoded, Vec::with_capacity(capacity));
        Some((first_index, count, encoded))
    }
}

/// Splits an encoded group into records with bodies of at most `body_max` bytes, compressing each
/// one if worthwhile. Returns `None` if the part count does not fit in a `u16`.
pub(super) fn split(
    encoded: &[u8],
    body_max: usize,
    compressor: &mut RecordCompressor,
) -> Option<Vec<Vec<u8>>> {
    let parts = u16::try_from(encoded.len().div_ceil(body_max)).ok()?;
    let values = (0u16..).zip(encoded.chunks(body_max));
    Some(values.map(|(part, body)| seal(part, parts, body, compressor)).collect())
}

fn seal(part: u16, parts: u16, body: &[u8], compressor: &mut RecordCompressor) -> Vec<u8> {
    let mut value = Vec::with_capacity(HEADER_BYTES + body.len());
    value.put_u32_le(0);
    value.put_u16_le(part);
    value.put_u16_le(parts);
    value.put_u32_le(0);
    let compressed = compressor.compress(body, &mut value);
    if !compressed {
        value.extend_from_slice(body);
    }
    let stored = u32::try_from(value.len() - HEADER_BYTES).unwrap_or(COMPRESSED - 1);
    let length = if compressed { stored | COMPRESSED } else { stored };
    value[LENGTH].copy_from_slice(&length.to_le_bytes());
    let crc = crc32fast::hash(&value[CRC_BYTES..]);
    value[..CRC_BYTES].copy_from_slice(&crc.to_le_bytes());
    value
}

/// A record whose checksum has been verified. It holds all or part of a group of log entries.
#[derive(Debug)]
pub(super) struct Part<'a> {
    pub(super) parts: u16,
    pub(super) body: Cow<'a, [u8]>,
}

/// Verifies the checksum, length and part number of a record, and decompresses its body if
/// necessary.
pub(super) fn open<'a>(
    number: u16,
    value: &'a [u8],
    decompressor: &mut RecordDecompressor,
) -> Result<Part<'a>, String> {
    let (crc, rest) = value.split_first_chunk::<CRC_BYTES>().ok_or("a log record is truncated")?;
    if crc32fast::hash(rest) != u32::from_le_bytes(*crc) {
        return Err("a log record's checksum does not match".to_owned());
    }
    let header = rest
        .split_first_chunk::<{ HEADER_BYTES - CRC_BYTES }>()
        .ok_or("a log record is truncated")?;
    let (&[part_0, part_1, parts_0, parts_1, length @ ..], stored) = header;
    let part = u16::from_le_bytes([part_0, part_1]);
    let parts = u16::from_le_bytes([parts_0, parts_1]);
    if part != number || part >= parts {
        return Err(format!("part {number} of a log record is labeled as part {part} of {parts}"));
    }
    let length = u32::from_le_bytes(length);
    if usize::try_from(length & !COMPRESSED) != Ok(stored.len()) {
        return Err("a log record's length does not match its header".to_owned());
    }
    let body = if length & COMPRESSED == 0 {
        Cow::Borrowed(stored)
    } else {
        let decompressed = decompressor.decompress(stored);
        Cow::Owned(decompressed.map_err(|error| {
            format!(
                "part {number} of a log record does not decompress to at most \
                 {BODY_BYTES_MAX} bytes: {error}"
            )
        })?)
    };
    Ok(Part { parts, body })
}

/// A decoded group of consecutive log entries.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) origin: Origin,
    pub(super) entries: Vec<Entry>,
}

/// Decodes an entry group and checks that its indexes are consecutive from `first_index`. The
/// payloads share the `encoded` buffer.
pub(super) fn decode_group(first_index: u64, encoded: Bytes) -> Result<Group, String> {
    let message = peer::EntryGroup::decode(encoded).map_err(|error| error.to_string())?;
    if message.entries.is_empty() {
        return Err("a log record contains no entries".to_owned());
    }
    let mut entries: Vec<Entry> = Vec::with_capacity(message.entries.len());
    for (offset, entry) in (0..).zip(message.entries) {
        if first_index.checked_add(offset) != Some(entry.index) {
            return Err(format!(
                "Raft log entry {} is out of sequence: it is at position {offset} of a log record \
                 that begins with entry {first_index}",
                entry.index
            ));
        }
        entries.push(decode_entry(entry).map_err(|error| error.to_string())?);
    }
    let previous = message.previous.map(|leader| LeaderId::new(leader.term, leader.replica_id));
    let origin = Origin { previous, mark_sequence: message.mark_sequence };
    Ok(Group { origin, entries })
}
