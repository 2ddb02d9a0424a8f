//! Moves an object to another name. From feature level 3 its older versions move with it,
//! unless they would gain a reader.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol_base::limits::{MOVE_VERSIONS_MAX, NEW_TRASH_MS};

use super::object::{NewVersion, check, no_object};
use super::upload::Release;
use crate::metadata::apply::step::authorize::on_object;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::clock::{VersionTimes, saved_at};
use crate::metadata::name::ObjectName;
use crate::metadata::notification::EventKind;
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::rows as grant_rows;
use crate::metadata::policy::{Action, access_settings};
use crate::metadata::precondition::Precondition;
use crate::metadata::principal::Principal;
use crate::metadata::s3::{Attributes, PackedAttributes, VersionId, Versioning, query};
use crate::metadata::source::Source;
use crate::metadata::value::{Bucket, Due, ObjectVersion};
use crate::metadata::{self, accounts, feature, home, keys, trash};

/// A version between its old and its new name.
struct MovedVersion {
    object: ObjectVersion,
    attributes: PackedAttributes,
    times: VersionTimes,
    audience: Option<Bytes>,
}

impl Step<'_> {
    pub(crate) fn move_object(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        from_precondition: &Precondition,
        to_precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        if from == to {
            return Err(invalid("an object cannot be moved to its own name"));
        }
        let current = self.current(&from.bucket, &from.key)?;
        let source = self.authorize_object(Action::DeleteObject, from, current.as_ref())?;
        self.authorize_source(false, from, current.as_ref())?;
        let current = current.ok_or_else(|| no_object(&from.bucket, &from.key))?;
        let attributes = self.inherited(&from.bucket, &from.key, &current)?;
        let new =
            NewVersion::of(current.clone()).ok_or_else(|| no_object(&from.bucket, &from.key))?;
        let target =
            self.authorize_write(&to.bucket, &new.described(&to.key, &attributes, Some(from)))?;
        check(from_precondition, Some(&current))?;
        check(to_precondition, self.current(&to.bucket, &to.key)?.as_ref())?;
        let saved = Some(saved_at(&self.draft, from, &current)?);
        // The source goes first, so that a rename fits in a bucket that is at its quota.
        let would_expose = self.would_expose_history(from, &source, &target)?;
        let history = if would_expose { None } else { self.movable_history(from, to, &target)? };
        match history {
            Some(history) => {
                self.record_move(from, to, &history)?;
                let older = self.take_history(from, history)?;
                self.merge_history(to, older)?;
                self.notify(EventKind::Delete, &from.bucket, &from.key, None)?;
            }
            None => _ = self.mark_deleted(&source, &from.key)?,
        }
        // The user has moved a file and deleted nothing, so a short trash period is no consent.
        if would_expose && let Some(purge) = trash::deadline(&self.draft, &from.bucket, &from.key)?
        {
            let due = Due::Object { bucket: from.bucket.clone(), key: from.key.clone() };
            self.add_due(due, purge.max(self.cluster_time().after_millis(NEW_TRASH_MS)))?;
        }
        self.record_origin(from, to, &target)?;
        let outcome = self.write(&target, &to.key, new, attributes)?;
        if self.level()? >= feature::SAVE_TIMES {
            let times = VersionTimes { saved, ..self.times(&to.bucket, &to.key, self.index)? };
            self.set_times(&to.bucket, &to.key, self.index, times)?;
        }
        Ok(outcome)
    }

    /// Returns whether an object has earlier versions, and someone could read them in `target` who
    /// cannot in `source`. Shares and links do not count, because they show no history from before
    /// a file's arrival. It applies from feature level 8.
    fn would_expose_history(
        &self,
        from: &ObjectName,
        source: &Bucket,
        target: &Bucket,
    ) -> Result<bool, Stop> {
        if source.name == target.name
            || self.level()? < feature::PRIVATE_DEFAULTS
            || self.newest(&from.bucket, &from.key, 2)?.len() < 2
        {
            return Ok(false);
        }
        let state = &self.draft;
        let (old, new) = (&source.name, &target.name);
        // A policy can open the target's history, or close the source's to some of its readers.
        if access_settings(state, old)?.policy.is_some()
            || access_settings(state, new)?.policy.is_some()
            || (home::is_private(state, old)? && !home::is_private(state, new)?)
        {
            return Ok(true);
        }
        let groups = accounts::query::grants_on(state, old)?;
        let grants = metadata::query::grants_on(state, old)?;
        let mut readers: BTreeSet<_> = grants.into_iter().map(|grant| grant.user).collect();
        readers.insert(source.owner.clone());
        let owner = Principal::of(state, self.existing_user(&target.owner)?)?;
        Ok(owner.access(state, source)?.is_none()
            || accounts::query::grants_on(state, new)?.keys().any(|it| !groups.contains_key(it))
            || metadata::query::grants_on(state, new)?.iter().any(|it| !readers.contains(&it.user)))
    }

    /// Returns all versions of `from`, newest first, or `None` if they stay under the old name.
    /// Refuses the move if they can neither move nor stay.
    fn movable_history(
        &self,
        from: &ObjectName,
        to: &ObjectName,
        target: &Bucket,
    ) -> Result<Option<Vec<ObjectVersion>>, Stop> {
        if self.level()? < feature::DATA_SAFETY || self.save.leaves_history {
            return Ok(None);
        }
        let ObjectName { bucket, key } = from;
        if self.must_leave_history(from, to)? {
            return Ok(None);
        }
        let limit = self.affordable_versions(from, Some(to), MOVE_VERSIONS_MAX)?;
        let history = self.newest(bucket, key, limit + 1)?;
        let contents = history.iter().filter(|version| !version.is_delete_marker()).count();
        let kept = match query::config(&self.draft, &target.name)?.versioning {
            Versioning::Unversioned => Some(1),
            Versioning::Native | Versioning::Enabled | Versioning::Suspended => {
                target.keep_versions.filter(|_| target.name != *bucket)
            }
        };
        let may_move = self.may_move(from, &history)?;
        if !may_move && contents <= 1 {
            return Ok(None);
        }
        let obstacle = if !may_move {
            Some("the policy does not allow s3:GetObjectVersion and s3:DeleteObjectVersion".into())
        } else if history.len() > limit {
            Some(format!("it has more than {limit} versions"))
        } else if let Some(kept) = kept {
            let needed = contents + self.displacing(to, &history, kept)?;
            let name = &target.name;
            (needed > kept as usize).then(|| {
                format!(
                    "{name}/{} would need {needed} versions and bucket {name} keeps {kept}",
                    to.key
                )
            })
        } else {
            None
        };
        let config = query::config(&self.draft, bucket)?;
        if let Some(obstacle) = obstacle {
            return match config.versioning {
                Versioning::Enabled => Ok(None),
                Versioning::Native | Versioning::Unversioned | Versioning::Suspended => {
                    Err(invalid(format!(
                        "cannot move {bucket}/{key} without losing versions: {obstacle}; to keep \
                         only the current version, copy the object and then delete it"
                    )))
                }
            };
        }
        for version in history.iter().filter(|_| config.object_lock) {
            if self.is_locked(bucket, key, version.version)? {
                return Ok(None);
            }
        }
        Ok(Some(history))
    }

    /// Moving a version reads it and removes it for good, which a policy may not allow. A share
    /// allows it within the bucket, where the owner keeps the version.
    fn may_move(&self, name: &ObjectName, history: &[ObjectVersion]) -> Result<bool, Stop> {
        let rights = self.rights(&name.bucket)?.filter(|it| it.settings().policy().is_some());
        Ok(rights.is_none_or(|rights| {
            let is_recipient = rights.edits_by_share(name.key.as_str());
            rights.distinct(history).all(|version| {
                let on = |action| on_object(action, name, Some(version));
                let removal = on(Action::DeleteObjectVersion);
                rights.check_source(&on(Action::GetObjectVersion)).is_ok()
                    && if is_recipient { !rights.denies(&removal) } else { rights.allows(&removal) }
            })
        }))
    }

    /// Counts the versions of `to`, up to `limit`, that trimming would keep in preference to one of
    /// `history`. The moved current version gets a new number, so none displaces it.
    fn displacing(
        &self,
        to: &ObjectName,
        history: &[ObjectVersion],
        limit: u32,
    ) -> Result<usize, Stop> {
        let has_content = |version: &&ObjectVersion| !version.is_delete_marker();
        let Some(oldest) = history.iter().skip(1).rfind(has_content) else { return Ok(0) };
        // As in trimming, allow for a delete marker after each version.
        let existing = self.newest(&to.bucket, &to.key, 2 * limit as usize)?;
        Ok(existing
            .iter()
            .filter(has_content)
            .filter(|version| version.version > oldest.version)
            .count())
    }

    /// Removes every version of an object, and returns all but the current one.
    fn take_history(
        &mut self,
        name: &ObjectName,
        history: Vec<ObjectVersion>,
    ) -> Result<Vec<MovedVersion>, Stop> {
        let ObjectName { bucket, key } = name;
        let mut record = self.bucket(bucket)?;
        self.set_current(&mut record, key, history.first(), None)?;
        let mut taken = Vec::with_capacity(history.len());
        for object in history {
            let times = self.times(bucket, key, object.version)?;
            let attributes = PackedAttributes::of(&self.draft, bucket, key, object.version)?;
            let audience = self.draft.get(&grant_rows::audience(bucket, key, object.version))?;
            self.drop_version(&mut record, key, &object, Release::AfterGrace)?;
            taken.push(MovedVersion { object, attributes, times, audience });
        }
        self.set_bucket_value(&record)?;
        Ok(taken.into_iter().skip(1).collect())
    }

    /// Adds versions to an object's history under their own numbers. They are private there.
    fn merge_history(
        &mut self,
        name: &ObjectName,
        versions: Vec<MovedVersion>,
    ) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let mut record = self.bucket(bucket)?;
        let keeps_markers =
            query::config(&self.draft, bucket)?.versioning != Versioning::Unversioned;
        // Interleaving two histories changes which version replaced which. Restarting the age of
        // one of them keeps lifecycle rules from expiring a version of either early.
        let restart = (!self.newest(bucket, key, 1)?.is_empty()).then(|| self.cluster_time());
        for MovedVersion { object, mut attributes, times, audience } in versions {
            // A move that leaves a marker gives the same number to the moved version.
            let marker: Option<ObjectVersion> =
                self.get(&keys::version(bucket, key, object.version))?;
            if object.is_delete_marker() && (marker.is_some() || !keeps_markers) {
                continue;
            }
            if let Some(marker) = marker {
                self.drop_version(&mut record, key, &marker, Release::AfterGrace)?;
            }
            let object = ObjectVersion { public: false, ..object };
            self.insert_version(&mut record, key, &object)?;
            if let Some(audience) = audience {
                self.draft.put(grant_rows::audience(bucket, key, object.version), audience);
            }
            // A write to the target may replace its null version, so a moved one gets a real id.
            let id = attributes.fields.id.filter(|id| *id != VersionId::NULL);
            attributes.fields = Attributes { id, ..attributes.fields.inherited() };
            if attributes != PackedAttributes::default() {
                self.store_packed_attributes(bucket, key, &object, &attributes)?;
            }
            let times =
                VersionTimes { written: restart.or(times.written), retained_until: None, ..times };
            self.set_times(bucket, key, object.version, times)?;
        }
        Ok(self.set_bucket_value(&record)?)
    }
}
