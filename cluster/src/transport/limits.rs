/// The maximum size of a peer message. It fits many entries, or one entry of the maximum size.
pub(super) const MAX_MESSAGE_BYTES: usize = 64 << 20;
