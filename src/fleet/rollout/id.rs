//! The identifier of a rollout.

use std::{fmt, str::FromStr};

/// The number of a rollout, written `ro-3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RolloutId(pub u64);

impl fmt::Display for RolloutId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "ro-{}", self.0)
    }
}

impl FromStr for RolloutId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.trim_prefix("ro-");
        number.parse().map(Self).map_err(|_| {
            format!("{text:?} is not a rollout id such as ro-3; see `navarch rollout list --all`")
        })
    }
}
