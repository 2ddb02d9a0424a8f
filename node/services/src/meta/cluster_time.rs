//! Supplies the readings that advance cluster time (see `protocol_metadata::metadata::ClusterClock`).

use node_runtime::env::Env;
use openraft::async_runtime::watch::WatchReceiver as _;
use protocol_base::fault_injection::Bug;
use protocol_base::{Fault, WallTime};
use protocol_metadata::metadata::{ClockReading, ClusterClock, query};

use super::handle::Meta;
use super::read::Freshness;

impl<E: Env> Meta<E> {
    /// Reads this peer's monotonic clock. Returns `None` below the floor, where a member that blocks
    /// the raise might not decode a reading.
    pub(super) fn clock_reading(&self) -> Option<ClockReading> {
        if !self.has_seen_level(self.floor()) {
            return None;
        }
        if self.bugs().has(Bug::TrustWallClock) {
            let millis = self.env().wall().as_unix_millis();
            return Some(ClockReading { leader: 0, term: 0, millis });
        }
        let term = self.raft().metrics().borrow_watched().current_term;
        let millis = self.env().now().as_nanos() / 1_000_000;
        Some(ClockReading { leader: self.clock_id(), term, millis })
    }

    /// Returns the cluster time that a command would get now. Only a leader that has committed a
    /// command in its term knows it.
    pub async fn cluster_time(&self) -> Result<Option<WallTime>, Fault> {
        let clock = self.read(Freshness::Local, query::cluster_clock).await?;
        let advanced = |(clock, reading): (ClusterClock, ClockReading)| {
            Some(clock.now.after_millis(reading.since(clock.reading?)?))
        };
        Ok(clock.zip(self.clock_reading()).and_then(advanced))
    }
}
