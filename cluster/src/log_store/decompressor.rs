use std::io;

use zstd::bulk::Decompressor;

use super::limits::BODY_BYTES_MAX;

/// Decompresses record bodies. Its zstd context of about 95 KiB is created on first use and reused
/// for one scan.
#[derive(Default)]
pub(super) struct RecordDecompressor {
    decompressor: Option<Decompressor<'static>>,
}

impl RecordDecompressor {
    /// Decompresses a record body. A frame that declares more than the body size limit is rejected
    /// before allocation, and a frame that exceeds its declared size fails when the buffer is full.
    pub(super) fn decompress(&mut self, compressed: &[u8]) -> io::Result<Vec<u8>> {
        let decompressor = self.decompressor.get_or_insert_with(Decompressor::default);
        decompressor.decompress(compressed, BODY_BYTES_MAX)
    }
}
