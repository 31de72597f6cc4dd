//! Maps [`ProviderType`] to the public [`ProviderKind`], which lacks some provider types.
//! `ProviderKind` cannot gain variants, because that would break exhaustive matches in external
//! code.

use navarch_config::ProviderType;
use navarch_proto::fleet::ProviderSpec;

use super::catalogue::{NotOffered, ProviderKind, UnknownKind, provider_type};

/// Returns the type of a provider, or an error that lists the known types.
pub(crate) fn type_of(spec: &ProviderSpec) -> Result<ProviderType, UnknownKind> {
    ProviderType::of(spec).ok_or_else(|| UnknownKind(spec.r#type.clone()))
}

/// Returns the provider's native name for `instance_type`. The static, Docker and Kubernetes
/// providers use the configured name unchanged.
pub(crate) fn native_name(kind: ProviderType, instance_type: &str) -> Result<&str, NotOffered> {
    let released = ProviderKind::ALL.into_iter().find(|released| released.to_type() == kind);
    released.map_or(Ok(instance_type), |released| provider_type(released, instance_type))
}
