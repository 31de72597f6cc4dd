use std::io;

use zstd::bulk::Compressor;

use super::limits::BODY_BYTES_MAX;

/// zstd's fastest regular level. It takes about 1.5 us per KiB of node registrations and shrinks
/// them to a fifth. The negative levels take two thirds of the time but shrink them only to a
/// third.
const LEVEL: i32 = 1;
/// The base-2 logarithm of the zstd window, which is 32 KiB. A window for a whole 85 KiB record
/// would double the context size without improving compression.
const WINDOW_LOG: u32 = 15;
/// Compression must save at least 1/N of a record body, where N is this value. Smaller savings do
/// not justify the cost of decompression.
const MIN_SAVING_DIVISOR: usize = 8;

/// Compresses record bodies on the storage thread. One zstd context of about 190 KiB is reused for
/// as long as the log is open.
pub(super) struct RecordCompressor {
    compressor: Compressor<'static>,
    from_bytes: usize,
}

impl RecordCompressor {
    /// Creates a compressor that skips bodies smaller than `from_bytes`.
    pub(super) fn new(from_bytes: usize) -> io::Result<Self> {
        let mut compressor = Compressor::new(LEVEL)?;
        compressor.window_log(WINDOW_LOG)?;
        Ok(Self { compressor, from_bytes })
    }

    /// Appends the compressed `body` to `value` and returns true. If compression saves too little,
    /// leaves `value` unchanged and returns false.
    pub(super) fn compress(&mut self, body: &[u8], value: &mut Vec<u8>) -> bool {
        // Readers refuse to decompress oversized bodies, so those stay uncompressed.
        if body.len() < self.from_bytes || body.len() > BODY_BYTES_MAX {
            return false;
        }
        let start = value.len();
        value.resize(start + body.len() - body.len() / MIN_SAVING_DIVISOR, 0);
        // Compression fails only if the output buffer is too small, which means that the compressed
        // body would not be small enough to be worthwhile.
        let written = self.compressor.compress_to_buffer(body, &mut value[start..]);
        value.truncate(start + written.as_ref().map_or(0, |bytes| *bytes));
        written.is_ok()
    }
}
