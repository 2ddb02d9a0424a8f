//! Maintains the due list, which schedules permanent removals in cluster time, and applies purges.
//!
//! The list is indexed both by time and by entry. One purge removes at most [`PURGE_STEP`] rows,
//! and an unfinished entry stays on the list.

use protocol_base::WallTime;
use protocol_base::limits::cost::PURGE_ROWS_MAX;
use protocol_base::limits::{PURGE_ENTRIES_MAX, PURGE_STEP};

use super::upload::Release;
use crate::metadata::accounts::maker::Issued;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::outcome::Outcome;
use crate::metadata::table;
use crate::metadata::value::{Due, DueEntry, ObjectVersion, Ticket, Upload};
use crate::metadata::{class, keys};

impl Step<'_> {
    pub(super) fn due_at(&self, due: &Due) -> Result<Option<WallTime>, Stop> {
        Ok(self.get(&keys::due_at(due))?)
    }

    /// Returns the end of a grace period that starts now.
    pub(super) fn grace_end(&self) -> Result<WallTime, Stop> {
        Ok(self.cluster_time().after_millis(self.settings()?.grace_ms))
    }

    /// Schedules or reschedules an entry for a cluster time.
    pub(crate) fn add_due(&mut self, due: Due, at: WallTime) -> Result<(), Stop> {
        self.remove_due(&due)?;
        self.set(keys::due_at(&due), &at)?;
        let key = keys::due(at, &due);
        self.set(key, &DueEntry { at, due })?;
        self.effect(Effect::DueChanged);
        Ok(())
    }

    pub(super) fn remove_due(&mut self, due: &Due) -> Result<(), Stop> {
        if let Some(at) = self.due_at(due)? {
            self.delete(keys::due(at, due));
            self.delete(keys::due_at(due));
            self.effect(Effect::DueChanged);
        }
        Ok(())
    }

    pub(crate) fn purge(&mut self, entries: &[DueEntry]) -> Result<Outcome, Stop> {
        self.require_admin()?;
        if entries.len() > PURGE_ENTRIES_MAX {
            return Err(invalid(format!("a purge may name {PURGE_ENTRIES_MAX} entries at most")));
        }
        self.purge_shares()?;
        self.bind_older_links()?;
        let step = if self.is_bounded()? { PURGE_ROWS_MAX } else { PURGE_STEP };
        let mut done = 0;
        let mut removed = 0;
        let mut more = false;
        for DueEntry { at, due } in entries {
            // The entry may have been removed or rescheduled since the proposer read it.
            if *at > self.cluster_time() || self.due_at(due)? != Some(*at) {
                continue;
            }
            if self.postpone_purge(due)? || self.postpone_held(due)? {
                continue;
            }
            let budget = step - removed;
            if budget == 0 {
                more = true;
                break;
            }
            let (rows, is_done) = self.purge_one(due, budget)?;
            removed += rows;
            if is_done {
                self.remove_due(due)?;
                done += 1;
            } else {
                more = true;
            }
        }
        Ok(Outcome::Purged { entries: done, versions: removed as u64, more })
    }

    /// Removes at most `budget` rows of an entry. Returns how many, and whether the entry is
    /// complete.
    fn purge_one(&mut self, due: &Due, budget: usize) -> Result<(usize, bool), Stop> {
        match due {
            Due::Upload(id) => {
                let upload: Option<Upload> = self.get(&keys::upload(*id))?;
                let is_committed = upload.is_some();
                let is_unused = match upload {
                    Some(upload) => upload.count == 0,
                    // The upload referenced fragments and was never committed.
                    None => self.draft_has(&class::upload_key(*id))?,
                };
                if is_unused && !is_committed && self.keep_open_upload(*id)? {
                    return Ok((1, false));
                }
                if is_unused {
                    self.purge_upload(*id)?;
                }
                Ok((1, true))
            }
            Due::Object { bucket, key } => self.purge_object(bucket, key, budget),
            Due::Multipart { name, id } => self.purge_multipart(name, *id, budget),
            Due::Ticket(hash) => {
                if let Some(ticket) = self.get::<Ticket>(&keys::ticket(hash))? {
                    self.delete(keys::ticket(hash));
                    self.delete(keys::ticket_id(ticket.id));
                    self.forget_maker(Issued::Id(ticket.id))?;
                    let mut totals = self.totals()?;
                    totals.tickets = totals.tickets.saturating_sub(1);
                    self.set_totals(&totals)?;
                }
                Ok((1, true))
            }
            Due::Session(session) => {
                let prefix = keys::tombstones_of(*session).end();
                let rows = table::rows(&self.draft, &prefix, None, budget)?;
                for (key, _) in &rows {
                    self.delete(key.to_vec());
                }
                Ok((rows.len(), rows.len() < budget))
            }
        }
    }

    fn purge_object(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        budget: usize,
    ) -> Result<(usize, bool), Stop> {
        let mut removed = 0;
        let mut is_done = true;
        if self.purges_deleted(bucket)?
            && self.newest(bucket, key, 1)?.first().is_some_and(ObjectVersion::is_delete_marker)
        {
            let versions = self.newest(bucket, key, budget + 1)?;
            let release = self.release_by_purge(bucket, key)?;
            (removed, is_done) = self.drop_deleted(bucket, key, &versions, budget, release)?;
        }
        if is_done {
            self.leave_trash(bucket, key)?;
        }
        Ok((removed, is_done))
    }

    /// Removes up to `budget` versions of a deleted object, given its newest `budget + 1`. The
    /// delete marker goes last, so that a partial purge cannot resurrect the object.
    pub(super) fn drop_deleted(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        versions: &[ObjectVersion],
        budget: usize,
        release: Release,
    ) -> Result<(usize, bool), Stop> {
        let Some((marker, older)) = versions.split_first() else { return Ok((0, true)) };
        let mut record = self.bucket(bucket)?;
        for version in older {
            self.drop_version(&mut record, key, version, release)?;
        }
        let is_done = versions.len() <= budget;
        if is_done {
            self.drop_version(&mut record, key, marker, release)?;
        }
        self.set_bucket_value(&record)?;
        Ok((older.len() + usize::from(is_done), is_done))
    }
}
