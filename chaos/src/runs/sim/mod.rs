//! `navarch-chaos sim`: runs many simulation seeds, each in a separate process for determinism.
//!
//! | file | purpose |
//! |---|---|
//! | `options` | [`SimOptions`] |
//! | `child` | runs one seed in a child process |
//! | `batch` | [`sim`](fn@sim): runs all seeds, repeats some, and shrinks failures |
//! | `seeds` | seed selection and simulation rate |
//! | `tally` | aggregates the results |
//! | `hunt` | [`hunt`](fn@hunt): runs seeds with a planted bug until it is detected |
//! | `shrink` | finds a minimal set of faults with which a seed still fails |

mod batch;
mod child;
mod hunt;
mod options;
mod seeds;
mod shrink;
mod tally;

pub use batch::sim;
pub use child::{replay, run_in_process};
pub(super) use hunt::hunt;
pub use options::SimOptions;
pub use tally::SimReport;
