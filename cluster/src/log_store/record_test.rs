use super::{
    compressor::RecordCompressor, decompressor::RecordDecompressor, limits::BODY_BYTES_MAX,
    record::*, sled_engine::SledOptions, test_support::*,
};
use crate::types::{Entry, LeaderId};

/// A function that generates test entries.
type Make = fn(u64, std::ops::Range<u64>, usize) -> Vec<Entry>;

fn origin(previous: Option<LeaderId>) -> Origin {
    Origin { previous, mark_sequence: 12 }
}

fn encode(written: &[Entry], origin: Origin) -> Vec<u8> {
    let mut builder = GroupBuilder::default();
    for entry in written {
        builder.push(entry, origin);
    }
    builder.take().unwrap().2
}

/// Encodes a small entry group as one record, which is compressed if it has at least `from_bytes`
/// bytes.
fn value_of(written: &[Entry], origin: Origin, from_bytes: usize) -> Vec<u8> {
    let mut compressor = RecordCompressor::new(from_bytes).unwrap();
    let mut values = split(&encode(written, origin), 10_000, &mut compressor).unwrap();
    assert_eq!(values.len(), 1);
    values.remove(0)
}

fn open_one(value: &[u8]) -> Result<Part<'_>, String> {
    open(0, value, &mut RecordDecompressor::default())
}

#[test]
fn log_entry_batch_round_trips_when_split_into_any_number_of_records() {
    let cases = [
        (1, 0, 100),
        (7, 30, 10_000),
        (7, 300, 10_000),
        (1, 5_000, 64),
        (1, 9_000, 4_000),
        (1, 4_096, 1),
    ];
    let mut compressor = RecordCompressor::new(64).unwrap();
    let mut decompressor = RecordDecompressor::default();
    for ((count, bytes, body_max), make) in
        cases.into_iter().flat_map(|case| [(case, entries as Make), (case, noise)])
    {
        let written = make(3, 5..5 + count, bytes);
        let origin = origin(Some(log_id(2, 0).leader_id));
        let mut builder = GroupBuilder::default();
        for entry in &written {
            builder.push(entry, origin);
        }
        let (first, taken, encoded) = builder.take().unwrap();
        assert_eq!((first, taken), (5, count));
        let values = split(&encoded, body_max, &mut compressor).unwrap();
        let mut joined = Vec::new();
        for (number, value) in (0u16..).zip(&values) {
            let part = open(number, value, &mut decompressor).unwrap();
            assert_eq!(usize::from(part.parts), values.len());
            joined.extend_from_slice(&part.body);
        }
        let group = decode_group(5, joined.into()).unwrap();
        assert_eq!(group.entries, written);
        assert_eq!(group.origin, origin);
        assert!(builder.take().is_none());
    }
}

#[test]
fn record_written_before_compression_existed_is_readable() {
    let old = [
        0x4d, 0xe5, 0xa5, 0xe8, // CRC-32 of the rest
        0x00, 0x00, 0x01, 0x00, // part 0 of 1
        0x2d, 0x00, 0x00, 0x00, // 45 bytes
        0x12, 0x04, 0x08, 0x02, 0x10, 0x01, // written after an entry of term 2, replica 1
        0x19, 0x0c, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, // written after checkpoint 12
        0x0a, 0x1c, 0x08, 0x03, 0x10, 0x01, 0x18, 0x05, // entry 5 of term 3, replica 1
        0x2a, 0x14, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80,
        0x80, // payload of 20 bytes
        0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80,
    ];
    let part = open_one(&old).unwrap();
    assert_eq!(part.parts, 1);
    let group = decode_group(5, part.body.into_owned().into()).unwrap();
    assert_eq!(group.entries, [entry(3, 5, 20)]);
    assert_eq!(group.origin, origin(Some(log_id(2, 0).leader_id)));
    // An uncompressed record is still encoded as it was before compression was added.
    assert_eq!(value_of(&group.entries, group.origin, usize::MAX), old);
}

#[test]
fn record_body_is_compressed_only_if_large_and_compressible() {
    let size = |written: &[Entry]| encode(written, origin(None)).len();
    let compressible = entries(3, 5..15, 100);
    let value = value_of(&compressible, origin(None), size(&compressible));
    assert!(is_compressed(&value) && value.len() < size(&compressible) / 4, "{}", value.len());
    assert!(!is_compressed(&value_of(&compressible, origin(None), size(&compressible) + 1)));
    // A record with random payloads stays uncompressed, because compression would save less than an
    // eighth of its size.
    assert!(!is_compressed(&value_of(&noise(3, 5..15, 100), origin(None), 64)));
}

