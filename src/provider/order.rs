use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::ProviderError;

/// The parameters of a machine launch, which are serialized as the request body.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderSpec {
    /// The machine's name. Navarch uses the `InstanceId`, so that the machine can also be found by
    /// name.
    #[serde(default)]
    pub name: String,
    /// The provider's name for the instance type.
    pub instance_type: String,
    /// The region to launch in. If empty, the provider chooses.
    #[serde(default)]
    pub region: String,
    /// The zone to launch in. If empty, the provider chooses one in the region.
    #[serde(default)]
    pub zone: String,
    /// Names of SSH keys that are registered with the provider.
    #[serde(default)]
    pub ssh_keys: Vec<String>,
    /// The machine's tags, including those in [`super::labels`].
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The script or cloud-config that the machine runs on first boot.
    #[serde(default)]
    pub user_data: String,
}

impl OrderSpec {
    /// Serializes the launch request. The body is written to the Raft log before the provider is
    /// called, and every retry sends the logged bytes, even after an upgrade.
    pub fn request_body(&self) -> Bytes {
        // Serializing strings, lists and string-keyed maps cannot fail. Every provider would reject
        // the empty fallback body as invalid.
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Returns the first SSH key name, for clouds that accept only one. Literal keys in Google
    /// Cloud's `USER:KEY` format are skipped.
    pub(crate) fn key_name(&self) -> Option<&String> {
        self.ssh_keys.iter().find(|key| !key.contains(':'))
    }

    /// Parses a body produced by [`OrderSpec::request_body`].
    ///
    /// # Errors
    /// Returns [`ProviderError::Invalid`] if the body is malformed.
    pub fn from_request_body(body: &[u8]) -> Result<Self, ProviderError> {
        serde_json::from_slice(body).map_err(|error| {
            ProviderError::Invalid(format!(
                "the request body is not a valid launch request: {error}"
            ))
        })
    }
}

/// An [`OrderSpec`] extended with fields from later releases. Empty extra fields are omitted from
/// the request body.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderTerms {
    /// The launch parameters that every Navarch release supports.
    #[serde(flatten)]
    pub spec: OrderSpec,
    /// The purchasing option: `spot`, `reserved`, `capacity-block` or `flex`. Empty means
    /// on-demand.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub market: String,
    /// The provider's ID for the capacity reservation to launch into.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reservation: String,
    /// The pool's machine image. If empty, the provider's image is used.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub image: String,
    /// The size of the pool's boot disks, if it overrides the provider's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_gb: Option<u32>,
    /// The type of the pool's boot disks. If empty, the provider's disk type is used.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub disk_type: String,
    /// The template, network and placement options, by their configuration keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
}

impl OrderTerms {
    /// Serializes the launch request, like [`OrderSpec::request_body`].
    pub fn request_body(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Returns a launch option, or an empty string if it is not set.
    pub(crate) fn option(&self, key: &str) -> &str {
        self.options.get(key).map_or("", String::as_str)
    }

    /// Returns the purchasing option under which the machine is billed. Empty means on-demand.
    pub(crate) fn billed_market(&self) -> &str {
        navarch_config::market_of(&self.market, &self.reservation)
    }

    /// Returns the pool's image, or else the provider's.
    pub(crate) fn image_or<'a>(&'a self, of_provider: &'a str) -> &'a str {
        if self.image.is_empty() { of_provider } else { &self.image }
    }

    /// Returns the pool's disk size, falling back to the provider's. The result is empty if neither
    /// sets a size.
    pub(crate) fn disk_gb_or(&self, of_provider: &str) -> String {
        self.disk_gb.map_or_else(|| of_provider.to_owned(), |size| size.to_string())
    }

    /// Parses the body of a launch request.
    pub(crate) fn of(order: &Order) -> Result<Self, ProviderError> {
        serde_json::from_slice(&order.request_body).map_err(|error| {
            ProviderError::Invalid(format!(
                "the request body is not a valid launch request: {error}"
            ))
        })
    }
}

/// A launch request, as stored in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The `InstanceId`, which serves as the idempotency key.
    pub instance_id: String,
    /// The exact request body, from [`OrderSpec::request_body`].
    pub request_body: Bytes,
}

impl Order {
    /// Creates a launch request for `spec`, with `instance_id` as its idempotency key.
    pub fn new(instance_id: impl Into<String>, spec: &OrderSpec) -> Self {
        Self { instance_id: instance_id.into(), request_body: spec.request_body() }
    }

    /// Parses the request body.
    ///
    /// # Errors
    /// Returns [`ProviderError::Invalid`] if the body is malformed.
    pub fn spec(&self) -> Result<OrderSpec, ProviderError> {
        OrderSpec::from_request_body(&self.request_body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A provider rejects a retry whose body differs under the same idempotency key, so the
    /// serialization must stay stable across upgrades.
    #[test]
    fn launch_request_body_is_stable_byte_for_byte() {
        let spec = OrderSpec {
            name: "i-1".into(),
            instance_type: "h100-8x".into(),
            region: "eu".into(),
            zone: "eu-a".into(),
            ssh_keys: vec!["ops".into()],
            labels: BTreeMap::from([("b".into(), "2".into()), ("a".into(), "1".into())]),
            user_data: "#!/bin/sh\n".into(),
        };
        let body = spec.request_body();
        assert_eq!(
            std::str::from_utf8(&body).unwrap(),
            r##"{"name":"i-1","instance_type":"h100-8x","region":"eu","zone":"eu-a","ssh_keys":["ops"],"labels":{"a":"1","b":"2"},"user_data":"#!/bin/sh\n"}"##
        );
        assert_eq!(OrderSpec::from_request_body(&body).unwrap(), spec);
        let terms = OrderTerms { spec, ..OrderTerms::default() };
        assert_eq!(terms.request_body(), body);
        let spot = OrderTerms { market: "spot".into(), ..terms };
        assert!(spot.request_body().ends_with(br#","market":"spot"}"#));
    }
}
