//! Times PUTs and GETs in turns with a new cluster of the first size.
//!
//! A machine's speed can change by half during a long fill, so rates from different times are not
//! comparable.

use std::ops::Range;
use std::time::Duration;

use super::fill::{Population, fill};
use super::load::Load;
use super::peers::Peers;
use super::results::Rate;
use crate::bench::report::median;

const TURNS: u8 = 10;

/// The medians of the turns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compared {
    pub(super) rate: Rate,
    /// Throughput divided by the reference cluster's.
    pub(super) ratio: f64,
}

impl Compared {
    /// Each turn has the rates of the grown cluster and of the reference.
    fn of(turns: &[(Rate, Rate)]) -> Self {
        let ops_per_s = median(turns.iter().map(|(grown, _)| grown.ops_per_s));
        let p99_ms = median(turns.iter().map(|(grown, _)| grown.p99_ms));
        let ratios = turns.iter().map(|(grown, reference)| grown.ops_per_s / reference.ops_per_s);
        Self { rate: Rate { ops_per_s, p99_ms }, ratio: median(ratios) }
    }
}

/// The cluster that keeps the first size.
pub(super) struct Reference<'a> {
    peers: Peers<'a>,
    load: Load<'a>,
    stored: Population,
}

impl<'a> Reference<'a> {
    pub(super) async fn filled(peers: Peers<'a>, objects: usize) -> anyhow::Result<Self> {
        let mut load = Load::new(peers.target);
        let mut stored = Population::default();
        fill(&peers, &mut load, &mut stored, objects, objects).await?;
        peers.settle(stored).await?;
        Ok(Self { peers, load, stored })
    }

    pub(super) const fn failed_requests(&self) -> usize {
        self.load.failed_requests
    }

    /// Writes these objects to the grown cluster, and as many to this one.
    pub(super) async fn compare_puts(
        &mut self,
        grown: &mut Load<'_>,
        numbers: Range<usize>,
    ) -> anyhow::Result<Compared> {
        let per_turn = numbers.len().div_ceil(TURNS.into());
        let mut turns = Vec::new();
        for start in numbers.clone().step_by(per_turn) {
            let count = per_turn.min(numbers.end - start);
            let own = self.stored.objects..self.stored.objects + count;
            turns.push((grown.put(start..start + count).await?, self.load.put(own).await?));
            self.stored.add_uploads(count);
        }
        self.peers.settle(self.stored).await?;
        Ok(Compared::of(&turns))
    }

    /// Reads from each cluster for `duration` in total. The grown one serves its first `objects`.
    pub(super) async fn compare_gets(
        &mut self,
        grown: &mut Load<'_>,
        objects: usize,
        duration: Duration,
    ) -> anyhow::Result<Compared> {
        let per_turn = duration / u32::from(TURNS);
        let mut turns = Vec::new();
        for _ in 0..TURNS {
            let rate = grown.get(objects, per_turn).await?;
            turns.push((rate, self.load.get(self.stored.objects, per_turn).await?));
        }
        Ok(Compared::of(&turns))
    }
}

#[cfg(test)]
mod tests {
    use super::{Compared, Rate};

    #[test]
    fn the_ratio_compares_rates_of_the_same_turn() {
        let rate = |ops_per_s| Rate { ops_per_s, p99_ms: 1.0 };
        let turns = [(50.0, 100.0), (200.0, 400.0), (60.0, 300.0)];
        let compared = Compared::of(&turns.map(|(grown, small)| (rate(grown), rate(small))));
        assert_eq!(format!("{} {}", compared.rate, compared.ratio), "60/s, p99 1.0 ms 0.5");
    }
}
