use std::io::{self, Read};

/// Reads `source` to its end. Returns `None`, and stops reading, if it has more than `limit` bytes.
///
/// # Errors
///
/// Returns any I/O error from reading `source`.
pub fn read_at_most(source: impl Read, limit: u64) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::with_capacity(64);
    let size = source.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    Ok((size as u64 <= limit).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounded_read_accepts_input_up_to_the_size_limit_and_rejects_longer_or_endless_input() {
        assert_eq!(read_at_most(&b"abc"[..], 3).unwrap().unwrap(), b"abc");
        assert_eq!(read_at_most(&b"abc"[..], 2).unwrap(), None);
        assert_eq!(read_at_most(io::repeat(0), 3).unwrap(), None);
    }
}
