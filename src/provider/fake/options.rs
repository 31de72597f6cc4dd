use std::{collections::BTreeMap, time::Duration};

use crate::{InstanceType, catalogue};

/// How a simulated cloud behaves.
#[derive(Clone, Debug)]
pub struct CloudOptions {
    /// From the purchase to `running`.
    pub boot_delay: Duration,
    /// From the termination to `terminated`.
    pub shutdown_delay: Duration,
    /// How many machines of a type can be live at once; types that are not named: without limit.
    pub capacity: BTreeMap<String, u32>,
    /// How many machines can be live at once in all; one more is `quota_exceeded`.
    pub quota: usize,
    /// What can be rented, with prices.
    pub types: Vec<InstanceType>,
    /// Whether only `types` can be rented. If not, any other name is a machine with `default_gpu_count` GPUs.
    pub known_types_only: bool,
    /// GPUs of a type that is not in `types`.
    pub default_gpu_count: u32,
}

/// What a simulated cloud calls its machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MachineIds {
    /// `m-` and 16 digits.
    #[default]
    Own,
    /// `i-` and 17 digits, as EC2 does.
    Ec2,
    /// By the names that they are ordered under.
    Names,
}

impl MachineIds {
    /// The id of the machine that is ordered under `key`.
    pub(super) fn of(self, key: &str, digest: &str) -> String {
        match self {
            Self::Own => format!("m-{digest}"),
            Self::Ec2 => format!("i-0{digest}"),
            Self::Names => key.to_owned(),
        }
    }
}

impl Default for CloudOptions {
    fn default() -> Self {
        Self {
            boot_delay: Duration::from_secs(2),
            shutdown_delay: Duration::from_secs(1),
            capacity: BTreeMap::new(),
            quota: 200_000,
            types: abstract_types(),
            known_types_only: false,
            default_gpu_count: 8,
        }
    }
}

/// The abstract types of the catalogue at made-up prices: 2 dollars an hour and GPU.
fn abstract_types() -> Vec<InstanceType> {
    catalogue::abstract_types()
        .map(|known| InstanceType {
            name: known.name.to_owned(),
            gpu_count: known.gpu_count,
            gpu_type: known.gpu_type.to_owned(),
            memory_gb: 128 * known.gpu_count,
            vcpus: 16 * known.gpu_count,
            price_per_hour: 2.0 * f64::from(known.gpu_count),
            regions: Vec::new(),
            available: true,
        })
        .collect()
}
