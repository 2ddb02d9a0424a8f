//! Reads the names of a rescue copy, and finds the files among them that the cluster's history lacks.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use node_drivers::env::real::RealEnv;
use node_services::meta::Freshness::{Latest, Local};
use node_services::meta::{Meta, recovery};
use protocol_base::{Fault, WallTime};
use protocol_metadata::backup::Rows;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::lineage::Lineage;
use tracing::warn;

use super::names;
use crate::daemon::{backup_file, time_text};

/// A snapshot that must be kept.
pub(super) struct Ahead {
    pub(super) file: String,
    /// A clause that says what only this snapshot has.
    pub(super) contents: String,
}

/// Returns the newest snapshot that is ahead of the cluster. If one `was_ahead`, its age does not clear it.
/// This blocks its thread.
///
/// # Errors
/// The disk cannot be read, or the answer needs a quorum and there is none.
pub(super) async fn find_ahead(
    meta: &Meta<RealEnv>,
    rescue_dir: &Path,
    was_ahead: bool,
) -> anyhow::Result<Option<Ahead>> {
    let snapshots = names::list(rescue_dir)?;
    'positions: for duplicates in snapshots.chunk_by(|a, b| a.0 == b.0).rev() {
        let mut failure = None;
        for (_, path) in duplicates.iter().rev() {
            match compare(meta, path, was_ahead).await {
                Ok(None) => continue 'positions,
                Ok(Some(contents)) => return Ok(Some(Ahead::at(path, contents))),
                Err(error) if error.is::<Fault>() => return Err(error),
                Err(error) => failure = Some((path, error)),
            }
        }
        let Some((path, error)) = failure else { continue };
        if error.is::<io::Error>() {
            let path = path.display();
            return Err(error.context(format!("cannot read {path}; move it away if this lasts")));
        }
        // A newer build may have written the file, and then only its name can be compared.
        meta.reach(Latest).await?;
        if was_ahead || duplicates[0].0 > meta.applied() {
            let contents = format!("this build cannot read its names ({error:#})");
            return Ok(Some(Ahead::at(path, contents)));
        }
        warn!(path = %path.display(), err = %format_args!("{error:#}"), "replacing the damaged names of a rescue copy");
    }
    Ok(None)
}

impl Ahead {
    fn at(path: &Path, contents: String) -> Self {
        Self { file: path.display().to_string(), contents }
    }
}

async fn compare(
    meta: &Meta<RealEnv>,
    path: &Path,
    was_ahead: bool,
) -> anyhow::Result<Option<String>> {
    let keys = names::keys(meta.env());
    let mut lineage = Lineage::default();
    let collect = async |rows: Rows| {
        recovery::check_rows(&rows, true).map_err(|fault| anyhow::anyhow!(fault.detail))?;
        lineage.extend(rows);
        Ok(())
    };
    backup_file::read(&File::open(path)?, path, &keys, collect).await?;
    let lineage = Arc::new(lineage);

    // An ordinary restart needs no quorum. A joining peer, or one that lost an unsynced tail, must catch up.
    for freshness in [Local, Latest] {
        let lineage = Arc::clone(&lineage);
        let is_behind = move |state: &dyn Source| {
            Ok(lineage.is_contained_in(state)? || (!was_ahead && lineage.is_outlived_by(state)?))
        };
        if meta.read(freshness, is_behind).await? {
            return Ok(None);
        }
    }
    let own = Arc::clone(&lineage);
    let shared = meta.read(Local, move |state| own.shared_checkpoint(state)).await?;
    let (mut count, mut newest) = (0, None::<WallTime>);
    let tally = async |rows: Rows| {
        let lineage = Arc::clone(&lineage);
        let times = meta.read(Local, move |state| lineage.lacking(state, shared, &rows)).await?;
        count += times.len();
        newest = newest.max(times.into_iter().max());
        Ok(())
    };
    backup_file::read(&File::open(path)?, path, &keys, tally).await.context("it has changed")?;
    let files = if count == 1 { "file or version" } else { "files or versions" };
    Ok(newest.map(|newest| {
        format!(
            "it names {count} {files} that the cluster lacks, saved up to {}",
            time_text(newest)
        )
    }))
}
