use serde::{Deserialize, Serialize};

/// An instance type that a provider offers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InstanceType {
    /// The provider's name for the instance type.
    pub name: String,
    /// Number of GPUs per machine.
    #[serde(default)]
    pub gpu_count: u32,
    /// The provider's name for the GPU model.
    #[serde(default)]
    pub gpu_type: String,
    /// Main memory in gigabytes.
    #[serde(default)]
    pub memory_gb: u32,
    /// Number of virtual CPUs.
    #[serde(default)]
    pub vcpus: u32,
    /// Price in US dollars per hour, or 0 if unknown.
    #[serde(default)]
    pub price_per_hour: f64,
    /// Regions that offer the type. Empty if the provider does not report them.
    #[serde(default)]
    pub regions: Vec<String>,
    /// Whether the provider currently has capacity for the type.
    #[serde(default = "yes")]
    pub available: bool,
}

fn yes() -> bool {
    true
}
