//! Finds the newest metadata on the disks of an export, and lists its objects and pins.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use futures::executor::block_on;
use node_drivers::disk::OfflineDatabase;
use node_runtime::env::{Database, DiskError, Map, MapReader};
use node_services::meta::recovery;
use protocol_base::index::key_after;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Cid, WallTime};
use protocol_metadata::backup::Rows;
use protocol_metadata::metadata::lineage::NameRow;
use protocol_metadata::metadata::rescue::NAME_TABLES;
use protocol_metadata::metadata::s3::{self, Attributes};
use protocol_metadata::metadata::{
    BucketName, ListQuery, NamedObject, Pin, Source, SourceError, query,
};
use tracing::warn;

use super::sources::SourceDir;
use crate::daemon::backup_file::{self, BackupKeys};
use crate::daemon::encryption::KeyFile;
use crate::daemon::file_system::may_exist;
use crate::daemon::rescue::{self, RESCUE};
use crate::daemon::{snapshots, time_text};

/// The directory of the pins. No bucket can have this name.
const PINS: &str = "_pins";

/// A current object or a pin.
#[derive(Debug)]
pub(super) struct Entry {
    /// `BUCKET/KEY`, which may not be a valid path.
    pub(super) name: String,
    pub(super) root: Cid,
    pub(super) modified: WallTime,
    pub(super) attributes: Attributes,
    /// Whether other keys need this name for a directory.
    pub(super) has_children: bool,
}

/// A place that has names.
enum Candidate<'a> {
    Database(&'a SourceDir),
    Backup(PathBuf),
}

/// The tables of [`NAME_TABLES`], in a temporary database.
pub(super) struct Names {
    rows: OfflineDatabase,
    /// Says where the names come from.
    pub(super) origin: String,
    /// False if a place that may have newer names was unreadable.
    pub(super) are_newest: bool,
    /// The number of versions with content that are not current.
    pub(super) left_out: u64,
}

/// What the rows of the names add up to.
#[derive(Default)]
struct Tally {
    objects: u64,
    versions: u64,
    last_change: Option<WallTime>,
}

impl Tally {
    /// A row that cannot be decoded is skipped, because the export may not need it.
    fn add(&mut self, page: &Rows) {
        for row in page.iter().filter_map(|(key, value)| NameRow::decode(key, value).ok()?) {
            match row {
                NameRow::Current => self.objects += 1,
                NameRow::Version(version) => {
                    self.versions += u64::from(!version.is_delete_marker());
                    self.last_change = self.last_change.max(Some(version.modified));
                }
                NameRow::Pin(pin) => self.last_change = self.last_change.max(Some(pin.created)),
            }
        }
    }
}

impl Names {
    /// Loads the names into a new database in `dir`. They come from `backup`, which may also be a data directory among
    /// the sources, or else are the newest readable ones.
    pub(super) fn load(
        sources: &[SourceDir],
        backup: Option<&Path>,
        keys: &[KeyFile],
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let candidates = match backup {
            Some(path) => match sources.iter().find(|source| source.path == path) {
                Some(source) => vec![(0, Candidate::Database(source))],
                None => vec![(0, Candidate::Backup(path.to_owned()))],
            },
            None => candidates(sources)?,
        };
        for (position, candidate) in &candidates {
            let rows = OfflineDatabase::temporary(dir, &[Map::Metadata])?;
            let tally = &mut Tally::default();
            let (path, loaded) = match candidate {
                Candidate::Database(source) => (&source.path, copy_database(source, &rows, tally)),
                Candidate::Backup(path) => (path, copy_backup(path, sources, keys, &rows, tally)),
            };
            match loaded.with_context(|| format!("cannot read the names in {}", path.display())) {
                Ok(origin) => {
                    let are_newest = *position == candidates[0].0;
                    let left_out = tally.versions.saturating_sub(tally.objects);
                    return Ok(Self { rows, origin, are_newest, left_out });
                }
                Err(error) if candidates.len() == 1 => return Err(error),
                Err(error) => warn!("{error:#}"),
            }
            drop(rows);
            fs::remove_dir_all(dir)?;
        }
        bail!(
            "these directories have no readable names; add a peer's data directory, or give a metadata backup with --from. A blocks directory has names from feature level 5"
        )
    }

    pub(super) const fn entries(&self) -> Entries<'_> {
        Entries { names: self, page: VecDeque::new(), cursor: Cursor::BucketAfter(None) }
    }
}

/// Returns the places with names and their log positions, newest first.
fn candidates(sources: &[SourceDir]) -> anyhow::Result<Vec<(u64, Candidate<'_>)>> {
    let mut found = Vec::new();
    for source in sources {
        if may_exist(&source.path.join("metadata")) {
            let position = read_database(source, |_, last_index| Ok(last_index + 1));
            found.push((position.unwrap_or(u64::MAX), Candidate::Database(source)));
        }
        let hourly = snapshots::list(&source.path).into_iter().rev().map(|path| (0, path));
        let rescued = rescue::names::list(&source.path.join(RESCUE))?;
        if let [(oldest, path), .., (newest, _)] = &rescued[..]
            && oldest != newest
        {
            warn!(path = %path.display(), "earlier names, kept after a recovery or a pause of garbage collection, may list more files; export them with --from");
        }
        let backups = rescued.into_iter().chain(hourly);
        found.extend(backups.map(|(position, path)| (position, Candidate::Backup(path))));
    }
    found.sort_by_key(|(position, _)| std::cmp::Reverse(*position));
    Ok(found)
}

fn read_database<T>(
    source: &SourceDir,
    read: impl FnOnce(&dyn Source, u64) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let database =
        OfflineDatabase::read_only(&source.path, Database::Metadata, source.cipher.clone())?;
    recovery::read_latest(&database, read)?
}

