//! Matches several configured blocks directories with those that the data directory records.
//!
//! A directory is recognised by its id, so its path may change. One that lacks its id but has a
//! recorded path is missing: the peer starts without it and never writes there. Any other directory
//! is new and must be empty.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use node_api::config::Config;
use node_drivers::disk::VolumeOptions;
use node_parsers::disk_list::Record;
use tracing::{error, info, warn};

use super::blocks_dir::{self, MARKER, SEGMENTS};

/// What a configured directory turned out to be.
#[derive(Clone, Debug)]
pub(super) enum Found {
    Present(Record),
    /// With the reason.
    Missing(Record, String),
    New,
}

/// Returns what each of `paths` is. Changes nothing.
pub(super) fn identify(
    data_dir: &Path,
    records: &[Record],
    paths: &[PathBuf],
) -> anyhow::Result<Vec<Found>> {
    let mut unseen = records.to_vec();
    let mut found = vec![Found::New; paths.len()];
    for (path, found) in paths.iter().zip(&mut found) {
        let is_here = |record: &Record| blocks_dir::problem(record, path).is_none();
        if let Some(index) = unseen.iter().position(is_here) {
            *found = Found::Present(unseen.remove(index));
        }
    }
    for (path, found) in paths.iter().zip(&mut found) {
        let absolute = std::path::absolute(path)?;
        ensure!(!absolute.to_string_lossy().contains('\n'), "{path:?} contains a line break");
        if matches!(found, Found::New)
            && let Some(index) = unseen.iter().position(|record| record.path == absolute)
        {
            let record = unseen.remove(index);
            let problem = blocks_dir::problem(&record, path).unwrap_or_default();
            *found = Found::Missing(record, format!("the directory {problem}"));
        }
    }
    // A disk that has taken a missing disk's mount point leaves its own path to that disk.
    for (path, found) in paths.iter().zip(&mut found) {
        let absolute = std::path::absolute(path)?;
        if matches!(found, Found::New)
            && records.iter().any(|record| record.path == absolute)
            && let Some(record) = unseen.pop()
        {
            let reason = format!("the disk that was at {} is not mounted", record.path.display());
            *found = Found::Missing(record, reason);
        }
    }
    if let Some(record) = unseen.first() {
        bail!(
            "this peer has segments in {}, but no entry of blocks-dir is that disk. List it and check that it is mounted, or remove it with `shoald remove-disk {}`",
            record.path.display(),
            record.id
        );
    }
    ensure!(
        records.is_empty() || found.iter().any(|found| matches!(found, Found::Present(_))),
        "none of this peer's blocks directories is available; check that their disks are mounted"
    );
    for (path, _) in paths.iter().zip(&found).filter(|(_, found)| matches!(found, Found::New)) {
        blocks_dir::check_unused(data_dir, path)?;
        let own = path.canonicalize()?;
        let contains_it = |other: &&PathBuf| {
            other.canonicalize().is_ok_and(|other| own.starts_with(other.join(SEGMENTS)))
        };
        if let Some(other) = paths.iter().find(contains_it) {
            bail!("{} must not be in the blocks directory {}", path.display(), other.display());
        }
    }
    Ok(found)
}

/// Claims the new directories, locks all that are available and updates the records.
pub(super) fn take(
    config: &Config,
    mut records: Vec<Record>,
    found: Vec<Found>,
) -> anyhow::Result<(Vec<VolumeOptions>, Vec<File>)> {
    let data_dir = &config.settings.data_dir;
    let are_several = config.blocks_dirs.len() > 1;
    let (mut disks, mut locks) = (Vec::new(), Vec::new());
    for (path, found) in config.blocks_dirs.iter().zip(found) {
        let (mut record, mut missing) = match found {
            Found::Present(record) => (record, None),
            Found::Missing(record, reason) => (record, Some(reason)),
            Found::New => {
                let record = blocks_dir::claim(data_dir, path)?;
                records.push(record.clone());
                blocks_dir::write_records(data_dir, &records)?;
                info!(path = %path.display(), "blocks directory added");
                (record, None)
            }
        };
        record.path = std::path::absolute(path)?;
        let mut device = None;
        if missing.is_none() {
            match blocks_dir::try_lock(path).and_then(|lock| Ok((lock, device_of(path)?))) {
                Ok((None, _)) => return Err(blocks_dir::in_use(path)),
                Ok((Some(lock), found)) => {
                    locks.push(lock);
                    device = Some(found);
                }
                Err(error) if !are_several => return Err(error),
                Err(error) => missing = Some(format!("{error:#}")),
            }
        }
        disks.push((record, missing, device));
    }
    let ids: Vec<u64> = disks.iter().filter_map(|(.., device)| Some(device.as_ref()?.0)).collect();
    let (mut volumes, mut updated) = (Vec::new(), Vec::new());
    for (path, (mut record, missing, device)) in config.blocks_dirs.iter().zip(disks) {
        let mut options = VolumeOptions::default();
        if let Some((id, total_bytes)) = device {
            options.sharers = ids.iter().filter(|other| **other == id).count() as u64;
            record.size_bytes = if are_several { total_bytes / options.sharers } else { 0 };
            options.volume.read_only = blocks_dir::write_problem(path);
        }
        if let Some(reason) = &options.volume.read_only {
            error!(path = %path.display(), reason, "a disk is read-only; it takes no new blocks");
        }
        if options.sharers > 1 {
            warn!(path = %path.display(), "another blocks directory is on the same file system");
        }
        if let Some(reason) = &missing {
            error!(path = %path.display(), reason, "a disk is missing; starting without it");
        }
        options.volume.path = record.path.display().to_string();
        options.volume.size_bytes = record.size_bytes;
        options.volume.is_draining = config.drain_dirs.contains(path);
        options.volume.missing = missing;
        (options.segments_dir, options.marker) = (path.join(SEGMENTS), path.join(MARKER));
        options.id.clone_from(&record.id);
        volumes.push(options);
        updated.push(record);
    }
    if updated != records {
        blocks_dir::write_records(data_dir, &updated)?;
    }
    Ok((volumes, locks))
}

/// Returns the id and the size of a blocks directory's file system.
fn device_of(path: &Path) -> anyhow::Result<(u64, u64)> {
    let measure = || -> std::io::Result<(u64, u64)> {
        // A killed process may have left an unsynced entry.
        match File::open(path.join(SEGMENTS))?.sync_all() {
            Err(error) if error.kind() == std::io::ErrorKind::ReadOnlyFilesystem => {}
            synced => synced?,
        }
        let space = rustix::fs::statvfs(path)?;
        Ok((fs::metadata(path)?.dev(), space.f_blocks.saturating_mul(space.f_frsize)))
    };
    measure().with_context(|| format!("cannot access {}", path.display()))
}
