use navarch_host::SharedRng;

/// A seeded random number generator for fuzz inputs.
#[derive(Debug)]
pub(crate) struct Random(SharedRng);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SharedRng::seeded(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        u64::from_le_bytes(self.0.bytes())
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound)
    }

    /// Returns true with probability `1 / times`.
    pub(crate) fn once_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let [byte] = self.0.bytes();
        byte
    }

    /// Returns a random element of `choices`, or `None` if the slice is empty.
    pub(crate) fn of<'a, T>(&mut self, choices: &'a [T]) -> Option<&'a T> {
        choices.get(self.below(choices.len()))
    }
}
