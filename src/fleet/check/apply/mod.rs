//! Applies proposals about sweeps.

mod check_runs;
pub(crate) mod sweeps;
pub(crate) mod untested;
mod wrong_runs;
