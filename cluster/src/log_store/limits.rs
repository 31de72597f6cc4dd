/// The maximum uncompressed size of a record body. It exceeds the record limit that sled's largest
/// segment size, 16 MiB, allows.
pub(super) const BODY_BYTES_MAX: usize = 256 * 1024;
