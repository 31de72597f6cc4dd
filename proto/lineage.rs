//! Which of two groups manages a fleet after a restore, and the header that conveys it.

use crate::peer::Lineage;

/// The header in which a restored group names its [`Lineage`], and in which clients repeat the
/// latest one that they have seen.
pub const HEADER: &str = "navarch-restored";

impl Lineage {
    /// Returns whether this is a later restore of the data of `other`.
    pub fn supersedes(&self, other: &Self) -> bool {
        self.data_id == other.data_id && self.restored_ms > other.restored_ms
    }

    /// Returns the value of [`HEADER`].
    pub fn to_header(&self) -> String {
        format!("{}/{}", self.restored_ms, self.data_id)
    }

    /// Parses a value of [`HEADER`].
    pub fn from_header(value: &[u8]) -> Option<Self> {
        let (restored_ms, data_id) = str::from_utf8(value).ok()?.split_once('/')?;
        Some(Self { data_id: data_id.to_owned(), restored_ms: restored_ms.parse().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_restore_of_the_same_data_supersedes_a_group() {
        let of = |text: &str| Lineage::from_header(text.as_bytes()).unwrap();
        let supersedes = |text| of(text).supersedes(&of("5/a"));
        assert_eq!(["6/a", "5/a", "4/a", "6/b"].map(supersedes), [true, false, false, false]);
        assert_eq!(of("5/a/b").to_header(), "5/a/b");
        assert_eq!([&b""[..], b"5", b"x/a"].map(Lineage::from_header), [None, None, None]);
    }
}
