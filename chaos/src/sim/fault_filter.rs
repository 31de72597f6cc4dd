use std::{fmt, num::ParseIntError, str::FromStr};

/// The command-line value of a filter that keeps no faults.
const NONE: &str = "none";

/// Selects which of a simulation's scheduled faults are injected, by zero-based index. Written as
/// `0,2` or `none`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultFilter(Vec<usize>);

impl FaultFilter {
    /// Returns a filter that keeps the first `count` faults.
    pub fn first(count: usize) -> Self {
        Self((0..count).collect())
    }

    /// Returns a copy of the filter without fault `number`.
    #[must_use]
    pub fn without(&self, number: usize) -> Self {
        Self(self.0.iter().copied().filter(|kept| *kept != number).collect())
    }

    /// Returns whether fault `number` is kept.
    pub fn has(&self, number: usize) -> bool {
        self.0.contains(&number)
    }
}

impl FromStr for FaultFilter {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == NONE {
            return Ok(Self::default());
        }
        text.split(',').map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

impl fmt::Display for FaultFilter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return formatter.write_str(NONE);
        }
        let numbers: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        formatter.write_str(&numbers.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_filter_is_unchanged_after_formatting_and_parsing() {
        for (kept, text) in [
            (FaultFilter::first(0), "none"),
            (FaultFilter::first(1), "0"),
            (FaultFilter::first(4).without(1), "0,2,3"),
        ] {
            assert_eq!(kept.to_string(), text);
            assert_eq!(text.parse(), Ok(kept));
        }
        assert!("".parse::<FaultFilter>().is_err() && "1,x".parse::<FaultFilter>().is_err());
    }
}
