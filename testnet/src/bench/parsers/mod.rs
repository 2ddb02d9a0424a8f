//! The CPU time of the most expensive inputs that the parsers' limits allow.
//!
//! `requests` sends HTTP requests to a daemon, so its figures include the libraries in front of
//! Shoal's parsers. `formats` calls the decoders of files and peer messages in this process.

mod formats;
mod requests;

use anyhow::Context;
use serde::Serialize;

use super::report::Table;
use super::scratch::Scratch;
use crate::process::cpu_s;

/// Target for the CPU time of one input.
const CPU_MS_MAX: f64 = 100.0;

/// The kernel reports CPU time in steps of 10 ms, so an input repeats until it has used this much.
const SAMPLE_S: f64 = 0.3;
const REPEATS_MAX: u32 = 100;

#[derive(Clone, Debug, Serialize)]
struct WorstCase {
    input: &'static str,
    /// The HTTP status, or whether a decoder accepted the input.
    outcome: String,
    cpu_ms: f64,
}

impl WorstCase {
    /// Measures the mean CPU time that the process `pid` spends on one call of `parse`.
    async fn measure(
        input: &'static str,
        pid: u32,
        parse: impl AsyncFn() -> anyhow::Result<String>,
    ) -> anyhow::Result<Self> {
        let used_s = || cpu_s(pid).context("cannot read the CPU time");
        let start_s = used_s()?;
        let outcome = parse().await.context(input)?;
        let mut repeats = 1;
        while repeats < REPEATS_MAX && used_s()? - start_s < SAMPLE_S {
            parse().await.context(input)?;
            repeats += 1;
        }
        Ok(Self { input, outcome, cpu_ms: (used_s()? - start_s) * 1000.0 / f64::from(repeats) })
    }
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Parsers {
    cases: Vec<WorstCase>,
}

pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<Parsers> {
    let mut cases = requests::run(scratch).await?;
    cases.extend(formats::run().await?);
    cases.sort_by(|a, b| b.cpu_ms.total_cmp(&a.cpu_ms));
    Ok(Parsers { cases })
}

impl Parsers {
    pub(super) fn table(&self) -> Table {
        let mut table = Table::new("parsers: worst cases", &["input", "outcome", "CPU ms"]);
        for case in &self.cases {
            table.row([case.input.to_owned(), case.outcome.clone(), format!("{:.1}", case.cpu_ms)]);
        }
        let slow = self.cases.iter().filter(|case| case.cpu_ms > CPU_MS_MAX).count();
        let verdict = if slow == 0 { "met".to_owned() } else { format!("MISSED by {slow}") };
        table.remark(format!("at most {CPU_MS_MAX} ms each: {verdict}"));
        table
    }
}

/// Repeats `pattern`, with each `#` replaced by the number of the repetition.
fn numbered(pattern: &str, count: usize) -> String {
    (0..count).map(|number| pattern.replace('#', &number.to_string())).collect()
}
