use std::str::FromStr;

use super::catalogue::{NotOffered, ProviderKind, UnknownKind, provider_type};

/// The value of a provider's `type` key. It extends [`ProviderKind`], which cannot gain variants
/// because released code matches on it exhaustively.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnyKind {
    /// A type that `ProviderKind` covers.
    Early(ProviderKind),
    /// Existing hosts, managed over SSH.
    Static,
    /// Docker containers on the leader's machine.
    Docker,
    /// Kubernetes Pods.
    Kubernetes,
}

impl AnyKind {
    const LATER: [(&str, Self); 3] =
        [("static", Self::Static), ("docker", Self::Docker), ("kubernetes", Self::Kubernetes)];

    /// Returns the provider's native name for `instance_type`. The static, Docker and Kubernetes
    /// providers use the configured name unchanged.
    pub(crate) fn instance_type(self, instance_type: &str) -> Result<&str, NotOffered> {
        match self {
            Self::Early(kind) => provider_type(kind, instance_type),
            Self::Static | Self::Docker | Self::Kubernetes => Ok(instance_type),
        }
    }

    /// Returns whether `zone` can belong to `region`. On Google Cloud and AWS, zone names start
    /// with the region name.
    pub(crate) fn is_zone_of(self, region: &str, zone: &str) -> bool {
        let has_prefixed_zones = matches!(self, Self::Early(ProviderKind::Gcp | ProviderKind::Aws));
        !has_prefixed_zones || zone.starts_with(region)
    }

    /// Returns whether launch requests must specify a zone.
    pub(crate) fn needs_zone(self) -> bool {
        self == Self::Early(ProviderKind::Gcp)
    }
}

impl FromStr for AnyKind {
    type Err = UnknownKind;

    fn from_str(text: &str) -> Result<Self, UnknownKind> {
        let later = Self::LATER.into_iter().find(|(name, _)| *name == text);
        later.map_or_else(|| text.parse().map(Self::Early), |(_, kind)| Ok(kind))
    }
}
