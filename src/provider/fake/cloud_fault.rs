use serde::{Deserialize, Serialize};

/// What is wrong with a simulated cloud as a whole, until it ends. What goes wrong with single requests is in
/// [`fake_cloud::faults`](navarch_fake_cloud::faults).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CloudFault {
    /// It refuses every request, as where a key has expired.
    Refuses,
    /// What it sells has ended already.
    SellsDead,
    /// What it sells never boots.
    NeverBoots,
    /// What it sells has the id of a machine that was given back, as in a rack that hands out its places again.
    ReusesIds,
    /// Its listings have machines in a state that the protocol does not know.
    OddListing,
}

impl CloudFault {
    /// Every fault by its name.
    pub const NAMES: [(&str, Self); 5] = [
        ("refuses", Self::Refuses),
        ("sells-dead", Self::SellsDead),
        ("never-boots", Self::NeverBoots),
        ("reuses-ids", Self::ReusesIds),
        ("odd-listing", Self::OddListing),
    ];

    /// Its name, as in scenarios.
    pub fn name(self) -> &'static str {
        let named = Self::NAMES.iter().find(|(_, fault)| *fault == self);
        named.map_or("", |(name, _)| name)
    }
}
