//! Changes a bucket's visibility, and scans its objects to bring the catalog up to date.

use protocol_base::limits::CATALOG_ENTRIES_MAX;

use super::step::{Step, Stop};
use crate::metadata::effect::Effect;
use crate::metadata::name::BucketName;
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Acl, Action, Operation};
use crate::metadata::public_bucket::{BucketScan, PublicBucket};
use crate::metadata::query::{ListQuery, NamedObject};
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::value::Published;
use crate::metadata::{keys, query};

const CATALOG_FULL: Refusal =
    Refusal::TooMany { what: Bounded::CatalogEntries, limit: CATALOG_ENTRIES_MAX };

impl Step<'_> {
    pub(super) fn set_bucket_public(
        &mut self,
        name: &BucketName,
        public: bool,
    ) -> Result<Outcome, Stop> {
        let objects = self.authorize_owner(name, Action::PutBucketAcl)?.objects;
        if public {
            let publish =
                Operation::on_bucket(Action::PutBucketAcl).with_acl(Acl::PublicRead.name());
            self.checked(name, |rights| rights.check(&publish).and(rights.check_publishing()))?;
        }
        let mut catalog = query::catalog(&self.draft)?;
        match (self.get::<PublicBucket>(&keys::public_bucket(name))?, public) {
            (Some(_), true) | (None, false) => return Ok(Outcome::Done),
            (None, true) => {
                if catalog.entries + objects > CATALOG_ENTRIES_MAX {
                    return Err(CATALOG_FULL.into());
                }
                let record = PublicBucket { since: catalog.sequence, entries: 0 };
                self.set(keys::public_bucket(name), &record)?;
            }
            (Some(record), false) => {
                self.delete(keys::public_bucket(name));
                // All entries leave the catalog now. The scan only reclaims their rows.
                if record.entries > 0 {
                    catalog.entries -= record.entries;
                    catalog.sequence += 1;
                    self.set(keys::CATALOG.to_vec(), &catalog)?;
                }
            }
        }
        self.set(keys::bucket_scan(name), &BucketScan { bucket: name.clone(), after: None })?;
        // A small bucket is then complete when the command returns.
        self.advance_scan(name)?;
        Ok(Outcome::Done)
    }

    pub(super) fn scan_bucket(&mut self, name: &BucketName) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.advance_scan(name)?;
        Ok(Outcome::Done)
    }

    /// Refuses a command that added an object to a public bucket and overfilled the catalog.
    pub(super) fn check_catalog_room(&self, name: &BucketName) -> Result<(), Stop> {
        if query::is_bucket_public(&self.draft, name)?
            && query::catalog(&self.draft)?.entries > CATALOG_ENTRIES_MAX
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
        let page =
            query::list(&self.draft, name, &ListQuery { after, limit, ..ListQuery::default() })?;
        let record: Option<PublicBucket> = self.get(&keys::public_bucket(name))?;
        for NamedObject { name, object } in page.objects {
            scan.after = Some(name.key.clone());
            let row: Option<Published> = self.get(&keys::public(object.version))?;
            let is_up_to_date = match (row, record) {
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
            None => self.delete(keys::bucket_scan(name)),
        }
        Ok(())
    }
}
