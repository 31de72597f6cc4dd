use serde::{Deserialize, Serialize};

/// A fault that affects a whole simulated cloud until it is cleared. Per-request faults are in
/// `fake_cloud::faults`.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    strum::EnumString,
    strum::Display,
    strum::VariantNames,
)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[strum(serialize_all = "kebab-case")]
pub enum CloudFault {
    /// Every request is rejected, as with an expired API key.
    Refuses,
    /// New machines are already terminated when the launch returns.
    SellsDead,
    /// New machines never boot.
    NeverBoots,
    /// New machines reuse the ID of a terminated machine, like slots in a rack.
    ReusesIds,
    /// Listings contain machines in a state that the protocol does not define.
    OddListing,
}
