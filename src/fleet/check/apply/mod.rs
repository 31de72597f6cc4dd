//! Applies proposals about sweeps.

mod check_runs;
pub(crate) mod sweeps;
mod wrong_runs;
