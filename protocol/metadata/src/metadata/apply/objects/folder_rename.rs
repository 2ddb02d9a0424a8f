//! Writes the records of [`renamed_folder`].

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::trash::renamed_folder;
use crate::metadata::trash::rows::{self, FolderArrival};
use crate::metadata::{keys, table};

/// A folder that starts with more markers than this counts as having files. A change needs a new level.
const MARKERS_MAX: usize = 256;

impl Step<'_> {
    /// Records the folders to which a move that has not been applied yet gives their first file.
    pub(super) fn record_arrivals(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
    ) -> Result<(), Stop> {
        if from.bucket != to.bucket
            || to.key.as_str().ends_with('/')
            || self.level()? < feature::FOLDER_RENAMES
        {
            return Ok(());
        }
        let bucket = self.bucket(&to.bucket)?;
        let mut markers_left = MARKERS_MAX;
        for (old, new) in renamed_folder::folder_pairs(&from.key, &to.key) {
            // The folders above one that has files have them too.
            if self.has_files(&bucket.name, new, &mut markers_left)? {
                break;
            }
            let arrival = FolderArrival { from: old.to_owned(), reported: None };
            self.add_record(&bucket.name, rows::arrival(&bucket, new, self.index), &arrival)?;
        }
        Ok(())
    }

    /// Confirms a reported rename. A claim that the records do not support changes nothing.
    pub(super) fn confirm_rename(
        &mut self,
        bucket: &BucketName,
        from: &ObjectKey,
        to: &ObjectKey,
    ) -> Result<Outcome, Stop> {
        self.require_level(feature::FOLDER_RENAMES)?;
        let (from, to) = (from.as_str(), to.as_str());
        self.authorize_mover(bucket, from)?;
        let record = self.authorize(bucket, &Operation::on_object(Action::PutObject, to))?;
        if let Some((row, arrival)) = renamed_folder::arrival(&self.draft, &record, to, self.index)?
            && arrival == (FolderArrival { from: from.to_owned(), reported: None })
            && !self.has_files(bucket, from, &mut { MARKERS_MAX })?
        {
            self.set(row, &FolderArrival { reported: Some(self.index), ..arrival })?;
        }
        Ok(Outcome::Done)
    }

    /// Markers do not count, because a sync creates those of empty subfolders before it moves files.
    fn has_files(
        &self,
        bucket: &BucketName,
        folder: &str,
        markers_left: &mut usize,
    ) -> Result<bool, Stop> {
        let prefix = keys::objects(bucket).text(folder).end();
        let mut start = None;
        while let Some((row, _)) = table::rows(&self.draft, &prefix, start.as_deref(), 1)?.pop() {
            if !row.ends_with(b"/") || *markers_left == 0 {
                return Ok(true);
            }
            *markers_left -= 1;
            start = Some(keys::next(row.to_vec()));
        }
        Ok(false)
    }
}
