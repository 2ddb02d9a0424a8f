//! Keeps links and path grants from following a folder to one that has other files.
//!
//! A folder's *successor* is the new folder that its objects are moving to. Each successor has a
//! row that names its predecessor, so that any other write there can end the succession.

use super::moves::{counterpart, folders_of, is_file};
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::files::rows::{self as link_rows, LinkTarget};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::path_grant::rows::{self as grant_rows, Departure, MarkerRemoval, SharedPath};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys, table};

impl Step<'_> {
    /// Drops the successors above a written name, unless the write is part of their folder's move.
    pub(super) fn settle_successors(&mut self, name: &ObjectName, op: &Op) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let has_links = self.has_links(bucket)?;
        let has_grants = self.draft_has(&grant_rows::bucket_count(bucket))?;
        if !has_links && !has_grants {
            return Ok(());
        }
        let Some(new) = self.current(bucket, key)? else { return Ok(()) };
        let old: Option<ObjectVersion> = table::get(self.draft.base(), &keys::object(bucket, key))?;
        let root = |version: &ObjectVersion| version.content.as_ref().map(|it| it.root);
        let is_unchanged = old.is_some_and(|old| root(&old) == root(&new));
        // Two-way sync creates the markers of a renamed folder's subfolders instead of moving them.
        let is_marker = !is_file(key) && new.size() == 0;
        for folder in folders_of(key) {
            let is_harmless = |predecessor: &str| {
                if let Op::Move { from, .. } = op {
                    from.bucket == *bucket
                        && counterpart(predecessor, &from.key, key) == Some(folder)
                } else {
                    is_unchanged || is_marker
                }
            };
            if has_links
                && let Some(from) = self.get::<String>(&link_rows::predecessor(bucket, folder))?
                && !is_harmless(&from)
                && !self.has_moved_marker(bucket, &from, folder)?
                && let Some(mut target) =
                    self.get::<LinkTarget>(&link_rows::target(bucket, &from))?
            {
                self.drop_link_successor(bucket, &mut target);
                self.set(link_rows::target(bucket, &from), &target)?;
            }
            if has_grants
                && let Some(from) = self.get::<String>(&grant_rows::predecessor(bucket, folder))?
                && !is_harmless(&from)
                && let Some(mut path) = self.get::<SharedPath>(&grant_rows::path(bucket, &from))?
                // A moved marker shows a rename, so the write went to the shared folder itself.
                && path.departure.marker != Some(MarkerRemoval::Moved)
            {
                self.drop_grant_successor(bucket, &mut path.departure);
                self.set(grant_rows::path(bucket, &from), &path)?;
            }
        }
        Ok(())
    }

    /// Returns whether only `to` had a marker before this command, as after a rename of `from`.
    fn has_moved_marker(&self, bucket: &BucketName, from: &str, to: &str) -> Result<bool, Stop> {
        let (Ok(from), Ok(to)) = (ObjectKey::new(from), ObjectKey::new(to)) else {
            return Ok(false);
        };
        let marker = |key| self.draft.base().get(&keys::object(bucket, key));
        Ok(marker(&from)?.is_none() && marker(&to)?.is_some())
    }

    /// Ends the succession of a folder with links. The caller stores or deletes `target`.
    pub(super) fn drop_link_successor(&mut self, bucket: &BucketName, target: &mut LinkTarget) {
        if let Some(successor) = target.successor.take() {
            self.delete(link_rows::predecessor(bucket, &successor));
        }
    }

    /// Ends the succession of a folder with grants. The caller stores or deletes `departure`.
    pub(super) fn drop_grant_successor(&mut self, bucket: &BucketName, departure: &mut Departure) {
        if let Some(successor) = departure.successor.take() {
            self.delete(grant_rows::predecessor(bucket, &successor));
        }
    }
}
