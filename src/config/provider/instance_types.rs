//! Maps an abstract instance type, such as `h100-8x`, to a cloud's name for it.

use navarch_proto::InstanceTypeNames;

use super::provider_type::ProviderType;

impl ProviderType {
    /// Returns what a provider of this type calls `instance_type`, or `None` if it is an abstract
    /// type that the cloud has no equivalent of.
    #[doc(hidden)]
    pub fn native_instance_type(self, instance_type: &str) -> Option<&str> {
        let known = InstanceTypeNames::ALL.iter().find(|known| known.name == instance_type);
        match (known, self) {
            (Some(known), Self::Lambda) => known.lambda,
            (Some(known), Self::Gcp) => known.gcp,
            (Some(known), Self::Aws) => known.aws,
            _ => Some(instance_type),
        }
    }
}