fn copy_database(
    source: &SourceDir,
    rows: &OfflineDatabase,
    tally: &mut Tally,
) -> anyhow::Result<String> {
    read_database(source, |state, _| {
        let mut copy = |table: u8| -> anyhow::Result<()> {
            let mut from = Some(Bytes::from(vec![table]));
            while let Some(start) = from {
                let page = state.scan(&start, Some(&[table + 1]), LIST_ROWS_MAX)?;
                from = page.last().map(|(key, _)| key_after(key));
                tally.add(&page);
                store(rows, &page)?;
            }
            Ok(())
        };
        NAME_TABLES.into_iter().try_for_each(&mut copy)?;
        if let Err(error) = copy(NameRow::VERSION_TABLE) {
            warn!("cannot count the older versions: {error:#}");
        }
        Ok(format!("The names are from the metadata in {}.", source.path.display()))
    })
}

fn copy_backup(
    path: &Path,
    sources: &[SourceDir],
    keys: &[KeyFile],
    rows: &OfflineDatabase,
    tally: &mut Tally,
) -> anyhow::Result<String> {
    let mut read = |secret, data_key| {
        let keys = BackupKeys { secret, data_key, is_required: false };
        let consume = async |page: Rows| {
            recovery::check_rows(&page, true)?;
            tally.add(&page);
            Ok(store(rows, &page)?)
        };
        block_on(backup_file::read(&File::open(path)?, path, &keys, consume))
    };
    // A wrong key fails at the header, before any row is stored.
    let mut header = read(None, None);
    for key in keys {
        header = header.or_else(|_| read(Some(key.secret.clone()), None));
    }
    for cipher in sources.iter().filter_map(|source| source.cipher.as_ref()) {
        header = header.or_else(|_| read(None, Some(cipher.data_key().clone())));
    }
    let header = header?;
    ensure!(
        sources.iter().filter_map(|source| source.cluster).all(|it| it == header.cluster),
        "they belong to another cluster than the disks"
    );
    // A peer that is out of date writes old names into a new snapshot, so the header's time would mislead.
    Ok(format!(
        "The names are from {}. Changes after {} are not included.",
        path.display(),
        time_text(tally.last_change.unwrap_or(header.created))
    ))
}

fn store(rows: &OfflineDatabase, page: &Rows) -> Result<(), DiskError> {
    let is_name = |key: &Bytes| key.first().is_some_and(|table| NAME_TABLES.contains(table));
    let mut names = page.iter().filter(|(key, _)| is_name(key));
    names.try_for_each(|(key, value)| rows.put(Map::Metadata, key, value))
}

impl Source for Names {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        self.rows.get(Map::Metadata, key).map_err(|error| SourceError { detail: error.to_string() })
    }

    fn scan(&self, from: &[u8], until: Option<&[u8]>, limit: usize) -> Result<Rows, SourceError> {
        let rows = self.rows.scan(Map::Metadata, from, until, limit);
        rows.map_err(|error| SourceError { detail: error.to_string() })
    }
}

/// Lists the objects of each bucket, and then the pins.
pub(super) struct Entries<'a> {
    names: &'a Names,
    page: VecDeque<Entry>,
    cursor: Cursor,
}

enum Cursor {
    BucketAfter(Option<BucketName>),
    ObjectsAfter(BucketName, Option<String>),
    PinAfter(Option<Pin>),
    End,
}

impl Entries<'_> {
    pub(super) fn next(&mut self) -> Result<Option<Entry>, SourceError> {
        while self.page.is_empty() {
            self.cursor = match std::mem::replace(&mut self.cursor, Cursor::End) {
                Cursor::BucketAfter(last) => {
                    match query::buckets(self.names, last.as_ref(), 1)?.pop() {
                        Some(bucket) => Cursor::ObjectsAfter(bucket.name, None),
                        None => Cursor::PinAfter(None),
                    }
                }
                Cursor::ObjectsAfter(bucket, after) => self.read_objects(bucket, after)?,
                Cursor::PinAfter(last) => self.read_pin(last.as_ref())?,
                Cursor::End => return Ok(None),
            };
        }
        Ok(self.page.pop_front())
    }

    fn read_objects(
        &mut self,
        bucket: BucketName,
        after: Option<String>,
    ) -> Result<Cursor, SourceError> {
        let listing =
            query::list(self.names, &bucket, &ListQuery { after, ..ListQuery::default() })?;
        for NamedObject { name, object } in listing.objects {
            let Some(content) = object.content else { continue };
            let key = name.key.as_str();
            let children =
                ListQuery { prefix: format!("{key}/"), limit: 1, ..ListQuery::default() };
            self.page.push_back(Entry {
                name: format!("{bucket}/{key}"),
                root: content.root,
                modified: object.modified,
                attributes: s3::query::attributes(self.names, &bucket, &name.key, object.version)?,
                has_children: !query::list(self.names, &bucket, &children)?.objects.is_empty(),
            });
        }
        Ok(match listing.next {
            Some(next) => Cursor::ObjectsAfter(bucket, Some(next)),
            None => Cursor::BucketAfter(Some(bucket)),
        })
    }

    fn read_pin(&mut self, last: Option<&Pin>) -> Result<Cursor, SourceError> {
        let after = last.map(|pin| (&pin.root, &pin.user));
        let Some(pin) = query::pins(self.names, after, 1)?.pop() else { return Ok(Cursor::End) };
        // Several users can pin one root.
        if last.is_none_or(|last| last.root != pin.root) {
            self.page.push_back(Entry {
                name: format!("{PINS}/{}", pin.root),
                root: pin.root,
                modified: pin.created,
                attributes: Attributes::default(),
                has_children: false,
            });
        }
        Ok(Cursor::PinAfter(Some(pin)))
    }
}
