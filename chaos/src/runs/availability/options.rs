use std::path::PathBuf;

use clap::Args;

use super::measured_fault::{Loads, MeasuredFault};
use crate::{etcd::etcd_program, proc::named_program};

/// Options for `navarch-chaos availability`.
#[derive(Args, Clone, Debug)]
pub struct AvailabilityOptions {
    /// Faults to measure
    #[arg(long = "fault", value_enum, value_delimiter = ',', default_values_t = MeasuredFault::ALL)]
    pub faults: Vec<MeasuredFault>,
    /// Number of times to inject each fault at each load level
    #[arg(long, default_value_t = 100)]
    pub count: usize,
    /// Client load during the trials
    #[arg(long, value_enum, default_value_t)]
    pub load: Loads,
    /// Number of clients that write continuously when measuring under load
    #[arg(long, default_value_t = 16)]
    pub clients: usize,
    /// Also measure a three-member etcd 3.5 cluster, alternating with Navarch
    #[arg(long)]
    pub etcd: bool,
    /// Path of the etcd binary [default: search PATH and target/peers]
    #[arg(long, value_name = "FILE", value_parser = etcd_program)]
    pub etcd_program: Option<PathBuf>,
    /// The binary to switch to in a rolling upgrade
    #[arg(long, value_name = "FILE", value_parser = named_program)]
    pub second_navarch: Option<PathBuf>,
    /// Measure how long a wiped replica takes to rejoin, in groups with these numbers of nodes
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    pub rejoin: Vec<usize>,
    /// Number of times to wipe and rejoin a replica at each fleet size
    #[arg(long, default_value_t = 3)]
    pub rejoins: usize,
    /// Directory to write run records to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
    /// Fail if the measurements miss their targets
    #[arg(long)]
    pub judge: bool,
}

impl AvailabilityOptions {
    /// Returns the command line that repeats the measurement of one fault.
    pub(super) fn command(&self, kind: MeasuredFault) -> String {
        let Self { count, load, clients, .. } = self;
        let etcd = if self.etcd { " --etcd" } else { "" };
        let second =
            if kind == MeasuredFault::RollingUpgrade { " --second-navarch FILE" } else { "" };
        let (kind, load) = (kind.name(), load.name());
        format!(
            "navarch-chaos availability --fault {kind} --count {count} --load {load} --clients {clients}{etcd}{second}"
        )
    }
}
