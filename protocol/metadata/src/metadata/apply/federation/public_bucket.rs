//! Changes the visibility of a bucket or folder, and scans its objects to update the catalog.

use protocol_base::limits::CATALOG_ENTRIES_MAX;

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::follows::{self, FollowRefusal};
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Acl, Action, Operation};
use crate::metadata::public_bucket::{
    BucketScan, PUBLIC_FOLDER_DEPTH_MAX, PUBLIC_FOLDERS_MAX, PublicBucket,
};
use crate::metadata::query::{ListQuery, NamedObject};
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::setting::SettingRefusal;
use crate::metadata::value::{Bucket, Published};
use crate::metadata::{keys, query, table};

/// One command schedules the scans, so their number needs a bound.
const RESCANNED_BUCKETS_MAX: usize = 4_000;

const CATALOG_FULL: Refusal =
    Refusal::TooMany { what: Bounded::CatalogEntries, limit: CATALOG_ENTRIES_MAX };

impl Step<'_> {
    pub(crate) fn set_bucket_public(
        &mut self,
        name: &BucketName,
        public: bool,
    ) -> Result<Outcome, Stop> {
        let objects = self.authorize_visibility(name, "", public)?.objects;
        let record: Option<PublicBucket> = self.get(&keys::public_bucket(name))?;
        if !public {
            self.delete(keys::public_bucket(name));
            let mut records = self.take_public_folders(name, "")?;
            records.extend(record);
            self.withdraw_entries(name, "", &records)?;
        } else if record.is_none() {
            self.start_publishing(keys::public_bucket(name), objects)?;
            self.start_scan(name, "")?;
        }
        Ok(Outcome::Done)
    }

    pub(crate) fn set_folder_public(
        &mut self,
        name: &BucketName,
        prefix: &str,
        public: bool,
    ) -> Result<(), Stop> {
        self.authorize_visibility(name, prefix, public)?;
        let depth = prefix.matches('/').count();
        if !prefix.ends_with('/') || depth > PUBLIC_FOLDER_DEPTH_MAX {
            return Err(invalid(format!(
                "a published folder must end in a slash and be at most {PUBLIC_FOLDER_DEPTH_MAX} \
                 levels deep"
            )));
        }
        if !public {
            return self.withdraw_folder(name, prefix);
        }
        if query::is_bucket_public(&self.draft, name)?
            || query::public_folder_of(&self.draft, name, prefix)?.is_some()
        {
            return Ok(());
        }
        if self.increment(keys::public_folder_count(name))? > PUBLIC_FOLDERS_MAX {
            return Err(SettingRefusal::TooManyFolders.into());
        }
        // A folder's size is unknown. Its scan pauses if the catalog fills up.
        self.start_publishing(keys::public_folder(name, prefix), 1)?;
        self.start_scan(name, prefix)
    }

    /// Ends the publication of a folder and those below it.
    pub(crate) fn withdraw_folder(&mut self, name: &BucketName, prefix: &str) -> Result<(), Stop> {
        self.require_private_parents(name, prefix.strip_suffix('/').unwrap_or(prefix))?;
        let records = self.take_public_folders(name, prefix)?;
        self.withdraw_entries(name, prefix, &records)
    }

    /// Ends the publication of the folders that lost their last object when `name` was removed.
    /// Otherwise a later folder of the same name would be public.
    pub(crate) fn withdraw_vacated_folders(&mut self, name: &ObjectName) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        if !query::has_public_folders(&self.draft, bucket)? || !self.existed_before(name)? {
            return Ok(());
        }
        for (slash, _) in key.as_str().match_indices('/').take(PUBLIC_FOLDER_DEPTH_MAX) {
            let folder = &key.as_str()[..=slash];
            let row = keys::public_folder(bucket, folder);
            if self.get::<PublicBucket>(&row)?.is_some_and(|record| record.entries == 0)
                && self.folder_absence(folder, name)?.is_some()
            {
                self.delete(row);
                self.decrement(keys::public_folder_count(bucket))?;
            }
        }
        Ok(())
    }

    fn authorize_visibility(
        &self,
        name: &BucketName,
        prefix: &str,
        public: bool,
    ) -> Result<Bucket, Stop> {
        let bucket = self.authorize_owner(name, Action::PutBucketAcl)?;
        if public {
            let publish =
                Operation::on_bucket(Action::PutBucketAcl).with_acl(Acl::PublicRead.name());
            self.checked(name, |rights| rights.check(&publish).and(rights.check_publishing()))?;
            for follow in follows::query::with_ended(&self.draft)? {
                if follow.to.overlaps(name, prefix)
                    && follows::query::is_in_force(&self.draft, &follow)?
                    && !self.may_offer_to_friends(&follow)?
                {
                    return Err(match follow.has_ended {
                        true => FollowRefusal::FriendsOnly.into(),
                        false => FollowRefusal::PublishedDestination.into(),
                    });
                }
            }
        }
        Ok(bucket)
    }

    /// Refuses to withdraw an object or a folder that its bucket or a parent folder keeps public.
    pub(crate) fn require_private_parents(&self, name: &BucketName, key: &str) -> Result<(), Stop> {
        if query::is_bucket_public(&self.draft, name)? {
            return Err(Refusal::BucketIsPublic { bucket: name.clone() }.into());
        }
        match query::public_folder_of(&self.draft, name, key)? {
            Some(prefix) => Err(SettingRefusal::FolderIsPublic(format!("{name}/{prefix}")).into()),
            None => Ok(()),
        }
    }

    /// Stores a new record under `key`, if the catalog has room for `objects` more entries.
    fn start_publishing(&mut self, key: Vec<u8>, objects: u64) -> Result<(), Stop> {
        self.require_audience()?;
        let catalog = query::catalog(&self.draft)?;
        if catalog.entries + objects > CATALOG_ENTRIES_MAX {
            return Err(CATALOG_FULL.into());
        }
        Ok(self.set(key, &PublicBucket { since: catalog.sequence, entries: 0 })?)
    }

    /// Deletes and returns the records of the published folders at or below `prefix`.
    pub(crate) fn take_public_folders(
        &mut self,
        name: &BucketName,
        prefix: &str,
    ) -> Result<Vec<PublicBucket>, Stop> {
        let start = keys::public_folder(name, prefix);
        let mut records = Vec::new();
        for (key, row) in table::rows(&self.draft, &start, None, PUBLIC_FOLDERS_MAX)? {
            records.push(table::value(&key, &row)?);
            self.delete(key.to_vec());
            self.decrement(keys::public_folder_count(name))?;
        }
        Ok(records)
    }

    /// Removes the entries of deleted records from the catalog. The scan only reclaims their rows.
    fn withdraw_entries(
        &mut self,
        name: &BucketName,
        prefix: &str,
        records: &[PublicBucket],
    ) -> Result<(), Stop> {
        if records.is_empty() {
            return Ok(());
        }
        let entries: u64 = records.iter().map(|record| record.entries).sum();
        if entries > 0 {
            let mut catalog = query::catalog(&self.draft)?;
            catalog.entries -= entries;
            catalog.sequence += 1;
            self.set(keys::CATALOG.to_vec(), &catalog)?;
        }
        self.start_scan(name, prefix)
    }

    /// Starts a scan that covers `prefix`, and also whatever an unfinished scan covered.
    fn start_scan(&mut self, name: &BucketName, prefix: &str) -> Result<(), Stop> {
        let mut prefix = prefix.to_owned();
        if query::is_scanning(&self.draft, name)? {
            let earlier: String = self.get(&keys::scan_prefix(name))?.unwrap_or_default();
            while !earlier.starts_with(&prefix) {
                prefix.pop();
            }
        }
        match prefix.is_empty() {
            true => self.delete(keys::scan_prefix(name)),
            false => self.set(keys::scan_prefix(name), &prefix)?,
        }
        self.set(keys::bucket_scan(name), &BucketScan { bucket: name.clone(), after: None })?;
        // A small bucket or folder is then complete when the command returns.
        self.advance_scan(name)
    }

    /// Schedules a scan of each bucket that publishes later files, which applies a new rule to the
    /// existing ones.
    pub(crate) fn rescan_publications(&mut self) -> Result<(), Stop> {
        for bucket in query::publishing_buckets(&self.draft, RESCANNED_BUCKETS_MAX)? {
            self.delete(keys::scan_prefix(&bucket));
            self.set(keys::bucket_scan(&bucket), &BucketScan { bucket, after: None })?;
        }
        Ok(())
    }

    pub(crate) fn end_scan(&mut self, name: &BucketName) {
        self.delete(keys::bucket_scan(name));
        self.delete(keys::scan_prefix(name));
    }

    pub(crate) fn scan_bucket(&mut self, name: &BucketName) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.advance_scan(name)?;
        Ok(Outcome::Done)
    }

    /// Refuses a command that added an object to a public bucket or folder and overfilled the
    /// catalog.
    pub(crate) fn check_catalog_room(&self, name: &BucketName) -> Result<(), Stop> {
        if !query::publishes_later_files(&self.draft, name)? {
            return Ok(());
        }
        let entries = query::catalog(&self.draft)?.entries;
        if entries > CATALOG_ENTRIES_MAX
            && (query::is_bucket_public(&self.draft, name)?
                || entries > query::catalog(self.draft.base())?.entries)
        {
            return Err(CATALOG_FULL.into());
        }
        Ok(())
    }

    /// Visits the next objects. Writes maintain their own rows, so the scan needs no snapshot.
    fn advance_scan(&mut self, name: &BucketName) -> Result<(), Stop> {
        let Some(mut scan) = self.get::<BucketScan>(&keys::bucket_scan(name))? else {
            return Ok(());
        };
        let limit = query::scan_budget(&self.draft, name)?;
        if limit == 0 {
            return Ok(());
        }
        let after = scan.after.as_ref().map(|key| key.as_str().to_owned());
        let prefix = self.get::<String>(&keys::scan_prefix(name))?.unwrap_or_default();
        let next = ListQuery { prefix, after, limit, ..ListQuery::default() };
        let page = query::list(&self.draft, name, &next)?;
        for NamedObject { name, object } in page.objects {
            let record: Option<PublicBucket> =
                self.get(&query::publication_key(&self.draft, &name)?)?;
            scan.after = Some(name.key.clone());
            let row: Option<Published> = self.get(&keys::public(object.version))?;
            let is_up_to_date = match (row, record) {
                (row, _) if self.is_withheld(&name)? => row.is_none(),
                (None, record) => record.is_none(),
                (Some(row), record) => {
                    object.public || record.is_some_and(|record| record.covers(&row))
                }
            };
            if !is_up_to_date {
                self.update_catalog(&name, Some(&object), Some(&object))?;
            }
            // The search index records visibility, even of objects that have no row.
            self.effect(Effect::ObjectChanged { name });
        }
        match page.next {
            Some(_) => self.set(keys::bucket_scan(name), &scan)?,
            None => self.end_scan(name),
        }
        Ok(())
    }
}
