//! Makes path grants follow their files and folders, by the rules for links in `sharing/moves.rs`.
//!
//! Three rules differ. A folder that only loses its files stays shared, so that recipients can add
//! more. A grant does not follow a file that replaces another, whose history it would reveal.
//! For the same reason, a grant drops to read access under the name of a deleted file or folder.

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::{FORMER_KEYS_MAX, FORMER_VERSIONS_MAX, PATH_RECIPIENTS_MAX};
use protocol_base::{Cid, Codec};

use super::scope_of;
use crate::metadata::access::Access;
use crate::metadata::apply::sharing::moves::{counterpart, folders_of, has_objects, is_file};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::rows::{self, Departure, FormerKey, MarkerRemoval, SharedPath};
use crate::metadata::path_grant::{PathGrant, PathGrantOp, query};
use crate::metadata::{keys, table};

impl Step<'_> {
    /// Resumes or ends the grants on a name that exists again, and those on its folders.
    pub(crate) fn settle_written_grants(&mut self, name: &ObjectName, op: &Op) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        if !self.draft_has(&rows::bucket_count(bucket))? || self.existed_before(name)? {
            return Ok(());
        }
        let Some(new) = self.current(bucket, key)? else { return Ok(()) };
        let mut resumed = Vec::new();
        let mut ended = Vec::new();
        for shared_key in folders_of(key).chain(is_file(key).then_some(key.as_str())) {
            let row = rows::path(bucket, shared_key);
            let Some(mut path) = self.get::<SharedPath>(&row)? else { continue };
            if let Some(absence) = path.absence.take() {
                let is_back = self.is_return(&absence, &new, op)
                    || Bugs::injected().has(Bug::ShareOutlivesFile);
                let list = if is_back { &mut resumed } else { &mut ended };
                list.extend(query::load(&self.draft, &path.ids)?);
                // The folder is no longer moving, but its marker may still be gone.
                let marker = path.departure.marker.and(Some(MarkerRemoval::NotRestored));
                self.drop_grant_successor(bucket, &mut path.departure);
                path.departure = Departure { marker, ..Departure::default() };
            } else if shared_key != key.as_str() {
                continue;
            }
            if shared_key == key.as_str() {
                path.departure.marker = None;
            }
            self.set(row, &path)?;
        }
        self.enable_path_grants(&resumed)?;
        self.remove_path_grants(&ended)
    }

    /// Moves or suspends the grants on a removed name, and on the folders that went with it.
    pub(crate) fn settle_removed_grants(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        if !self.draft_has(&rows::bucket_count(&name.bucket))? || !self.existed_before(name)? {
            return Ok(());
        }
        if is_file(&name.key) {
            self.settle_shared_file(name, new_name)?;
        }
        self.settle_shared_folders(name, new_name)
    }

    pub(crate) fn existed_before(
        &self,
        ObjectName { bucket, key }: &ObjectName,
    ) -> Result<bool, Stop> {
        Ok(self.draft.base().get(&keys::object(bucket, key))?.is_some())
    }

    fn settle_shared_file(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        let row = rows::path(&name.bucket, name.key.as_str());
        let Some(mut path) = self.get::<SharedPath>(&row)? else { return Ok(()) };
        let grants = query::load(&self.draft, &path.ids)?;
        if let Some(to) = new_name.filter(|to| to.bucket == name.bucket && is_file(&to.key))
            && !self.existed_before(to)?
            && self.may_lead_to(&to.bucket, &scope_of(&to.key))?
        {
            let mut budget = FORMER_VERSIONS_MAX;
            path.departure.has_private_history = self.has_private_history(
                &path.former_keys,
                &to.bucket,
                to.key.as_str(),
                false,
                &mut budget,
            )?;
            return self.move_path_grants(grants, path, &to.bucket, &to.key);
        }
        path.absence = Some(self.file_absence(name, new_name)?.unwrap_or_default());
        self.set(row, &path)?;
        self.disable_path_grants(&grants)
    }

    fn settle_shared_folders(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let mut suspended = Vec::new();
        let mut budget = FORMER_VERSIONS_MAX;
        for folder in folders_of(key) {
            let row = rows::path(bucket, folder);
            let Some(mut path) = self.get::<SharedPath>(&row)? else { continue };
            if path.departure.successor.is_some()
                && !path.departure.is_moving(self.at)
                && !self.continues_move(path.departure.last_move)
            {
                self.drop_grant_successor(bucket, &mut path.departure);
                self.set(row.clone(), &path)?;
            }
            let departure = &mut path.departure;
            if folder == key.as_str() {
                departure.marker = Some(match new_name {
                    Some(_) => MarkerRemoval::Moved,
                    None => MarkerRemoval::Deleted,
                });
            }
            let mut is_leaving = departure.marker.is_some();
            if let Some(to) = new_name.filter(|to| to.bucket == *bucket)
                && let Some(other) = counterpart(folder, key, &to.key)
                && !other.starts_with(folder)
                && (departure.successor.as_deref() == Some(other)
                    || !has_objects(self.draft.base(), bucket, other, other)?)
            {
                if departure.successor.as_deref() != Some(other) {
                    self.drop_grant_successor(bucket, departure);
                    self.set(rows::predecessor(bucket, other), &folder)?;
                    departure.successor = Some(other.to_owned());
                    departure.has_private_history = self.has_private_history(
                        &path.former_keys,
                        bucket,
                        other,
                        false,
                        &mut budget,
                    )?;
                }
                departure.last_move = Some(self.at);
                is_leaving = true;
            }
            if !is_leaving {
                continue;
            }
            path.absence = self.folder_absence(folder, name)?;
            if let Some(absence) = &mut path.absence {
                // No save removes a folder's marker.
                if path.departure.marker.is_some_and(|it| it != MarkerRemoval::NotRestored)
                    && !self.save.makes_backup
                {
                    absence.drive_user = None;
                }
                suspended.extend(query::load(&self.draft, &path.ids)?);
            }
            self.set(row, &path)?;
        }
        self.disable_path_grants(&suspended)
    }

    /// Returns whether the file or folder `key` had versions before this command, other than those
    /// that the shared item left there. `budget` is the number of versions that may still be read.
    /// If `is_restored`, the current versions are the shared item's too.
    fn has_private_history(
        &self,
        former_keys: &[FormerKey],
        bucket: &BucketName,
        key: &str,
        is_restored: bool,
        budget: &mut usize,
    ) -> Result<bool, Stop> {
        let versions = keys::Key::of(keys::table::VERSION).terminated(bucket.as_str());
        let is_folder = key.ends_with('/');
        let prefix = if is_folder { versions.text(key) } else { versions.terminated(key) };
        let hash = hash_of(key);
        let left_at = former_keys.iter().find(|it| it.hash == hash).map(|it| it.left_at);
        // A file's newest version comes first, so it decides alone.
        let limit = if is_restored || (is_folder && left_at.is_some()) { *budget + 1 } else { 1 };
        let found = table::rows(self.draft.base(), &prefix.end(), None, limit)?;
        let mut is_private = found.len() > *budget;
        *budget = budget.saturating_sub(found.len());
        let mut previous_key = None;
        for (row, _) in &found {
            // Keys hold the complement of the version number.
            let version = !table::number_in(row)?;
            // A terminator and the number follow the name.
            let name = row.get(1..row.len().saturating_sub(9)).unwrap_or_default();
            let is_newest = previous_key.replace(name) != Some(name);
            let is_exempt = is_restored
                && is_newest
                && self.draft_has(&keys::Key::of(keys::table::OBJECT).bytes(name).end())?;
            is_private |= !is_exempt && left_at.is_none_or(|left_at| version > left_at);
        }
        Ok(is_private)
    }

    /// Applies [`PathGrantOp::Follow`]. The grants stay with a folder that still has objects.
    pub(super) fn follow_shared_folder(
        &mut self,
        bucket: &BucketName,
        from: &ObjectKey,
        to: Option<&str>,
    ) -> Result<Outcome, Stop> {
        if is_file(from) {
            return Err(invalid("the name of a folder must end in a slash"));
        }
        let folder = from.as_str();
        self.authorize_mover(bucket, folder)?;
        let Some(path) = self.get::<SharedPath>(&rows::path(bucket, folder))? else {
            return Ok(Outcome::Done);
        };
        if has_objects(&self.draft, bucket, folder, folder)? {
            return Ok(Outcome::Done);
        }
        let grants = query::load(&self.draft, &path.ids)?;
        // After a merge into an existing folder, the grants would reveal that folder's files.
        let successor = to.filter(|_| path.departure.successor.as_deref() == to);
        let to = if let Some(key) = successor.and_then(|text| ObjectKey::new(text).ok())
            && has_objects(&self.draft, bucket, key.as_str(), key.as_str())?
            && self.may_lead_to(bucket, &scope_of(&key))?
        {
            self.move_path_grants(grants, path, bucket, &key)?;
            Some(String::from(key))
        } else {
            self.remove_path_grants(&grants)?;
            None
        };
        self.audit(PathGrantOp::Follow { bucket: bucket.clone(), from: from.clone(), to }.into())?;
        Ok(Outcome::Done)
    }

    /// Moves a grant back to a former key that a restore has filled again.
    pub(crate) fn return_grant(&mut self, grant: PathGrant, key: &ObjectKey) -> Result<(), Stop> {
        let bucket = grant.bucket.clone();
        let mut path = query::path_of(&self.draft, &grant)?;
        let mut budget = FORMER_VERSIONS_MAX;
        path.departure.has_private_history =
            self.has_private_history(&path.former_keys, &bucket, key.as_str(), true, &mut budget)?;
        self.move_path_grants(vec![grant], path, &bucket, key)
    }

    /// Moves grants to a file or folder that exists. The grants that it already has take precedence.
    fn move_path_grants(
        &mut self,
        grants: Vec<PathGrant>,
        origin: SharedPath,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<(), Stop> {
        self.remove_path_grants(&grants)?;
        let row = rows::path(bucket, key.as_str());
        let mut path = self.get::<SharedPath>(&row)?.unwrap_or_default();
        let present = query::load(&self.draft, &path.ids)?;
        if present.is_empty() {
            let editable = grants.iter().find(|grant| grant.access == Access::Write);
            let left = editable
                .map(|grant| FormerKey { hash: hash_of(grant.key.as_str()), left_at: self.index });
            path.former_keys =
                left.into_iter().chain(origin.former_keys).take(FORMER_KEYS_MAX).collect();
        }
        let mut moved = Vec::new();
        for mut grant in grants {
            if origin.departure.has_private_history {
                grant.access = Access::Read;
            }
            if path.ids.len() < PATH_RECIPIENTS_MAX
                && present.iter().all(|other| other.recipient != grant.recipient)
            {
                self.record_arrival(bucket, grant.id, grant.key.as_str(), Some(&row))?;
                let grant = self.with_free_name(PathGrant { key: key.clone(), ..grant })?;
                path.ids.insert(grant.id);
                self.insert_path_grant(&grant)?;
                moved.push(grant);
            }
        }
        self.set(row, &path)?;
        self.enable_path_grants(&moved)
    }
}

fn hash_of(key: &str) -> Cid {
    Cid::of(Codec::Raw, key.as_bytes())
}
