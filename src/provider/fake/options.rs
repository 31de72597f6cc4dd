use std::{collections::BTreeMap, time::Duration};

use crate::{InstanceType, catalogue};

/// The configuration of a simulated cloud.
#[derive(Clone, Debug)]
pub struct CloudOptions {
    /// Time from a machine's launch until it is `running`.
    pub boot_delay: Duration,
    /// Time from a termination request until the machine is `terminated`.
    pub shutdown_delay: Duration,
    /// Maximum number of live machines per instance type, `zone:NAME` or `reservation:ID`. What is
    /// not listed is unlimited.
    pub capacity: BTreeMap<String, u32>,
    /// Maximum total number of live machines. Further launches fail with `quota_exceeded`.
    pub quota: usize,
    /// The instance types on offer, with prices.
    pub types: Vec<InstanceType>,
    /// Whether only the types in `types` can be launched. If not, any other name yields a machine
    /// with `default_gpu_count` GPUs.
    pub known_types_only: bool,
    /// GPU count of an instance type that is not in `types`.
    pub default_gpu_count: u32,
}

/// The format of a simulated cloud's machine IDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MachineIds {
    /// Machine IDs are `m-` followed by 16 hex digits.
    #[default]
    Native,
    /// `i-` followed by 17 hex digits, as on EC2.
    Ec2,
    /// The launch request's idempotency key, which is also the machine's name.
    Names,
}

impl MachineIds {
    /// Returns the machine ID for the idempotency key `key`.
    pub(super) fn of(self, key: &str, digest: &str) -> String {
        match self {
            Self::Native => format!("m-{digest}"),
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

/// Returns the cloud-independent instance types, at a made-up price of 2 US dollars per GPU-hour.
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
