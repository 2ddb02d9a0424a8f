//! The part of a bucket's history that the editors of a share see, from feature level 5.
//!
//! An editor sees an earlier version only if it was current in the shared file or folder while they
//! could edit. Each version records that in its own `Audience`, so the answer survives renames
//! and the removal of other versions. [`SharedHistory`] hides the other rows from every query.

use core::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::SCAN_ROWS;
use protocol_base::limits::cost::PAGE_COST_MAX;
use protocol_base::{Fault, Kind};

use super::query::load;
use super::rows::{self, Audience, SharedPath};
use crate::metadata::name::ObjectKey;
use crate::metadata::policy::Rights;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::trash::lineage::Position;
use crate::metadata::trash::{self, Point, TrashRefusal};
use crate::metadata::{keys, query, s3, table};

/// Cost of the lookups that find a row to be hidden. Its key and a permission check add to it.
const HIDDEN_ROW_COST: usize = 256;

/// The origin of a shared item, and the start of the requester's history in it. Without a start,
/// they see all of it.
type Window = (u64, Option<Position>);

/// The metadata without the versions, trash and changes that precede a requester's shares in one
/// bucket. It hides nothing from a requester who may read the history without a share.
pub struct SharedHistory<'a> {
    source: &'a dyn Source,
    rights: &'a Rights,
    /// The windows of the paths that were looked up.
    by_path: RefCell<BTreeMap<String, Option<Window>>>,
    /// The cost of the hidden rows that scans have skipped.
    skipped_cost: Cell<usize>,
}

/// Returns the folders of a key, outermost first, and the key itself.
pub(in crate::metadata) fn paths_to(key: &str) -> impl Iterator<Item = &str> {
    let folders = key.match_indices('/').map(|(slash, _)| &key[..=slash]);
    folders.chain((!key.ends_with('/')).then_some(key))
}

impl<'a> SharedHistory<'a> {
    #[must_use]
    pub fn new(source: &'a dyn Source, rights: &'a Rights) -> Self {
        Self { source, rights, by_path: RefCell::default(), skipped_cost: Cell::new(0) }
    }

    /// Returns the refusal for a query that failed because it met too many hidden rows.
    ///
    /// A shorter page is no alternative, because its cursor would name a hidden file. The kind is
    /// `Denied`, with which two-way sync continues without the trash, as it does for a reader.
    pub fn check_cost(&self) -> Result<(), Fault> {
        if self.skipped_cost.get() <= PAGE_COST_MAX {
            return Ok(());
        }
        let detail = "too much of this history is older than your share; choose a smaller folder, \
                      or ask its owner to restore the files";
        Err(Fault::new(Kind::Denied, detail))
    }

    /// Checks that the requester's history of a key or prefix reaches back to a point.
    pub fn check_time(
        &self,
        key: &str,
        to: Point,
    ) -> Result<Result<(), TrashRefusal>, SourceError> {
        let start = self.starts(key)?.into_values().min();
        let bucket = self.rights.bucket().name.clone();
        Ok(match start {
            Some((start, index)) if to.precedes((start, index)) => {
                Err(TrashRefusal::BeforeHistory { bucket, start })
            }
            Some(_) | None => Ok(()),
        })
    }

    /// Returns where the history of a key starts in each shared item that holds it, by origin. The
    /// result is empty if nothing is hidden.
    pub(in crate::metadata) fn starts(
        &self,
        key: &str,
    ) -> Result<BTreeMap<u64, Position>, SourceError> {
        let mut starts = BTreeMap::new();
        if self.rights.reads_history_by_share(key) && !Bugs::injected().has(Bug::ShareAllHistory) {
            for path in paths_to(key) {
                match self.window(path)? {
                    Some((origin, Some(start))) => _ = starts.insert(origin, start),
                    Some((_, None)) => return Ok(BTreeMap::new()),
                    None => {}
                }
            }
        }
        Ok(starts)
    }

    fn window(&self, path: &str) -> Result<Option<Window>, SourceError> {
        if let Some(window) = self.by_path.borrow().get(path) {
            return Ok(*window);
        }
        let row = rows::path(&self.rights.bucket().name, path);
        let shared = table::get::<SharedPath>(self.source, &row)?.filter(|it| it.absence.is_none());
        let grants = load(self.source, &shared.unwrap_or_default().ids)?;
        let own = grants.iter().filter(|grant| self.rights.edits_through(grant));
        let start = own.map(|grant| grant.history_start).min();
        let window = start.map(|start| (grants[0].origin(), start));
        // A scan meets each folder many times, but has too many files to remember.
        if path.ends_with('/') || !grants.is_empty() {
            self.by_path.borrow_mut().insert(path.to_owned(), window);
        }
        Ok(window)
    }

