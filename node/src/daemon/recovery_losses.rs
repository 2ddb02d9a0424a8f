//! Counts the files that a recovery gives up: those that this machine knows, and the recovered metadata lacks.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use futures::executor::block_on;
use node_api::config::Config;
use node_drivers::disk::OfflineDatabase;
use node_runtime::env::Database;
use node_services::meta::recovery;
use protocol_base::index::key_after;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::sealing::Cipher;
use protocol_metadata::backup::Rows;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::lineage::Lineage;

use super::backup_file::{self, BackupKeys};
use super::file_system::may_exist;
use super::recover::newest_names;
use super::{export, random};

/// The memory for a backup's rows. A temporary database would write the names to a disk without encryption.
const BACKUP_BYTES_MAX: usize = 256 << 20;

/// The memory that a row takes besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 96;

/// Says what a recovery from `source` gives up, and how to save it. `source` is a backup or the data directory.
pub(super) fn describe(config: &Config, source: &Path, keys: &BackupKeys) -> String {
    let data_dir = &config.settings.data_dir;
    let mut others = Vec::new();
    if source != data_dir && may_exist(&data_dir.join("metadata")) {
        others.push(vec![data_dir.clone()]);
    }
    let mut text = String::new();
    match newest_names(config.blocks_dirs.iter().map(PathBuf::as_path)) {
        Ok(found) if found.is_empty() || found.iter().any(|(_, path)| path == source) => {}
        Ok(found) => others.push(found.into_iter().map(|(_, path)| path).collect()),
        Err(error) => text += &format!("Shoal cannot tell which files a disk names: {error:#}\n"),
    }
    for duplicates in others {
        let mut counted = Err(anyhow!("it has no names"));
        for path in &duplicates {
            counted = counted.or_else(|_| Ok((count_lacking(source, path, keys)?, path)));
        }
        let export = |names: &Path| export::command_line(config, None, Some(names));
        text += &match counted {
            Ok((0, _)) => continue,
            Ok((count, path)) => format!(
                "WARNING: this gives up {count} {} that only {} names.\nTo save the files first, run `{}`.\n",
                if count == 1 { "file or version" } else { "files or versions" },
                path.display(),
                export(path)
            ),
            Err(error) => format!(
                "Shoal cannot tell how many files only {} names: {error:#}.\nIf it can be read, `{}` saves them.\n",
                duplicates[0].display(),
                export(&duplicates[0])
            ),
        };
    }
    if text.is_empty() {
        text += "This gives up no file that this machine knows.\n";
    }
    text + "Shoal cannot tell how many files only other machines know.\n"
}

/// Returns the number of versions and pins in `other` that the history of `source` never had.
fn count_lacking(source: &Path, other: &Path, keys: &BackupKeys) -> anyhow::Result<usize> {
    let mut lineage = Lineage::default();
    read_rows(other, keys, |rows| {
        lineage.extend(rows);
        Ok(())
    })?;
    let count_in = |state: &dyn Source| -> anyhow::Result<usize> {
        let mut count = 0;
        if !lineage.is_contained_in(state)? {
            let shared = lineage.shared_checkpoint(state)?;
            read_rows(other, keys, |rows| {
                count += lineage.lacking(state, shared, &rows)?.len();
                Ok(())
            })?;
        }
        Ok(count)
    };
    if source.is_dir() {
        return read_database(source, keys, count_in);
    }
    let (mut state, mut bytes) = (BTreeMap::<Bytes, Bytes>::new(), 0);
    read_rows(source, keys, |rows| {
        for (key, value) in rows {
            bytes += key.len() + value.len() + ROW_OVERHEAD_BYTES;
            state.insert(key, value);
        }
        ensure!(bytes <= BACKUP_BYTES_MAX, "the backup is too large to compare");
        Ok(())
    })?;
    count_in(&state)
}

/// Passes all rows of a backup or a data directory to `consume`.
fn read_rows(
    path: &Path,
    keys: &BackupKeys,
    mut consume: impl FnMut(Rows) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if !path.is_dir() {
        // A pipe has already been read to its end, and opening it again could block.
        ensure!(path.metadata()?.is_file(), "{} is not a regular file", path.display());
        let file = File::open(path)?;
        return block_on(backup_file::read(&file, path, keys, async |rows| consume(rows)))
            .map(drop);
    }
    read_database(path, keys, |state| {
        let mut from = Some(Bytes::new());
        while let Some(start) = from {
            let page = state.scan(&start, None, LIST_ROWS_MAX)?;
            from = page.last().map(|(key, _)| key_after(key));
            consume(page)?;
        }
        Ok(())
    })
}

fn read_database<T>(
    data_dir: &Path,
    keys: &BackupKeys,
    read: impl FnOnce(&dyn Source) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let cipher = keys.data_key.clone().map(|key| Cipher::new(key, random()));
    let database = OfflineDatabase::read_only(data_dir, Database::Metadata, cipher)?;
    recovery::read_latest(&database, |state, _| read(state))?
}
