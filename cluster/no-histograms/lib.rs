//! No-op histograms that provide the API that openraft 0.10.0-alpha.37 uses.
//!
//! That version fills histograms even without its `runtime-stats` feature, although nothing can
//! read them. The real library builds 26 MB of tables for its first histogram, a third of an idle
//! replica's memory. openraft 0.10.2 has no histograms without the feature, so remove this crate
//! with that upgrade.

use std::{fmt, marker::PhantomData};

/// A histogram that discards every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates a histogram without allocating.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards the value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards the value and its count.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns percentiles that are all zero.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The percentiles of an empty histogram.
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

/// A chart that is always empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates a chart without allocating.
    pub fn new() -> Self {
        Self
    }

    /// Discards the series.
    pub fn add(self, _name: &str, _series: Histogram) -> Self {
        self
    }
}
