//! The abstract instance types, such as `h100-8x`, and what the clouds call them.

/// A provider-independent instance type, and its name at each cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceTypeNames {
    /// The type's name in a pool's configuration.
    pub name: &'static str,
    /// Number of GPUs per machine.
    pub gpu_count: u32,
    /// The GPU model.
    pub gpu_type: &'static str,
    /// The type's name at Lambda.
    pub lambda: Option<&'static str>,
    /// The type's name at Google Cloud.
    pub gcp: Option<&'static str>,
    /// The type's name at AWS.
    pub aws: Option<&'static str>,
}

const fn entry(
    name: &'static str,
    gpu_count: u32,
    gpu_type: &'static str,
    lambda: Option<&'static str>,
    gcp: Option<&'static str>,
    aws: Option<&'static str>,
) -> InstanceTypeNames {
    InstanceTypeNames { name, gpu_count, gpu_type, lambda, gcp, aws }
}

impl InstanceTypeNames {
    /// All abstract types. Source: each cloud's list of instance types.
    #[rustfmt::skip]
    pub const ALL: [Self; 11] = [
        entry("h100-8x", 8, "h100", Some("gpu_8x_h100_sxm5"), Some("a3-highgpu-8g"), Some("p5.48xlarge")),
        entry("h100-1x", 1, "h100", Some("gpu_1x_h100_pcie"), Some("a3-highgpu-1g"), Some("p5.4xlarge")),
        entry("a100-8x", 8, "a100", Some("gpu_8x_a100"), Some("a2-highgpu-8g"), Some("p4d.24xlarge")),
        entry("a100-4x", 4, "a100", Some("gpu_4x_a100"), Some("a2-highgpu-4g"), None),
        entry("a100-1x", 1, "a100", Some("gpu_1x_a100"), Some("a2-highgpu-1g"), None),
        entry("a10-1x", 1, "a10", Some("gpu_1x_a10"), Some("g2-standard-4"), Some("g5.xlarge")),
        entry("l4-1x", 1, "l4", None, Some("g2-standard-4"), Some("g6.xlarge")),
        entry("h200-8x", 8, "h200", None, Some("a3-ultragpu-8g"), Some("p5en.48xlarge")),
        entry("b200-8x", 8, "b200", Some("gpu_8x_b200_sxm6"), Some("a4-highgpu-8g"), Some("p6-b200.48xlarge")),
        entry("gb200-4x", 4, "gb200", None, Some("a4x-highgpu-4g"), Some("p6e-gb200.36xlarge")),
        entry("gh200-1x", 1, "gh200", Some("gpu_1x_gh200"), None, None),
    ];

    /// Returns whether a cloud's name `native` is the instance type that a pool calls `configured`.
    pub fn is_same(configured: &str, native: &str) -> bool {
        let names = Self::ALL.into_iter().find(|one| one.name == configured);
        configured == native
            || names.is_some_and(|one| [one.lambda, one.gcp, one.aws].contains(&Some(native)))
    }
}
