use serde::{Deserialize, Serialize};

/// A fault that affects a whole simulated cloud until it is cleared. Per-request faults are in
/// `fake_cloud::faults`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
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

impl CloudFault {
    /// All faults, with their names.
    pub const NAMES: [(&str, Self); 5] = [
        ("refuses", Self::Refuses),
        ("sells-dead", Self::SellsDead),
        ("never-boots", Self::NeverBoots),
        ("reuses-ids", Self::ReusesIds),
        ("odd-listing", Self::OddListing),
    ];

    /// Returns the fault's name as used in scenario files.
    pub fn name(self) -> &'static str {
        let named = Self::NAMES.iter().find(|(_, fault)| *fault == self);
        named.map_or("", |(name, _)| name)
    }
}
