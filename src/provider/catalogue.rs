//! Abstract instance types, such as `h100-8x`, and their names on each cloud.

use std::{fmt, str::FromStr};

use navarch_config::{InstanceTypeNames, ProviderType};

/// A provider type in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProviderKind {
    /// Simulated machines.
    Fake,
    /// Any service that implements the HTTP provider protocol.
    Http,
    /// Lambda Labs.
    Lambda,
    /// Google Cloud.
    Gcp,
    /// Amazon Web Services.
    Aws,
    /// A provider supplied by an application that embeds the control plane.
    Custom,
}

impl ProviderKind {
    /// All provider kinds, in the order in which messages list them.
    pub const ALL: [Self; 6] =
        [Self::Fake, Self::Http, Self::Lambda, Self::Gcp, Self::Aws, Self::Custom];

    /// Returns the kind's name, as used in a provider's `type` key.
    pub fn name(self) -> &'static str {
        self.to_type().name()
    }

    pub(crate) fn to_type(self) -> ProviderType {
        match self {
            Self::Fake => ProviderType::Fake,
            Self::Http => ProviderType::Http,
            Self::Lambda => ProviderType::Lambda,
            Self::Gcp => ProviderType::Gcp,
            Self::Aws => ProviderType::Aws,
            Self::Custom => ProviderType::Custom,
        }
    }
}

impl fmt::Display for ProviderKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for ProviderKind {
    type Err = UnknownKind;

    fn from_str(text: &str) -> Result<Self, UnknownKind> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| UnknownKind(text.to_owned()))
    }
}

/// Error returned for an unknown provider `type`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no provider type {0:?}; use fake, http, lambda, gcp, aws, static, docker, kubernetes or custom"
)]
pub struct UnknownKind(pub(crate) String);

/// Error returned when a cloud has no equivalent of an abstract instance type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{kind} has no equivalent of instance type {instance_type:?}; specify one of the cloud's \
     native instance types instead"
)]
pub struct NotOffered {
    kind: ProviderKind,
    instance_type: String,
}

/// A cloud-independent instance type, with its name on each cloud.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AbstractType {
    /// The type's name in a pool's configuration.
    pub name: &'static str,
    /// Number of GPUs per machine.
    pub gpu_count: u32,
    /// The GPU model.
    pub gpu_type: &'static str,
}

const fn entry(index: usize) -> AbstractType {
    let InstanceTypeNames { name, gpu_count, gpu_type, .. } = InstanceTypeNames::ALL[index];
    AbstractType { name, gpu_count, gpu_type }
}

/// Returns `N` cloud-independent instance types from the catalog, starting at index `first`.
const fn entries<const N: usize>(first: usize) -> [AbstractType; N] {
    let (mut types, mut at) = ([entry(first); N], 1);
    while at < N {
        types[at] = entry(first + at);
        at += 1;
    }
    types
}

/// The cloud-independent instance types of Navarch's first release. Use [`abstract_types`] for the
/// complete list.
pub const ABSTRACT_TYPES: [AbstractType; 7] = entries(0);

const NEWER_TYPES: [AbstractType; InstanceTypeNames::ALL.len() - ABSTRACT_TYPES.len()] =
    entries(ABSTRACT_TYPES.len());

/// Returns all cloud-independent instance types, such as `h100-8x`.
pub fn abstract_types() -> impl Iterator<Item = &'static AbstractType> {
    ABSTRACT_TYPES.iter().chain(&NEWER_TYPES)
}

/// Returns a warning if a cloud's equivalent of a cloud-independent instance type has a different
/// GPU model.
#[doc(hidden)]
pub fn other_gpu(kind: ProviderKind, instance_type: &str) -> Option<&'static str> {
    let is_l4 = kind == ProviderKind::Gcp && instance_type == "a10-1x";
    is_l4.then_some(
        "Google Cloud offers no A10 GPU, so g2-standard-4 with an L4 GPU is used instead",
    )
}

/// Returns the name of `instance_type` on a provider of the given kind. A name that is not an
/// abstract type is returned unchanged. The `http`, `fake` and `custom` providers accept abstract
/// names directly.
///
/// # Errors
/// Returns [`NotOffered`] if the cloud has no equivalent of the abstract type.
pub fn provider_type(kind: ProviderKind, instance_type: &str) -> Result<&str, NotOffered> {
    let name = kind.to_type().native_instance_type(instance_type);
    name.ok_or_else(|| NotOffered { kind, instance_type: instance_type.to_owned() })
}

/// Looks up an abstract instance type by name.
pub fn abstract_type(name: &str) -> Option<&'static AbstractType> {
    abstract_types().find(|known| known.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abstract_instance_types_map_to_the_documented_cloud_instance_types() {
        let contract = "
            h100-8x gpu_8x_h100_sxm5 / a3-highgpu-8g / p5.48xlarge;
            h100-1x gpu_1x_h100_pcie / a3-highgpu-1g / p5.4xlarge;
            a100-8x gpu_8x_a100 / a2-highgpu-8g / p4d.24xlarge;
            a100-4x gpu_4x_a100 / a2-highgpu-4g / none;
            a100-1x gpu_1x_a100 / a2-highgpu-1g / none;
            a10-1x gpu_1x_a10 / g2-standard-4 / g5.xlarge;
            l4-1x none / g2-standard-4 / g6.xlarge";
        for line in contract.split(';') {
            let (name, cells) = line.trim().split_once(' ').unwrap();
            let clouds = [ProviderKind::Lambda, ProviderKind::Gcp, ProviderKind::Aws];
            for (kind, cell) in clouds.into_iter().zip(cells.split(" / ")) {
                let expected = (cell != "none").then_some(cell);
                assert_eq!(provider_type(kind, name).ok(), expected, "{kind} {name}");
            }
            assert_eq!(provider_type(ProviderKind::Http, name), Ok(name));
        }
        assert_eq!(contract.split(';').count(), ABSTRACT_TYPES.len());
    }

    #[test]
    fn native_instance_type_name_is_passed_through() {
        assert_eq!(provider_type(ProviderKind::Aws, "g6e.48xlarge"), Ok("g6e.48xlarge"));
    }

    #[test]
    fn error_for_unsupported_generic_instance_type_suggests_a_cloud_specific_type() {
        let refused = provider_type(ProviderKind::Lambda, "l4-1x").unwrap_err();
        assert_eq!(
            refused.to_string(),
            r#"lambda has no equivalent of instance type "l4-1x"; specify one of the cloud's native instance types instead"#
        );
    }
}
