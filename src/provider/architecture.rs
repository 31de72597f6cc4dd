//! The CPU architectures of instance types and of agent builds.

use navarch_config::ProviderType;

/// A CPU architecture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
pub(crate) enum Architecture {
    #[strum(to_string = "amd64", serialize = "x86_64")]
    X86,
    #[strum(to_string = "arm64", serialize = "aarch64")]
    Arm,
}

impl Architecture {
    /// Returns the architecture of this binary, which replicas serve to new machines.
    pub(crate) fn of_replica() -> Option<Self> {
        std::env::consts::ARCH.parse().ok()
    }

    /// Returns the architecture of a package whose file is named `NAME_VERSION_ARCHITECTURE.deb`.
    /// Source: dpkg-name(1).
    pub(crate) fn of_package(url: &str) -> Option<Self> {
        let path = url.split(['?', '#']).next()?;
        path.strip_suffix(".deb")?.rsplit(['_', '-']).next()?.parse().ok()
    }

    /// Returns the architecture of a provider's instance type, if its name shows it. Sources for
    /// EC2: `InstanceType` in botocore's model, and moto's copy of `DescribeInstanceTypes`.
    pub(crate) fn of_type(kind: ProviderType, name: &str) -> Option<Self> {
        let words = || name.split(['.', '-', '_']);
        let has = |list: &str| words().any(|word| list.split(' ').any(|one| one == word));
        let (is_arm, is_x86) = match kind {
            ProviderType::Aws => (
                words().next().is_some_and(is_graviton),
                has(
                    "p3 p3dn p4d p4de p5 p5e p5en b200 b300 rubin g4dn g5 g6 g6e g6f g7 g7e gr6 gr6f",
                ),
            ),
            ProviderType::Gcp => (has("a4x c4a n4a t2a"), has("a2 a3 a4 g2 g4 n1")),
            ProviderType::Lambda => (false, has("a10 a100 a6000 b200 h100 v100")),
            _ => (false, false),
        };
        // These NVIDIA modules include a Grace or Vera CPU.
        if is_arm || has("gh200 gb200 gb300 verarubin") {
            Some(Self::Arm)
        } else {
            is_x86.then_some(Self::X86)
        }
    }
}

/// Returns whether an EC2 instance family has Graviton CPUs, which a `g` after the generation
/// marks, as in `g5g` and `c7gn`.
fn is_graviton(family: &str) -> bool {
    let options = family.rsplit_once(|one: char| one.is_ascii_digit());
    family == "a1" || options.is_some_and(|(_, options)| options.starts_with('g'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn architecture_is_known_only_if_the_name_of_the_instance_type_shows_it() {
        let (arm, x86) = (Some(Architecture::Arm), Some(Architecture::X86));
        for (kind, names, expected) in [
            (ProviderType::Aws, "p6e-gb200.36xlarge g5g.xlarge c7gn.large im4gn.large", arm),
            (ProviderType::Aws, "p5.48xlarge p6-b200.48xlarge g5.xlarge g4dn.metal", x86),
            (ProviderType::Aws, "p7-verarubin.88xlarge a1.large", arm),
            (ProviderType::Aws, "p7-rubin.48xlarge g7e.2xlarge gr6f.4xlarge", x86),
            (ProviderType::Aws, "p9.large g9.large small", None),
            (ProviderType::Gcp, "a4x-highgpu-4g t2a-standard-1", arm),
            (ProviderType::Gcp, "a4-highgpu-8g g2-standard-4", x86),
            (ProviderType::Gcp, "a9-highgpu-8g", None),
            (ProviderType::Lambda, "gpu_1x_gh200", arm),
            (ProviderType::Lambda, "gpu_8x_b200_sxm6", x86),
            (ProviderType::Http, "gb200-4x", arm),
            (ProviderType::Http, "h100-8x g5g.xlarge", None),
        ] {
            for name in names.split(' ') {
                assert_eq!(Architecture::of_type(kind, name), expected, "{name}");
            }
        }
    }
}
