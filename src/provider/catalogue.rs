//! Abstract instance types, such as `h100-8x`, and their names on each cloud.

pub use navarch_config::{InstanceTypeNames as AbstractType, ProviderType};
use navarch_proto::fleet::ProviderSpec;

/// Error returned for an unknown provider `type`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no provider type {0:?}; use fake, http, lambda, gcp, aws, static, docker, kubernetes or custom"
)]
pub struct UnknownKind(String);

/// Error returned when a cloud has no equivalent of an abstract instance type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{kind} has no equivalent of instance type {instance_type:?}; specify one of the cloud's \
     native instance types instead"
)]
pub struct NotOffered {
    kind: ProviderType,
    instance_type: String,
}

/// Returns the type of a provider, or an error that lists the known types.
pub(crate) fn type_of(spec: &ProviderSpec) -> Result<ProviderType, UnknownKind> {
    ProviderType::of(spec).ok_or_else(|| UnknownKind(spec.r#type.clone()))
}

/// Returns all cloud-independent instance types, such as `h100-8x`.
pub fn abstract_types() -> impl Iterator<Item = &'static AbstractType> {
    AbstractType::ALL.iter()
}

/// Returns a warning if a cloud's equivalent of a cloud-independent instance type has a different
/// GPU model.
#[doc(hidden)]
pub fn other_gpu(kind: ProviderType, instance_type: &str) -> Option<&'static str> {
    let is_l4 = kind == ProviderType::Gcp && instance_type == "a10-1x";
    is_l4.then_some(
        "Google Cloud offers no A10 GPU, so g2-standard-4 with an L4 GPU is used instead",
    )
}

/// Returns the name of `instance_type` on a provider of the given kind. A name that is not an
/// abstract type is returned unchanged. Only the clouds have names of their own.
///
/// # Errors
/// Returns [`NotOffered`] if the cloud has no equivalent of the abstract type.
pub fn provider_type(kind: ProviderType, instance_type: &str) -> Result<&str, NotOffered> {
    let name = kind.native_instance_type(instance_type);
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
            let clouds = [ProviderType::Lambda, ProviderType::Gcp, ProviderType::Aws];
            for (kind, cell) in clouds.into_iter().zip(cells.split(" / ")) {
                let expected = (cell != "none").then_some(cell);
                assert_eq!(provider_type(kind, name).ok(), expected, "{kind} {name}");
            }
            assert_eq!(provider_type(ProviderType::Http, name), Ok(name));
        }
    }

    #[test]
    fn native_instance_type_name_is_passed_through() {
        assert_eq!(provider_type(ProviderType::Aws, "g6e.48xlarge"), Ok("g6e.48xlarge"));
    }

    #[test]
    fn error_for_unsupported_generic_instance_type_suggests_a_cloud_specific_type() {
        let refused = provider_type(ProviderType::Lambda, "l4-1x").unwrap_err();
        assert_eq!(
            refused.to_string(),
            r#"lambda has no equivalent of instance type "l4-1x"; specify one of the cloud's native instance types instead"#
        );
    }
}
