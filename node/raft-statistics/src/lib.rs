//! Turns off openraft's histograms, by replacing its histogram crate with one that keeps nothing.
//!
//! The real crate fills 25 MiB of lookup tables in every peer, as of version 0.2.4. openraft always
//! records samples, but reads them only with its `runtime-stats` feature, which does not compile
//! against these types. Delete this crate when either library stops building the tables.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that discards its samples.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl Histogram {
    /// Creates a histogram.
    #[must_use]
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a sample.
    pub const fn record(&mut self, _value: u64) {}

    /// Discards several equal samples.
    pub const fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns the percentiles of no samples.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The figures that openraft would print. All are zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct PercentileStats {
    /// The number of samples.
    pub samples: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("not recorded")
    }
}

/// A chart that discards its series.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates a chart.
    #[must_use]
    pub const fn new() -> Self {
        Self
    }

    /// Discards a series.
    #[must_use]
    pub const fn add(self, _name: &str, _series: Histogram) -> Self {
        self
    }
}