    /// Hides the result of a lookup in the whole history, which unlike a scan skips no rows.
    pub fn filter(
        &self,
        key: &ObjectKey,
        found: Option<s3::Version>,
    ) -> Result<Option<s3::Version>, SourceError> {
        let Some(found) = found else { return Ok(None) };
        Ok(self.shows_version(key, found.object.version)?.then_some(found))
    }

    fn shows_version(&self, key: &ObjectKey, version: u64) -> Result<bool, SourceError> {
        let starts = self.starts(key.as_str())?;
        let bucket = &self.rights.bucket().name;
        let was_shared = |Audience { index, origins }: Audience| {
            starts.iter().any(|(origin, start)| start.1 < index && origins.contains(origin))
        };
        Ok(starts.is_empty()
            || table::get(self.source, &rows::audience(bucket, key, version))?
                .is_some_and(was_shared)
            || query::object(self.source, bucket, key)?.is_some_and(|it| it.version == version))
    }

    /// The indexes of the trash and of changes are hidden too, because a cursor can name their keys.
    fn shows(&self, row: &[u8]) -> Result<bool, SourceError> {
        let bucket = self.rights.bucket();
        let key_under = |prefix: Vec<u8>| {
            let name = row.strip_prefix(prefix.as_slice())?.split(|byte| *byte == 0).next()?;
            ObjectKey::new(str::from_utf8(name).ok()?).ok()
        };
        if let Some(key) = key_under(s3::keys::versions_in(&bucket.name)) {
            // Keys hold the complement of the version number.
            self.shows_version(&key, !table::number_in(row)?)
        } else if let Some(key) = key_under(keys::deleted_objects(&bucket.name)) {
            let marker = query::versions(self.source, &bucket.name, &key, None, 1)?.pop();
            marker.map_or(Ok(false), |marker| self.shows_version(&key, marker.version))
        } else if let Some(key) = key_under(trash::rows::changes_in(bucket).end()) {
            self.shows_record(&key, table::number_in(row)?)
        } else if let Some(key) = key_under(trash::rows::reuses_in(bucket).end()) {
            self.shows_version(&key, !table::number_in(row)?)
        } else if let Some(folder) = key_under(trash::rows::arrivals_in(bucket).end()) {
            self.shows_record(&folder, !table::number_in(row)?)
        } else {
            Ok(true)
        }
    }

    fn shows_record(&self, key: &ObjectKey, index: u64) -> Result<bool, SourceError> {
        Ok(self.starts(key.as_str())?.into_values().map(|(_, start)| start).min() < Some(index))
    }
}

impl Source for SharedHistory<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, SourceError> {
        match self.source.get(key)? {
            Some(_) if self.rights.has_shares() && !self.shows(key)? => Ok(None),
            found => Ok(found),
        }
    }

    /// Cost: a few reads for each row of history, including hidden ones. See [`Self::check_cost`].
    fn scan(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, SourceError> {
        if !self.rights.has_shares() {
            return self.source.scan(from, until, limit);
        }
        let mut shown = Vec::new();
        let mut from = from.to_vec();
        let mut batch = limit;
        while shown.len() < limit {
            let page = self.source.scan(&from, until, batch)?;
            let next = page.get(batch - 1).map(|(last, _)| keys::next(last.to_vec()));
            for (row, value) in page {
                if shown.len() == limit {
                    break;
                }
                if self.shows(&row)? {
                    shown.push((row, value));
                } else {
                    let cost = HIDDEN_ROW_COST + row.len() + self.rights.check_cost();
                    self.skipped_cost.set(self.skipped_cost.get() + cost);
                    self.check_cost().map_err(|fault| SourceError { detail: fault.detail })?;
                }
            }
            let Some(next) = next else { break };
            from = next;
            batch = batch.saturating_mul(2).min(SCAN_ROWS);
        }
        Ok(shown)
    }
}

impl core::fmt::Debug for SharedHistory<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("SharedHistory").finish_non_exhaustive()
    }
}
