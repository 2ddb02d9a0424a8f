//! Measures the latency of client requests, which [`protocol_blocks::repair`] uses to throttle repair.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use protocol_blocks::repair::{Tally, square_of};

/// The count and total latency of one kind of client request.
#[derive(Clone, Debug, Default)]
pub struct RequestLatency {
    /// Number of requests.
    pub requests: Counter,
    /// Their total latency, in microseconds.
    pub micros: Counter,
    /// See [`Tally::squares`].
    squares: Counter,
}

impl RequestLatency {
    /// Records a request and its latency.
    pub fn note(&self, took: Duration) {
        self.requests.inc();
        self.micros.inc_by(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        self.squares.inc_by(square_of(took));
    }

    /// Returns the totals in the form that the repair throttle takes.
    pub fn tally(&self) -> Tally {
        Tally { requests: self.requests.get(), squares: self.squares.get() }
    }
}
