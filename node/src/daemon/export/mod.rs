//! `shoald export`: writes a cluster's files to a directory, from the disks of stopped peers.
//!
//! The disks are only read. The names and the locations of the blocks go into a temporary database in
//! the output directory, so the memory does not grow with their number.

mod blocks;
mod files;
mod names;
mod output;
mod sources;

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::thread;

use anyhow::{anyhow, ensure};
use node_api::config::Config;
use node_drivers::disk::OfflineDatabase;
use node_runtime::env::Map;

use self::blocks::Blocks;
use self::files::{Exporter, Totals};
use self::names::Names;
use self::output::Output;
use super::encryption::KeyFile;
use super::print_line;

/// Files that are written at once. Hashing then overlaps with I/O, and a hard disk seeks little.
const WORKERS: usize = 4;

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) directories: Vec<PathBuf>,
    pub(crate) to: PathBuf,
    /// A backup with the names, instead of those on the disks.
    pub(crate) from: Option<PathBuf>,
    pub(crate) key_files: Vec<PathBuf>,
}

/// Fails unless every file was restored.
pub(crate) fn run(config: &Config, request: &Request) -> anyhow::Result<()> {
    let keys = request.key_files.iter().chain(&config.encryption_key_file);
    let keys = keys.map(|path| KeyFile::read(path)).collect::<anyhow::Result<Vec<_>>>()?;
    let sources = sources::open_all(&request.directories, &keys)?;
    let output = Output::create(&request.to, &sources)?;
    let names =
        Names::load(&sources, request.from.as_deref(), &keys, &output.scratch().join("names"))?;
    print_line(&names.origin)?;
    let locations = OfflineDatabase::temporary(&output.scratch().join("blocks"), &[Map::Blocks])?;
    let blocks = Blocks::scan(&sources, locations)?;

    let entries = Mutex::new(names.entries());
    let next = || entries.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = |worker| {
        let mut exporter = Exporter::new(&blocks, &output, worker);
        while let Some(entry) = next()? {
            exporter.export(&entry)?;
        }
        Ok(exporter.totals)
    };
    let totals = in_parallel(0..WORKERS, work)?;
    output.sync()?;

    let sum = |field: fn(&Totals) -> u64| totals.iter().map(field).sum::<u64>();
    print_line(&format!(
        "Exported {} files ({}) to {}. {} renamed, {} not restored.",
        sum(|it| it.files),
        protocol_base::byte_count::format(sum(|it| it.bytes)),
        request.to.display(),
        sum(|it| it.renamed),
        sum(|it| it.failed),
    ))?;
    if names.left_out > 0 {
        print_line(&format!(
            "Left out {} older versions and files in the trash. They need `shoald recover`.",
            names.left_out
        ))?;
    }
    ensure!(
        sum(|it| it.failed) == 0,
        "some files were not restored. If blocks are missing, add the other disks of this peer or of its cluster"
    );
    ensure!(
        names.are_newest,
        "the newest names may have been unreadable, so recent files may be missing"
    );
    Ok(())
}

/// Runs `work` for each input on a thread of its own.
fn in_parallel<I: Send, T: Send>(
    inputs: impl Iterator<Item = I>,
    work: impl Fn(I) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = inputs.map(|input| scope.spawn(move || work(input))).collect();
        threads.into_iter().map(|it| it.join().map_err(|_| anyhow!("a thread panicked"))?).collect()
    })
}
