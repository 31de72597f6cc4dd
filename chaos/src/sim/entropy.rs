use std::process::Command;

use crate::{error::ChaosError, preload::Preload};

/// The C source of the library that makes a process deterministic.
const SOURCE: &str = include_str!("entropy.c");
/// Environment variable that passes the seed to the library.
const VARIABLE: &str = "NAVARCH_SIM_ENTROPY";

/// Makes a process deterministic: randomness comes from a seed, the wall clock is frozen, and other
/// clocks advance only when read.
///
/// The simulation has its own clocks, but hash maps, identifiers and jitter draw randomness
/// throughout the process, mostly in dependencies. A small preloaded library, compiled at run time,
/// therefore replaces the system's entropy sources.
pub struct Entropy(Preload);

impl Entropy {
    /// Compiles the library with the system's C compiler, which Rust already needs for linking.
    ///
    /// # Errors
    ///
    /// Fails if there is no C compiler.
    pub async fn compile() -> Result<Self, ChaosError> {
        let compiled = Preload::compile("entropy", SOURCE).await?;
        let missing = |problem| ChaosError::Tool { program: "simulation".to_owned(), problem };
        compiled.map(Self).map_err(missing)
    }

    /// Configures `command` so that its process derives all randomness from `seed`.
    pub fn seed(&self, command: &mut Command, seed: u64) {
        command.env("LD_PRELOAD", self.0.library()).env(VARIABLE, seed.to_string());
    }
}
