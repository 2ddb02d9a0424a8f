//! `testnet bench deferred`: what requests cost after their responses.
//!
//! It observes the daemons from outside, so `--shoald` can name the last release.

mod freeing;
mod rescue;

use clap::Args;
use serde::Serialize;

use super::interrupt::Interrupts;
use super::report::Table;
use super::scratch::Scratch;
use freeing::Freeing;

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DeferredArgs {
    /// Objects that the deferred benchmark deletes.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    deferred_deletes: u32,
    /// Objects in the rescue copy of the deferred benchmark.
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    deferred_objects: u32,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Deferred {
    deleted_objects: u32,
    freeing: Freeing,
    rescued_objects: u32,
    /// What the blocks disk received after each of several small PUTs.
    bytes_after_put: Vec<u64>,
}

pub(super) async fn run(scratch: &Scratch, args: DeferredArgs) -> anyhow::Result<Deferred> {
    let DeferredArgs { deferred_deletes: deleted_objects, deferred_objects: rescued_objects } =
        args;
    let mut interrupts = Interrupts::new()?;
    // First, because it needs root.
    let bytes_after_put = rescue::measure(scratch, &mut interrupts, rescued_objects).await?;
    let freeing = freeing::measure(scratch, &mut interrupts, deleted_objects).await?;
    Ok(Deferred { deleted_objects, freeing, rescued_objects, bytes_after_put })
}

impl Deferred {
    pub(super) fn table(&self) -> Table {
        let list =
            |counts: &[u64]| counts.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
        let freeing = format!("deleting and freeing {} objects", self.deleted_objects);
        let mut table = Table::new("Deferred costs", &["measure", "value"]);
        table.row([
            format!("{freeing}: syncs of each peer's block index"),
            list(&self.freeing.index_syncs),
        ]);
        table.row([
            format!("{freeing}: CPU seconds of all peers"),
            format!("{:.2}", self.freeing.cpu_s),
        ]);
        table.row([
            format!("bytes to a blocks disk after a PUT, at {} objects", self.rescued_objects),
            list(&self.bytes_after_put),
        ]);
        table
    }
}
