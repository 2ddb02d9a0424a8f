//! Runs every cache policy on every trace at several cache sizes, and reports the hit rates.

use protocol_base::Prng;
use serde::Serialize;

use super::policies::{Lfu, Lru, Memory, Policy, ShoalCache, blocks};
use super::{optimum, trace};
use crate::bench::report::Table;

const SEED: u64 = 1;

/// Cache sizes, as a percentage of all objects.
const PARTS_PERCENT: [usize; 3] = [10, 20, 40];

/// Minimum hit rate, relative to the better of LRU and LFU.
const RELATIVE_RATE_MIN: f64 = 0.95;
/// The cache size at which the block cache must beat both.
const AHEAD_AT_PERCENT: usize = 20;

#[derive(Clone, Debug, Serialize)]
pub(in crate::bench) struct Rates {
    objects: usize,
    requests: usize,
    rows: Vec<Row>,
}

/// Hit rates for one trace and cache size, as fractions.
#[derive(Clone, Copy, Debug, Serialize)]
struct Row {
    trace: &'static str,
    part_percent: usize,
    peers: f64,
    lru: f64,
    lfu: f64,
    lfu_of_everything: f64,
    optimum: f64,
}

pub(in crate::bench) fn run() -> Rates {
    let blocks = blocks(trace::OBJECTS);
    let mut rows = Vec::new();
    for (name, popularity, drift) in trace::KINDS {
        let requests = trace::draw(popularity, drift, Prng::new(SEED));
        for part_percent in PARTS_PERCENT {
            let (objects, capacity) = (trace::OBJECTS, trace::OBJECTS * part_percent / 100);
            let lfu = |memory| rate(&requests, &mut Lfu::new(capacity, objects, memory));
            let optimum = optimum::hits(&requests, objects, capacity);
            rows.push(Row {
                trace: name,
                part_percent,
                peers: rate(&requests, &mut ShoalCache::new(capacity, &blocks)),
                lru: rate(&requests, &mut Lru::new(capacity)),
                lfu: lfu(Memory::Held),
                lfu_of_everything: lfu(Memory::Everything),
                optimum: part(optimum, &requests),
            });
        }
    }
    Rates { objects: trace::OBJECTS, requests: trace::REQUESTS, rows }
}

fn rate(requests: &[usize], policy: &mut impl Policy) -> f64 {
    let hits = requests.iter().filter(|object| policy.read(**object)).count();
    part(hits as u64, requests)
}

fn part(hits: u64, requests: &[usize]) -> f64 {
    hits as f64 / requests.len() as f64
}

impl Row {
    /// Returns the block cache's hit rate relative to the better of LRU and LFU.
    fn relative_to_best(&self) -> f64 {
        self.peers / self.lru.max(self.lfu)
    }

    fn holds(&self) -> bool {
        let rate = self.relative_to_best();
        if self.part_percent == AHEAD_AT_PERCENT { rate > 1.0 } else { rate >= RELATIVE_RATE_MIN }
    }
}

impl Rates {
    /// Returns whether every hit rate meets its target.
    pub(in crate::bench) fn holds(&self) -> bool {
        self.rows.iter().all(Row::holds)
    }

    pub(in crate::bench) fn tables(&self) -> Vec<Table> {
        let title = format!(
            "cache: hit rate (%) over {} requests for {} equal-sized objects, starting empty",
            self.requests, self.objects
        );
        let headings =
            ["requests", "cache", "Shoal", "LRU", "LFU", "LFU, all", "optimum", "vs best", ""];
        let mut table = Table::new(title, &headings);
        for row in &self.rows {
            let percent = |rate: f64| format!("{:.1}", 100.0 * rate);
            let relative_to_best = row.relative_to_best();
            let verdict = if row.holds() { "pass" } else { "FAIL" };
            table.row([
                row.trace.to_owned(),
                format!("{} %", row.part_percent),
                percent(row.peers),
                percent(row.lru),
                percent(row.lfu),
                percent(row.lfu_of_everything),
                percent(row.optimum),
                format!("{relative_to_best:.3}"),
                verdict.to_owned(),
            ]);
        }
        table.remark("two classes: 80% of requests go uniformly to 20% of objects; nested: the same skew again within that 20%");
        table
            .remark("changing: each popular object is replaced once, and 2% of requests are scans");
        table.remark("LFU counts only cached objects, \"LFU, all\" counts all objects; the optimum knows future requests");
        table.remark(format!(
            "vs best: Shoal / max(LRU, LFU); target: at least {RELATIVE_RATE_MIN}, and above 1 at {AHEAD_AT_PERCENT}%"
        ));
        vec![table]
    }
}
