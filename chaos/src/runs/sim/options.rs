use std::path::PathBuf;

use crate::sim::FaultFilter;

/// Options for `navarch-chaos sim`.
#[derive(Clone, Debug, clap::Args)]
pub struct SimOptions {
    /// Number of seeds to run
    #[arg(long, default_value_t = 200)]
    pub seeds: u64,
    /// First seed of the batch
    #[arg(long, default_value_t = 0)]
    pub first: u64,
    /// Run only this seed, with verbose output
    #[arg(long, conflicts_with_all = ["seeds", "first"])]
    pub seed: Option<u64>,
    /// With --seed: inject only these of the seed's scheduled faults, numbered from 0, such as
    /// `0,2`; or `none`
    #[arg(long, value_name = "NUMBERS", requires = "seed")]
    pub only: Option<FaultFilter>,
    /// With --seed: write the full trace to this file, one event per line
    #[arg(long, value_name = "FILE", requires = "seed")]
    pub trace: Option<PathBuf>,
    /// Number of seeds to run twice, to verify that the simulation is deterministic
    #[arg(long, default_value_t = 3)]
    pub repeat: u64,
    /// Number of seeds to run in parallel [default: the number of CPUs]
    #[arg(long)]
    pub jobs: Option<usize>,
    /// Directory to write a run record to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
}
