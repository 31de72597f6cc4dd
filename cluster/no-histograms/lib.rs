//! Histograms that record nothing, with the names that openraft 0.10.0-alpha.37 uses.
//!
//! That version fills histograms even without its feature `runtime-stats`, although nothing can read them then. The first
//! histogram of the real library builds 26 MB of tables, which is a third of an idle replica. openraft 0.10.2 has no
//! histograms without the feature: remove this crate with that upgrade.

use std::{fmt, marker::PhantomData};

/// Drops every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Takes no memory.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Drops a value.
    pub fn record(&mut self, _value: u64) {}

    /// Drops a value that occurred several times.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// No samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// Percentiles of no samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field is 0")]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("not recorded")
    }
}

/// An empty chart.
#[derive(Clone, Copy, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Takes no memory.
    pub fn new() -> Self {
        Self
    }

    /// Drops a series.
    pub fn add(self, _name: &str, _series: Histogram) -> Self {
        self
    }
}
