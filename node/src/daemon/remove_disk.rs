//! `shoald remove-disk`: takes one of several blocks directories out of a stopped peer's records.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use node_api::config::Config;
use node_parsers::disk_list::Record;

use super::blocks_dir::{self, MOUNT_OR_GIVE_UP, SEGMENTS};
use super::data_dir::DataDir;
use super::leftovers::{self, REMOVING};
use super::{drained, format, move_blocks, print_line};

const NEXT_STEPS: &str = "Remove it from drain-dir and blocks-dir, or mount an empty disk at its path. Then start the peer.";

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct Request {
    /// The path or the id of the directory.
    pub(crate) path: PathBuf,
    /// Whether to give up the segments of a directory that is gone.
    pub(crate) is_lost: bool,
}

/// Removes the directory and tells the operator what to configure.
pub(crate) fn run(config: &Config, request: &Request) -> anyhow::Result<()> {
    let Request { path, is_lost } = request;
    let (dir, shown) = (&config.settings.data_dir, path.display());
    format::check(dir)?;
    move_blocks::check_owner(dir)?;
    let _data_dir = DataDir::take(dir)?;
    let mut records = blocks_dir::read_records(dir)?;
    // Disks can trade mount points, so look for each one at every known path.
    let mut paths = vec![path.clone()];
    paths.extend(config.blocks_dirs.iter().cloned());
    paths.extend(records.iter().map(|record| record.path.clone()));
    let is_leftover = leftovers::contains(dir, path)?;
    leftovers::clean_up(dir, &paths)?;
    if is_leftover {
        return print_line(&format!("Removed {shown}.\n{NEXT_STEPS}"));
    }
    let record = records.remove(select(&records, &paths, request)?);
    ensure!(
        !records.is_empty(),
        "{shown} is this peer's only blocks directory; use `shoald move-blocks`"
    );
    let done = if let Some(path) = blocks_dir::locate(&record, &paths) {
        let shown = path.display();
        let unreadable = || format!("cannot read {shown}");
        let files = drained::files_to_drain(dir, path).with_context(unreadable)?;
        ensure!(
            files == 0,
            "{shown} still has {files} segment files. Run the peer with --drain-dir {shown} until `shoal doctor` shows the disk as drained. That also works if the disk is damaged or read-only"
        );
        move_blocks::check_originals(config, path)?;
        if fs::read_dir(path.join(SEGMENTS)).with_context(unreadable)?.next().is_none() {
            leftovers::note(dir, REMOVING, Some(&record))?;
            format!("Removed {shown}.")
        } else {
            format!(
                "Removed {shown}. Everything readable has left it, and its remaining files were kept.\n{}",
                move_blocks::advice_on_losses(config, path)
            )
        }
    } else {
        blocks_dir::check_gone(&record, &record.path)?;
        ensure!(is_lost, "{shown} is not available. {MOUNT_OR_GIVE_UP}");
        format!(
            "Gave up {shown}. The peer copies any blocks that it still lacks from other replicas.\n{}",
            move_blocks::advice_on_losses(config, &record.path)
        )
    };
    blocks_dir::write_records(dir, &records)?;
    drained::forget(dir, &record.id)?;
    leftovers::clean_up(dir, &paths)?;
    print_line(&format!("{done}\n{NEXT_STEPS}"))
}

/// Returns the index of the requested disk. Refuses a path that could mean either of two disks.
fn select(records: &[Record], paths: &[PathBuf], request: &Request) -> anyhow::Result<usize> {
    let Request { path, is_lost } = request;
    if let Some(index) = records.iter().position(|record| path.to_str() == Some(&record.id)) {
        return Ok(index);
    }
    let absolute = std::path::absolute(path)?;
    let present = records.iter().position(|record| blocks_dir::problem(record, path).is_none());
    let recorded = records.iter().position(|record| record.path == absolute);
    let index = present
        .or(recorded)
        .with_context(|| format!("{} is not a blocks directory of this peer", path.display()))?;
    let Some(now) = blocks_dir::locate(&records[index], paths) else { return Ok(index) };
    let missing = records.iter().filter(|record| blocks_dir::locate(record, paths).is_none());
    let advice = missing.map(|Record { id, path, .. }| {
        format!(
            ". The disk that was at {} is missing; give it up with `shoald remove-disk {id} --lost`",
            path.display()
        )
    });
    ensure!(
        present == recorded || (present.is_some() && !is_lost),
        "the disk that was at {} is now at {}{}",
        records[index].path.display(),
        now.display(),
        advice.collect::<String>()
    );
    Ok(index)
}
