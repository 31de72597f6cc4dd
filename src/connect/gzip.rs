use std::io::{self, Read as _, Write as _};

use bytes::{BufMut as _, Bytes, BytesMut};
use flate2::{Compression, bufread::MultiGzDecoder, write::GzEncoder};
use http::{HeaderMap, HeaderName};
use tonic::Status;

/// Responses smaller than this many bytes are not compressed, because gzip would gain nothing.
pub(super) const MIN_COMPRESSED_BYTES: usize = 1024;

/// The compression of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coding {
    /// No compression.
    Identity,
    /// Compressed with gzip.
    Gzip,
}

impl Coding {
    /// Parses a compression name. An empty name means no compression.
    pub(super) fn named(name: &str) -> Result<Self, Status> {
        match name {
            "" | "identity" => Ok(Self::Identity),
            "gzip" => Ok(Self::Gzip),
            other => Err(Status::unimplemented(format!(
                "compression {other:?} is not supported; use gzip or identity"
            ))),
        }
    }

    /// Returns the compression that the request header `name` specifies.
    pub(super) fn of_request(headers: &HeaderMap, name: &HeaderName) -> Result<Self, Status> {
        match headers.get(name) {
            None => Ok(Self::Identity),
            // A header value that is not text names no valid compression, so it is escaped for the
            // error message.
            Some(value) => {
                value.to_str().map_or_else(|_| Self::named(&format!("{value:?}")), Self::named)
            }
        }
    }
}

/// Returns whether an `accept-encoding` list such as `gzip, br;q=0.5` allows gzip.
pub(super) fn accepts_gzip(list: &str) -> bool {
    list.split(',').any(|entry| {
        let (coding, quality) = entry.split_once(';').unwrap_or((entry, ""));
        let refused = quality
            .trim()
            .strip_prefix("q=")
            .is_some_and(|quality| quality.trim().parse() == Ok(0.0));
        coding.trim().eq_ignore_ascii_case("gzip") && !refused
    })
}

/// Decompresses `packed` and appends the result to `out`. Fails if the result exceeds `limit`
/// bytes.
pub(super) fn unpack(packed: &[u8], limit: usize, out: &mut BytesMut) -> Result<(), Status> {
    let most = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
    // Space is reserved up front, because growing by doubling leaves old buffers with the allocator
    // and uses twice the message's size in memory.
    out.reserve(declared_size(packed).min(limit.saturating_add(1)));
    let mut writer = out.writer();
    let unpacked =
        io::copy(&mut MultiGzDecoder::new(packed).take(most), &mut writer).map_err(|error| {
            Status::invalid_argument(format!("the body is not valid gzip data: {error}"))
        })?;
    if unpacked >= most {
        return Err(Status::resource_exhausted(format!(
            "the message is longer than the limit of {limit} bytes after decompression; send \
             less in one call"
        )));
    }
    Ok(())
}

/// Compresses `plain` with gzip. Uses the fastest level, because the network is assumed to be fast.
pub(super) fn pack(plain: &[u8]) -> io::Result<Bytes> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(plain.len() / 4), Compression::fast());
    encoder.write_all(plain)?;
    Ok(encoder.finish()?.into())
}

/// Returns the uncompressed size that the gzip trailer declares (ISIZE in RFC 1952, section 2.3.1),
/// capped at the largest size to which `packed` could expand.
fn declared_size(packed: &[u8]) -> usize {
    // gzip compresses by at most 1032:1. Source: "Maximum Compression Factor" in
    // https://zlib.net/zlib_tech.html.
    const MAX_RATIO: usize = 1032;
    let declared = packed.last_chunk().map_or(0, |size| u32::from_le_bytes(*size));
    usize::try_from(declared).unwrap_or(usize::MAX).min(packed.len().saturating_mul(MAX_RATIO))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decompression_stops_at_the_size_limit() {
        let packed = pack(&vec![0; 1_000_000]).unwrap();
        assert!(packed.len() < 10_000);
        for (limit, code) in [(1_000_000, None), (999_999, Some(tonic::Code::ResourceExhausted))] {
            let mut out = BytesMut::new();
            let result = unpack(&packed, limit, &mut out);
            assert_eq!(result.err().map(|status| status.code()), code, "limit {limit}");
            assert!(out.len() <= limit + 1);
        }
    }

    #[test]
    fn decompression_allocates_only_the_size_of_the_message() {
        let mut out = BytesMut::new();
        unpack(&pack(&vec![0; 600_000]).unwrap(), usize::MAX, &mut out).unwrap();
        assert_eq!((out.len(), out.capacity()), (600_000, 600_000));
    }

    #[test]
    fn forged_size_in_the_gzip_trailer_causes_no_large_allocation() {
        let mut packed = pack(b"hello").unwrap().to_vec();
        packed.last_chunk_mut::<4>().unwrap().fill(0xff);
        let mut out = BytesMut::new();
        unpack(&packed, usize::MAX, &mut out).unwrap_err();
        assert!(out.capacity() < 100_000, "{}", out.capacity());
    }

    #[test]
    fn corrupt_gzip_is_rejected() {
        let packed = pack(b"hello").unwrap();
        for bad in [&packed[..packed.len() - 3], b"hello"] {
            let status = unpack(bad, 100, &mut BytesMut::new()).unwrap_err();
            assert_eq!(status.code(), tonic::Code::InvalidArgument, "{status}");
        }
    }

    #[test]
    fn accept_encoding_list_is_checked_for_gzip() {
        let cases = [
            ("gzip", true),
            ("br, gzip;q=0.5", true),
            ("GZIP", true),
            ("br", false),
            ("gzip;q=0", false),
            ("", false),
        ];
        for (list, expected) in cases {
            assert_eq!(accepts_gzip(list), expected, "{list}");
        }
    }
}
