//! Deterministic models of catalog gossip and search routing among thousands of clusters.
//!
//! `heads` measures gossip delivery. For search, `names` and `queries` generate catalogs and
//! queries, and `reference` ranks them exhaustively. `recall` compares that ranking with the
//! results of routing by the daemon's catalog summaries.

mod heads;
mod names;
mod queries;
mod recall;
mod reference;

use std::io::Write;

/// Prints the results for every size. Returns whether all targets are met.
pub fn run(out: &mut dyn Write) -> anyhow::Result<bool> {
    let all_found = recall::run(out)?;
    Ok(heads::run(out)? && all_found)
}
