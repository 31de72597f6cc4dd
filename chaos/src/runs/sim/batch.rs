use futures::{StreamExt as _, stream};

use super::{
    SimOptions, SimReport,
    child::{processors, run_in_child},
    seeds::{known, requested},
    shrink::shrink,
    tally::Tally,
};
use crate::{
    error::ChaosError,
    host::Host,
    record::FailedSeed,
    runs::progress,
    sim::{Entropy, SeedOptions, SeedOutcome},
};

/// Maximum number of failed seeds whose faults are reduced to a minimal failing set.
const MAX_SEEDS_TO_SHRINK: usize = 5;
/// Number of seeds between progress messages.
const PROGRESS_EVERY: usize = 20;

/// Runs a batch of seeds, repeating some to verify determinism.
///
/// # Errors
///
/// Fails if the simulations cannot be started. A seed that hangs counts as a failed seed, not an
/// error.
pub async fn sim(host: &Host, options: SimOptions) -> Result<SimReport, ChaosError> {
    let entropy = Entropy::compile().await?;
    let (begun, started_unix_ms) = (host.clock.now(), host.clock.wall_ms());
    let seeds: Vec<u64> = known(&options).into_iter().chain(requested(&options)).collect();
    let jobs = options.jobs.unwrap_or_else(processors);
    let mut tally = Tally::default();
    let runs = seeds.iter().map(|&seed| {
        let entropy = &entropy;
        async move { (seed, run_in_child(host, entropy, &chosen(seed)).await) }
    });
    let mut runs = stream::iter(runs).buffer_unordered(jobs.max(1));
    let mut done = 0;
    while let Some((seed, outcome)) = runs.next().await {
        done += 1;
        tally.add(seed, outcome);
        if done % PROGRESS_EVERY == 0 || done == seeds.len() {
            progress::print_progress(
                done,
                seeds.len(),
                &format!("{} failed", tally.failed().count()),
            );
        }
    }
    drop(runs);
    let took = host.clock.now().since(begun);
    repeat(host, &entropy, options.repeat, &mut tally).await?;
    let failed = explain(host, &entropy, &tally).await?;
    let report = SimReport::new(&options, tally, failed, started_unix_ms, took, jobs);
    if let Some(directory) = &options.record {
        report.record.save(directory)?;
    }
    Ok(report)
}

fn chosen(seed: u64) -> SeedOptions {
    SeedOptions { seed, ..SeedOptions::default() }
}

/// Verifies determinism by simulating the first `count` seeds again and comparing their event
/// traces with those of the first runs.
async fn repeat(
    host: &Host,
    entropy: &Entropy,
    count: u64,
    tally: &mut Tally,
) -> Result<(), ChaosError> {
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let first: Vec<SeedOutcome> = tally.outcomes().take(count).cloned().collect();
    for outcome in first {
        let again = run_in_child(host, entropy, &chosen(outcome.seed)).await?;
        tally.compare(&outcome, &again);
    }
    Ok(())
}

/// Returns each failed seed with its replay command.
async fn explain(
    host: &Host,
    entropy: &Entropy,
    tally: &Tally,
) -> Result<Vec<FailedSeed>, ChaosError> {
    let mut failed = Vec::new();
    for (seed, why, outcome) in tally.failed() {
        let mut replay = format!("navarch-chaos sim --seed {seed}");
        if let Some(outcome) = outcome
            && failed.len() < MAX_SEEDS_TO_SHRINK
        {
            let kept = shrink(host, entropy, outcome).await?;
            replay = format!("{replay} --only {kept}");
        }
        failed.push(FailedSeed { seed, why: why.to_vec(), replay });
    }
    Ok(failed)
}