#[test]
fn every_bit_flip_in_a_record_is_detected() {
    for written in [noise(3, 5..6, 80), entries(3, 5..6, 400)] {
        let value = value_of(&written, origin(None), 64);
        for bit in 0..value.len() * 8 {
            let mut flipped = value.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let error = open_one(&flipped).unwrap_err();
            assert!(error.contains("checksum"), "bit {bit}: {error}");
        }
        assert!(open(1, &value, &mut RecordDecompressor::default()).is_err());
        assert!(open_one(&value[..7]).is_err());
        assert!(decode_group(6, encode(&written, origin(None)).into()).is_err());
    }
}

/// Returns a record with a valid checksum whose body is flagged as compressed.
fn compressed_value(frame: &[u8]) -> Vec<u8> {
    let mut rest = vec![0, 0, 1, 0];
    rest.extend((u32::try_from(frame.len()).unwrap() | 1 << 31).to_le_bytes());
    rest.extend(frame);
    let mut value = crc32fast::hash(&rest).to_le_bytes().to_vec();
    value.extend(rest);
    value
}

/// A small frame that declares or expands to a gigabyte must not exhaust the replica's memory.
#[test]
fn zstd_frame_with_wrong_or_excessive_size_is_rejected() {
    const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
    // These are zstd blocks that each expand to 128 KiB. `LAST` also ends the zstd frame.
    const LAST: [u8; 4] = [0x03, 0x00, 0x10, b'x'];
    const ANOTHER: [u8; 4] = [0x02, 0x00, 0x10, b'x'];
    // A frame header declares either a four-byte content size, or a 128 KiB window and no size.
    let sized = |bytes: u32| [&[0xa0][..], &bytes.to_le_bytes()].concat();
    let frame = |header: &[u8], blocks: &[[u8; 4]]| [&MAGIC, header, &blocks.concat()].concat();
    let honest = compressed_value(&frame(&sized(131_072), &[LAST]));
    assert_eq!(open_one(&honest).unwrap().body, vec![b'x'; 131_072]);
    let unsized_frame = |blocks: &[[u8; 4]]| compressed_value(&frame(&[0x00, 0x38], blocks));
    assert_eq!(open_one(&unsized_frame(&[ANOTHER, LAST])).unwrap().body.len(), BODY_BYTES_MAX);
    for (what, value) in [
        ("less", compressed_value(&frame(&sized(10), &[LAST]))),
        ("more", compressed_value(&frame(&sized(200_000), &[LAST]))),
        ("no declared size, too large", unsized_frame(&[ANOTHER, ANOTHER, LAST])),
        ("not a zstd frame", compressed_value(b"no frame")),
    ] {
        let error = open_one(&value).unwrap_err();
        assert!(error.contains("part 0 of a log record does not decompress"), "{what}: {error}");
    }
    // An excessive declared size is rejected before any buffer is allocated.
    let error = open_one(&compressed_value(&frame(&sized(1 << 30), &[LAST]))).unwrap_err();
    assert!(error.contains("1073741824") && error.contains("262144"), "{error}");
}

#[test]
fn log_record_size_limit_is_at_least_the_largest_sled_database_segment() {
    let largest = SledOptions { segment_bytes: 16 * 1024 * 1024, ..SledOptions::default() };
    assert!(largest.record_bytes_max() <= BODY_BYTES_MAX);
    // A record body above the decompression size limit is stored uncompressed.
    let above = vec![0; BODY_BYTES_MAX + 1];
    let values = split(&above, usize::MAX, &mut RecordCompressor::new(0).unwrap()).unwrap();
    assert_eq!(open_one(&values[0]).unwrap().body, above);
}

#[test]
fn record_keys_sort_in_log_order() {
    let pairs = [(0, 0), (0, 1), (1, 0), (255, 9), (256, 0), (u64::MAX, u16::MAX)];
    let keys: Vec<Key> = pairs.iter().map(|&(index, part)| key(index, part)).collect();
    assert!(keys.is_sorted());
    for (pair, key) in pairs.iter().zip(&keys) {
        assert_eq!(parse_key(key), Some(*pair));
    }
    assert_eq!(parse_key(b"mark"), None);
}
