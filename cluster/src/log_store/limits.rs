/// The maximum uncompressed size of a record body. The value is above the largest record that sled
/// can store even with its maximum segment size of 16 MiB.
pub(super) const BODY_BYTES_MAX: usize = 256 * 1024;
