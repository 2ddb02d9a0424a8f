//! `shoald export`: writes a cluster's files to a directory, from the disks of stopped peers.
//!
//! The disks are only read. The names and the locations of the blocks go into a temporary database in
//! the output directory, so the memory does not grow with their number.

mod blocks;
mod files;
mod names;
mod output;
mod sources;

use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{anyhow, ensure};
use node_api::config::Config;
use node_drivers::disk::OfflineDatabase;
use node_runtime::env::Map;
use parking_lot::Mutex;
use protocol_api::doctor::text::shell_word;

use self::blocks::Blocks;
use self::files::{Exporter, Totals};
use self::names::Names;
use self::output::Output;
use super::encryption::KeyFile;
use super::{blocks_dir, print_line};

/// Files that are written at once. Hashing then overlaps with I/O, and a hard disk seeks little.
const WORKERS: usize = 4;

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) directories: Vec<PathBuf>,
    pub(crate) to: PathBuf,
    /// A backup or a data directory with the names, instead of those on the disks.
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
    let next = || entries.lock().next();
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

/// Returns the command that exports this peer's disks and `old_disk`, with the newest names or those in `names`.
pub(super) fn command_line(
    config: &Config,
    old_disk: Option<&Path>,
    names: Option<&Path>,
) -> String {
    let word = |path: &Path| {
        shell_word(&std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).to_string_lossy())
    };
    let data_dir = &config.settings.data_dir;
    let records = blocks_dir::read_records(data_dir).unwrap_or_default();
    let own = config.blocks_dirs.iter().chain(records.iter().map(|it| &it.path)).chain([data_dir]);
    let present = own.map(PathBuf::as_path).filter(|dir| blocks_dir::holds_a_peer(dir));
    let mut words: Vec<String> = present.chain(old_disk).map(word).collect();
    words.sort();
    words.dedup();
    words.extend(names.map(|path| format!("--from {}", word(path))));
    words.extend(config.encryption_key_file.iter().map(|key| format!("--key-file {}", word(key))));
    format!("shoald export {} --to restored", words.join(" "))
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
