//! Mutation fuzzing that runs in ordinary tests on the stable toolchain. Used only by tests.
//!
//! | file | contents |
//! |---|---|
//! | `target` | [`Target`]: the parser under test, its seed inputs, and how failures are reported |
//! | `mutator` | selection of the next mutation |
//! | `bytes` | byte and text mutations |
//! | `values` | mutations of the numbers and strings in a document, which keep its syntax |
//! | `wire` | schema-less mutations of protobuf messages |
//! | `finding` | shrinking and saving of inputs that cause a panic |
//! | `random` | a seeded random number generator |
//!
//! The number of inputs and the random seed are fixed, so tests are deterministic.
//! `NAVARCH_FUZZ_CASES` overrides the number of inputs per target, and `NAVARCH_FUZZ_SEED`
//! overrides the seed. An input that causes a panic is written to `chaos/fuzz/corpus/TARGET`. Later
//! runs replay that corpus first.

mod bytes;
mod finding;
mod mutator;
mod random;
mod target;
mod values;
mod wire;

pub use target::Target;
