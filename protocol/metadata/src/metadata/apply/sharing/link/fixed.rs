//! Keeps each fixed link on a version with its content, and ends it when that is removed.
//!
//! Moves, saves and changes of metadata give content a new version number. The version table is
//! therefore compared before and after each command, whatever the command is.

use std::collections::BTreeMap;

use protocol_base::Cid;
use protocol_base::limits::SAVE_VERSIONS_MAX;

use crate::metadata::apply::sharing::moves::object_name;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::share::fixed::{Anchor, FixedLink};
use crate::metadata::share::{Scope, Share, keys};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys as native_keys, query};

impl Step<'_> {
    /// Fixes a new link to the current version of its file.
    pub(super) fn fix_link(&mut self, link: &Share) -> Result<(), Stop> {
        self.require_level(feature::FIXED_LINKS)?;
        if let Scope::File(key) = &link.scope
            && let Some(current) = self.current(&link.bucket, key)?
            && let Some(root) = root_of(&current)
        {
            self.increment(keys::fixed_count(&link.bucket))?;
            return self.join_anchor(link, key, root, current.version);
        }
        Err(invalid("only a link to one file can be fixed, not a folder's or a drop box"))
    }

    /// Takes a fixed link's anchor to a new name. Returns `false` if its version has not moved
    /// there, so that the link must stay.
    pub(crate) fn move_anchor(&mut self, link: &Share, to: &Scope) -> Result<bool, Stop> {
        let Some(fixed) = link.fixed(&self.draft)? else { return Ok(true) };
        let (Scope::File(key), Some(anchor)) = (to, link.anchor(&self.draft, fixed)?) else {
            return Ok(false);
        };
        // Older versions keep their numbers in a move, and the current one gets a new number.
        let older = query::version(&self.draft, &link.bucket, key, anchor.version)?;
        let current = self.current(&link.bucket, key)?;
        let Some(version) = find_content(older.iter().chain(&current), fixed.root) else {
            return Ok(false);
        };
        self.leave_anchor(link, fixed)?;
        self.join_anchor(link, key, fixed.root, version)?;
        Ok(true)
    }

    pub(super) fn delete_fixed_link(&mut self, link: &Share) -> Result<(), Stop> {
        let Some(fixed) = link.fixed(&self.draft)? else { return Ok(()) };
        self.delete(keys::fixed(link.id));
        self.decrement(keys::fixed_count(&link.bucket))?;
        self.leave_anchor(link, fixed)
    }

    fn join_anchor(
        &mut self,
        link: &Share,
        key: &ObjectKey,
        root: Cid,
        version: u64,
    ) -> Result<(), Stop> {
        let row = keys::anchor(&link.bucket, key.as_str(), root);
        let anchor = match self.get::<Anchor>(&row)? {
            Some(anchor) => Anchor { version, links: anchor.links + 1, ..anchor },
            None => Anchor { created: self.index, version, links: 1 },
        };
        self.set(row, &anchor)?;
        Ok(self.set(keys::fixed(link.id), &FixedLink { root, anchor: anchor.created })?)
    }

    fn leave_anchor(&mut self, link: &Share, fixed: FixedLink) -> Result<(), Stop> {
        let Some(mut anchor) = link.anchor(&self.draft, fixed)? else { return Ok(()) };
        anchor.links -= 1;
        let row = keys::anchor(&link.bucket, link.scope.key(), fixed.root);
        self.set_unless_empty(row, &anchor, anchor.links == 0)
    }

    /// Updates the anchors of the versions that a command removed.
    pub(crate) fn settle_anchors(&mut self) -> Result<(), Stop> {
        let mut removed: BTreeMap<ObjectName, Vec<u64>> = BTreeMap::new();
        let rows = self.draft.deleted_under(&[native_keys::table::VERSION]);
        for (name, number) in rows.filter_map(version_name) {
            removed.entry(name).or_default().push(number);
        }
        for (ObjectName { bucket, key }, numbers) in removed {
            if self.draft_has(&keys::fixed_count(&bucket))? {
                self.replace_anchored(&bucket, &key, &numbers)?;
            }
        }
        Ok(())
    }

    /// Points the anchors of a file's removed versions to recent ones with the same content, or
    /// else deletes them.
    fn replace_anchored(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        removed: &[u64],
    ) -> Result<(), Stop> {
        let mut orphaned = Vec::new();
        for number in removed {
            let old = query::version(self.draft.base(), bucket, key, *number)?;
            let Some(root) = old.as_ref().and_then(root_of) else { continue };
            let anchor = self.get::<Anchor>(&keys::anchor(bucket, key.as_str(), root))?;
            orphaned.extend(anchor.filter(|it| it.version == *number).map(|it| (root, it)));
        }
        if orphaned.is_empty() {
            return Ok(());
        }
        // A save looks equally far for the copy that lets it drop a version.
        let recent = self.newest(bucket, key, SAVE_VERSIONS_MAX)?;
        for (root, anchor) in orphaned {
            let row = keys::anchor(bucket, key.as_str(), root);
            match find_content(&recent, root) {
                Some(version) => self.set(row, &Anchor { version, ..anchor })?,
                None => self.delete(row),
            }
        }
        Ok(())
    }
}

fn root_of(version: &ObjectVersion) -> Option<Cid> {
    version.content.as_ref().map(|content| content.root)
}

/// Returns the number of the first version with this content.
fn find_content<'a>(
    versions: impl IntoIterator<Item = &'a ObjectVersion>,
    root: Cid,
) -> Option<u64> {
    versions.into_iter().find(|it| root_of(it) == Some(root)).map(|it| it.version)
}

/// Parses a key of the version table, without the table's byte.
fn version_name(row: &[u8]) -> Option<(ObjectName, u64)> {
    let (name, complement) = row.split_last_chunk::<8>()?;
    Some((object_name(name.strip_suffix(b"\0")?)?, !u64::from_be_bytes(*complement)))
}
