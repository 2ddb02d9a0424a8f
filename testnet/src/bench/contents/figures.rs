//! Collects the results. A full run is long, so each figure is also printed when it is known.

use std::time::Duration;

use serde::Serialize;

use super::ContentsArgs;
use crate::bench::report::{Table, median, p99, progress};

#[derive(Clone, Debug, Serialize)]
pub(in crate::bench) struct ContentFigures {
    documents: u32,
    distinct_texts: u32,
    peers: u8,
    encrypted: bool,
    figures: Vec<Figure>,
}

#[derive(Clone, Debug, Serialize)]
struct Figure {
    /// Ends with the unit, if there is one.
    name: String,
    value: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    target_max: Option<f64>,
}

impl Figure {
    fn cells(&self) -> [String; 3] {
        let verdict = self.target_max.map(|max| {
            format!("at most {max}: {}", if self.value <= max { "met" } else { "MISSED" })
        });
        let decimals: usize = if self.value.fract() == 0.0 { 0 } else { 2 };
        [self.name.clone(), format!("{:.decimals$}", self.value), verdict.unwrap_or_default()]
    }
}

impl ContentFigures {
    pub(super) fn new(args: &ContentsArgs) -> Self {
        let documents = if args.needs_documents() { args.documents } else { 0 };
        Self {
            documents,
            distinct_texts: args.distinct_texts().min(documents),
            peers: args.peers,
            encrypted: args.encrypts,
            figures: Vec::new(),
        }
    }

    pub(super) fn record(&mut self, name: &str, value: f64) {
        self.push(name, value, None);
    }

    /// Records a figure that has a target.
    pub(super) fn check(&mut self, name: &str, value: f64, target_max: f64) {
        self.push(name, value, Some(target_max));
    }

    /// Records the median and the 99th percentile.
    pub(super) fn latencies(&mut self, name: &str, times: &[Duration], p99_ms_max: Option<f64>) {
        self.record(&format!("{name}: p50, ms"), median(times.iter().copied().map(ms)));
        self.push(&format!("{name}: p99, ms"), p99_ms(times), p99_ms_max);
    }

    fn push(&mut self, name: &str, value: f64, target_max: Option<f64>) {
        let figure = Figure { name: name.to_owned(), value, target_max };
        progress(figure.cells().join("  ").trim_end());
        self.figures.push(figure);
    }

    pub(in crate::bench) fn table(&self) -> Table {
        let encryption = if self.encrypted { "on" } else { "off" };
        let title = format!(
            "contents: {} documents of 20 kB, {} distinct; peers: {}; encryption: {encryption}",
            self.documents, self.distinct_texts, self.peers
        );
        let mut table = Table::new(title, &["figure", "value", "target"]);
        for figure in &self.figures {
            table.row(figure.cells());
        }
        table.remark("memory and disk are those of the largest daemon");
        table
    }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

pub(super) fn p99_ms(times: &[Duration]) -> f64 {
    ms(p99(times.to_vec()))
}

pub(super) fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}
