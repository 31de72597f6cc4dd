use std::fmt;

use crate::{ids::PoolName, time::LogTime};

/// The pauses that apply to a pool or a node. It is displayed as a clause, such as
/// `pool a is paused`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pause<'a> {
    /// Whether the whole fleet is paused.
    pub is_fleet_wide: bool,
    /// Whether Navarch has paused the fleet, and not an operator.
    pub is_automatic: bool,
    /// The pool, if it has a pause of its own.
    pub pool: Option<&'a PoolName>,
    /// When the last of the pauses expires, or `None` if an operator must end one.
    pub until: Option<LogTime>,
}

impl Pause<'_> {
    /// Returns the commands that end the pauses, each in backticks.
    pub fn remedy(&self) -> String {
        match (self.pool, self.is_fleet_wide) {
            (None, _) => "`navarch resume`".to_owned(),
            (Some(pool), false) => format!("`navarch pool resume {pool}`"),
            (Some(pool), true) => format!("`navarch resume` and `navarch pool resume {pool}`"),
        }
    }

    /// Returns the error message for a request that is rejected because of the pause.
    pub fn refusal(&self) -> String {
        format!("{self}; run {} first", self.remedy())
    }

    /// Returns the reason why something waits, for a text that already names the pool.
    pub fn cause(&self) -> &'static str {
        match self.is_fleet_wide {
            true if self.is_automatic => "Navarch has paused the fleet",
            true => "an operator paused the fleet",
            false => "an operator paused the pool",
        }
    }
}

impl fmt::Display for Pause<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.pool, self.is_fleet_wide) {
            (None, _) => formatter.write_str("the fleet is paused"),
            (Some(pool), false) => write!(formatter, "pool {pool} is paused"),
            (Some(pool), true) => write!(formatter, "the fleet and pool {pool} are paused"),
        }
    }
}
