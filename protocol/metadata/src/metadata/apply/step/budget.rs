//! Decides how much one command may do, from feature level 4.
//!
//! The bounds count stored data and not the reads of this build, so an optimisation cannot change
//! a command's result.

use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::limits::cost::{
    COMMAND_COST_MAX, NAME_BYTE_COST, REMOVED_SHARES_STEP, REMOVED_UPLOADS_STEP, VERSION_COST,
};

use super::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::notification::Rule;
use crate::metadata::policy::{Action, Operation, Rights};
use crate::metadata::share::query::{Index, shares};
use crate::metadata::source::Source;
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys, path_grant, s3, table};

/// Versions read at a time while their cost is added up.
const PAGE_ROWS: usize = 64;

/// The most permission checks that a command makes for one version.
const CHECKS_PER_VERSION: usize = 3;

/// Cost of moving the row that says which shares held a version, from feature level 5.
const AUDIENCE_COST: usize = VERSION_COST / 2;

/// Versions that a command handles whatever they cost, so that it always makes progress.
const VERSIONS_MIN: usize = 2;

impl Step<'_> {
    /// Returns whether the bounds in [`protocol_base::limits::cost`] apply.
    pub(crate) fn is_bounded(&self) -> Result<bool, Stop> {
        Ok(self.level()? >= feature::FILES)
    }

    /// Returns `limit`, or fewer if that many of an object's newest versions would cost too much.
    ///
    /// `target` is the name that the versions move to. It counts as much as their present name, so
    /// that they can also move back.
    pub(crate) fn affordable_versions(
        &self,
        name: &ObjectName,
        target: Option<&ObjectName>,
        limit: usize,
    ) -> Result<usize, Stop> {
        if !self.is_bounded()? {
            return Ok(limit);
        }
        let mut name_bytes = 0;
        let mut check_cost = 0;
        for ObjectName { bucket, key } in [name].into_iter().chain(target) {
            name_bytes = name_bytes.max(bucket.as_str().len() + key.as_str().len());
            let rights = self.rights(bucket)?.filter(Rights::tests_tags);
            check_cost = check_cost.max(rights.map_or(0, |rights| rights.check_cost()));
        }
        let audience = |number| path_grant::rows::audience(&name.bucket, &name.key, number);
        let was_shared = !self.draft.scan(&audience(0), Some(&audience(u64::MAX)), 1)?.is_empty();
        let prefix = keys::versions(&name.bucket, &name.key);
        let mut from = prefix.clone();
        let mut count = 0;
        let mut cost = 0;
        while count < limit {
            let page = table::rows(&self.draft, &prefix, Some(&from), PAGE_ROWS)?;
            for (key, row) in &page {
                // A version's key ends in the complement of its number.
                let number = !table::number_in(key)?;
                let attributes = s3::keys::attributes(&name.bucket, &name.key, number);
                cost += VERSION_COST + NAME_BYTE_COST * name_bytes + row.len();
                cost += self.draft.get(&attributes)?.map_or(0, |row| row.len());
                if was_shared && let Some(row) = self.draft.get(&audience(number))? {
                    cost += AUDIENCE_COST + row.len();
                }
                // The versions without tags share their checks.
                if check_cost > 0
                    && !table::value::<ObjectVersion>(key, row)?.tags.as_map().is_empty()
                {
                    cost += CHECKS_PER_VERSION * check_cost;
                }
                if cost > COMMAND_COST_MAX {
                    return Ok(limit.min(count.max(VERSIONS_MIN)));
                }
                count += 1;
            }
            let Some((last, _)) = page.get(PAGE_ROWS - 1) else { break };
            from = keys::next(last.to_vec());
        }
        Ok(limit)
    }

    /// Refuses notification rules if checking their prefixes against the policy would cost too much.
    pub(crate) fn check_cost_of_rules(
        &self,
        bucket: &BucketName,
        rules: &[Rule],
    ) -> Result<(), Stop> {
        let Some(rights) = self.rights(bucket)? else { return Ok(()) };
        // The rules have not been validated yet, so a prefix can be longer than any key.
        let checks = rules.iter().map(|rule| {
            let spellings = 1 + usize::from(rule.decoded().is_some());
            spellings * rule.prefix.len().div_ceil(KEY_BYTES_MAX).max(1)
        });
        let limit = COMMAND_COST_MAX / rights.check_cost();
        if checks.sum::<usize>() <= limit || !self.is_bounded()? {
            return Ok(());
        }
        rights.check(&Operation::on_bucket(Action::PutBucketNotification))?;
        Err(invalid(format!(
            "only {limit} notification rules can be checked against the policy of bucket {bucket}; \
             use fewer rules, or fewer wildcards in the policy"
        )))
    }

    /// Removes some multipart uploads, links or path grants of a bucket that has too many to remove
    /// with it. Returns whether it did.
    pub(crate) fn shrink_bucket(&mut self, bucket: &BucketName) -> Result<bool, Stop> {
        if !self.is_bounded()? {
            return Ok(false);
        }
        let uploads = self.multiparts_in(bucket, REMOVED_UPLOADS_STEP + 1)?;
        if uploads.len() > REMOVED_UPLOADS_STEP {
            for (name, id) in &uploads[..REMOVED_UPLOADS_STEP] {
                self.end_multipart(name, *id)?;
            }
            return Ok(true);
        }
        let links = shares(&self.draft, Index::Bucket(bucket), None, REMOVED_SHARES_STEP + 1)?;
        if links.len() > REMOVED_SHARES_STEP {
            for link in &links[..REMOVED_SHARES_STEP] {
                self.delete_share(link)?;
            }
            return Ok(true);
        }
        let grants = path_grant::query::below(&self.draft, bucket, "")?;
        if grants.len() > REMOVED_SHARES_STEP {
            self.remove_path_grants(&grants[..REMOVED_SHARES_STEP])?;
            return Ok(true);
        }
        Ok(false)
    }
}
