use std::{fmt, sync::Arc};

use rand::{Rng, RngExt as _, SeedableRng as _, rngs::StdRng};

use crate::Mutex;

/// A random number generator that simulations can seed for reproducibility. It is cheap to clone.
#[derive(Clone)]
pub struct SharedRng(Source);

#[derive(Clone)]
enum Source {
    System,
    Seeded(Arc<Mutex<StdRng>>),
}

impl SharedRng {
    /// The operating system's randomness.
    pub fn system() -> Self {
        Self(Source::System)
    }

    /// Returns a generator whose sequence is determined by `seed`.
    pub fn seeded(seed: u64) -> Self {
        Self(Source::Seeded(Arc::new(Mutex::new(StdRng::seed_from_u64(seed)))))
    }

    /// Returns `N` random bytes.
    pub fn bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.draw(|source| source.fill_bytes(&mut bytes));
        bytes
    }

    /// Returns a random number in `0.0..1.0`.
    pub fn share(&self) -> f64 {
        self.draw(|source| source.random::<f64>())
    }

    /// Returns a random number in `0..end`, or 0 if `end` is 0.
    pub fn below(&self, end: usize) -> usize {
        if end == 0 {
            return 0;
        }
        self.draw(|source| source.random_range(0..end))
    }

    fn draw<T>(&self, draw: impl FnOnce(&mut dyn Rng) -> T) -> T {
        match &self.0 {
            Source::System => draw(&mut rand::rng()),
            Source::Seeded(source) => draw(&mut *source.lock()),
        }
    }
}

impl fmt::Debug for SharedRng {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.0 {
            Source::System => "system",
            Source::Seeded(_) => "seeded",
        };
        write!(formatter, "SharedRng({kind})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_generators_with_equal_seeds_produce_equal_sequences() {
        let draws = |seed| {
            let generator = SharedRng::seeded(seed);
            (generator.bytes::<10>(), generator.below(1_000_000), generator.share())
        };
        assert_eq!(draws(7), draws(7));
        assert_ne!(draws(7), draws(8));
        assert_ne!(SharedRng::system().bytes::<16>(), SharedRng::system().bytes::<16>());
        assert_eq!(SharedRng::seeded(1).below(0), 0);
    }
}
