use navarch_host::SharedRng;

/// Which unsynced writes survive a simulated power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsyncedWrites {
    /// No unsynced write survives.
    None,
    /// Every unsynced write survives.
    All,
    /// A random subset of writes survives, whole or torn, as if a disk cache had been partly
    /// flushed.
    Some {
        /// Writes are torn at multiples of this many bytes.
        sector: u64,
    },
}

impl UnsyncedWrites {
    /// Chooses at random whether no, all or (most often) some unsynced writes survive.
    pub fn draw(rng: &SharedRng) -> Self {
        match rng.below(8) {
            0 | 1 => Self::None,
            2 => Self::All,
            3..=5 => Self::Some { sector: 512 },
            _ => Self::Some { sector: 4_096 },
        }
    }

    /// Returns the byte ranges that survive a power loss, out of an unsynced write of `length`
    /// bytes at `offset`.
    pub(super) fn parts(self, rng: &SharedRng, offset: u64, length: u64) -> Vec<(u64, u64)> {
        let end = offset + length;
        let sector = match self {
            Self::None => return Vec::new(),
            Self::All => return vec![(offset, end)],
            Self::Some { sector } => sector,
        };
        match rng.below(3) {
            0 => return Vec::new(),
            1 => return vec![(offset, end)],
            _ => {}
        }
        let mut parts = Vec::new();
        let mut at = offset;
        while at < end {
            let next = ((at / sector + 1) * sector).min(end);
            if rng.below(2) == 0 {
                parts.push((at, next));
            }
            at = next;
        }
        parts
    }

    /// Returns how many of a directory's `count` unsynced changes, such as file creations and
    /// renames, survive a power loss. The oldest changes survive, because file systems persist such
    /// changes in order.
    pub(super) fn names(self, rng: &SharedRng, count: usize) -> usize {
        match self {
            Self::None => 0,
            Self::All => count,
            Self::Some { .. } => rng.below(count + 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn torn_writes_split_at_sector_boundaries() {
        let rng = SharedRng::seeded(5);
        let some = UnsyncedWrites::Some { sector: 512 };
        let mut torn = 0;
        for _ in 0..200 {
            for (from, to) in some.parts(&rng, 700, 2_000) {
                torn += usize::from((from, to) != (700, 2_700));
                assert!(from == 700 || from % 512 == 0, "{from}");
                assert!(to == 2_700 || to % 512 == 0, "{to}");
            }
        }
        assert!(torn > 50, "{torn}");
        assert_eq!(UnsyncedWrites::None.parts(&rng, 0, 9), []);
        assert_eq!(UnsyncedWrites::All.parts(&rng, 0, 9), [(0, 9)]);
    }
}
