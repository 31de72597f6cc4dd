use super::child::run_in_child;
use crate::{
    error::ChaosError,
    host::Host,
    sim::{Entropy, FaultFilter, SeedOptions, SeedOutcome},
};

/// Minimizes a failing seed's faults by removing them one at a time. A fault stays removed if the
/// seed still fails without it.
///
/// # Errors
///
/// Fails if a simulation cannot be run.
pub(super) async fn shrink(
    host: &Host,
    entropy: &Entropy,
    failed: &SeedOutcome,
) -> Result<FaultFilter, ChaosError> {
    let mut kept = FaultFilter::first(failed.faults.len());
    for number in (0..failed.faults.len()).rev() {
        let fewer = kept.without(number);
        let options =
            SeedOptions { seed: failed.seed, only: Some(fewer.clone()), ..SeedOptions::default() };
        if fails(run_in_child(host, entropy, &options).await) {
            kept = fewer;
        }
    }
    Ok(kept)
}

/// Returns whether a simulation failed. A simulation that ended without a result counts as failed.
fn fails(result: Result<SeedOutcome, ChaosError>) -> bool {
    result.map_or(true, |outcome| !outcome.violations.is_empty())
}
