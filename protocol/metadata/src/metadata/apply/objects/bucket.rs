//! Creates, changes and removes buckets.

use protocol_base::limits::{BUCKETS_MAX, KEEP_VERSIONS_MAX, NEW_TRASH_MS};

use crate::metadata::accounts::AccountRefusal;
use crate::metadata::apply::step::{Privilege, Step, Stop, check_limit, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::principal::Principal;
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::share::query::Index;
use crate::metadata::value::{Bucket, User};
use crate::metadata::{files, keys, path_grant, query};

impl Step<'_> {
    pub(crate) fn create_bucket(&mut self, name: &BucketName) -> Result<Outcome, Stop> {
        if let Some(bucket) = self.get::<Bucket>(&keys::bucket(name))? {
            self.require_visible(&bucket)?;
            // A public policy does not reveal the bucket's owner.
            if self.level()? >= feature::FILES
                && self.rights(name)?.is_some_and(|rights| !rights.is_listed())
            {
                return Err(Refusal::BucketNameTaken { bucket: name.clone() }.into());
            }
            return Err(Refusal::BucketExists { bucket: name.clone(), owner: bucket.owner }.into());
        }
        self.new_bucket(name)?;
        Ok(Outcome::Done)
    }

    /// Like [`Self::add_bucket`], with an audit entry.
    pub(super) fn new_bucket(&mut self, name: &BucketName) -> Result<(), Stop> {
        self.add_bucket(name)?;
        self.audit(Op::CreateBucket { name: name.clone() })
    }

    /// Creates a bucket under a name that the actor chose. The actor owns it, unless the name makes
    /// it another user's home.
    pub(crate) fn add_bucket(&mut self, name: &BucketName) -> Result<(), Stop> {
        if self.claim_home(name)? {
            return Ok(());
        }
        let owner = match &self.privilege {
            Privilege::System => UserName::admin(),
            Privilege::Admin(user) | Privilege::User(user) => user.clone(),
        };
        self.insert_bucket(name, owner)?;
        if self.level()? >= feature::NEW_TRASH {
            self.store_trash_period(name, Some(NEW_TRASH_MS))?;
        }
        Ok(())
    }

    pub(crate) fn insert_bucket(&mut self, name: &BucketName, owner: UserName) -> Result<(), Stop> {
        if let Some(only) = self.principal.as_ref().and_then(Principal::only_bucket) {
            return Err(AccountRefusal::OtherBucket(only.clone()).into());
        }
        let mut totals = self.totals()?;
        check_limit(Bounded::Buckets, totals.buckets, BUCKETS_MAX)?;
        totals.buckets += 1;
        self.set_totals(&totals)?;
        self.own_bucket(&owner)?;
        let bucket = Bucket {
            name: name.clone(),
            owner,
            created: self.at,
            keep_versions: None,
            quota_bytes: None,
            quota_objects: None,
            objects: 0,
            versions: 0,
            bytes: 0,
        };
        self.set_bucket_value(&bucket)?;
        if self.level()? >= feature::FILES {
            let created = self.index;
            self.set(files::rows::bucket_created(name), &created)?;
        }
        if self.level()? >= feature::PRIVATE_DEFAULTS {
            self.make_private(name)?;
        }
        Ok(())
    }

    /// The caller stores `bucket`.
    pub(crate) fn change_owner(
        &mut self,
        bucket: &mut Bucket,
        owner: &UserName,
    ) -> Result<(), Stop> {
        self.own_bucket(owner)?;
        self.disown_bucket(&bucket.owner)?;
        self.vacate_home(bucket)?;
        bucket.owner = owner.clone();
        self.delete_grant(&bucket.name, owner);
        Ok(())
    }

    fn own_bucket(&mut self, owner: &UserName) -> Result<(), Stop> {
        let mut user = self.existing_user(owner)?;
        user.buckets += 1;
        Ok(self.set(keys::user(owner), &user)?)
    }

    fn disown_bucket(&mut self, owner: &UserName) -> Result<(), Stop> {
        if let Some(mut user) = self.get::<User>(&keys::user(owner))? {
            user.buckets = user.buckets.saturating_sub(1);
            self.set(keys::user(owner), &user)?;
        }
        Ok(())
    }

    pub(crate) fn remove_bucket(&mut self, name: &BucketName) -> Result<Outcome, Stop> {
        let bucket = self.authorize(name, &Operation::on_bucket(Action::DeleteBucket))?;
        if bucket.versions > 0 {
            let Bucket { objects, versions, .. } = bucket;
            return Err(Refusal::BucketNotEmpty { bucket: name.clone(), objects, versions }.into());
        }
        if self.shrink_bucket(name)? {
            return Ok(Outcome::Purged { entries: 0, versions: 0, more: true });
        }
        let mut totals = self.totals()?;
        totals.buckets = totals.buckets.saturating_sub(1);
        self.set_totals(&totals)?;
        self.disown_bucket(&bucket.owner)?;
        for grant in query::grants_on(&self.draft, name)? {
            self.delete_grant(name, &grant.user);
        }
        self.delete_group_grants(name)?;
        self.delete_shares(Index::Bucket(name))?;
        let path_grants = path_grant::query::below(&self.draft, name, "")?;
        self.remove_path_grants(&path_grants)?;
        self.delete_home_rows(&bucket)?;
        self.set_index_contents(name, false)?;
        self.delete_s3_bucket(name)?;
        self.delete_bucket_class(name)?;
        self.delete_bucket_trash(name)?;
        self.delete_notification_rules(name)?;
        self.delete_follows(|follow| follow.to.bucket == *name)?;
        self.take_public_folders(name, "")?;
        self.delete(keys::public_bucket(name));
        self.end_scan(name);
        self.delete(files::rows::bucket_created(name));
        self.delete(keys::bucket(name));
        Ok(Outcome::Done)
    }

    pub(crate) fn set_bucket(&mut self, op: &Op) -> Result<Outcome, Stop> {
        let Op::SetBucket { name, owner, keep_versions, quota_bytes, quota_objects } = op else {
            return Err(invalid("not a change of a bucket"));
        };
        // Bucket policies do not cover the settings reserved for administrators. The version limit removes data.
        let similar = if keep_versions.is_some() {
            Action::PutLifecycleConfiguration
        } else {
            Action::DeleteBucketPolicy
        };
        let mut bucket = self.authorize_owner(name, similar)?;
        if owner.is_some() || quota_bytes.is_some() || quota_objects.is_some() {
            self.require_admin()?;
        }
        if let Some(owner) = owner
            && *owner != bucket.owner
        {
            self.change_owner(&mut bucket, owner)?;
        }
        if let Some(keep) = keep_versions {
            if keep.is_some_and(|keep| !(1..=KEEP_VERSIONS_MAX).contains(&keep)) {
                let detail = format!("keep_versions must be 1..={KEEP_VERSIONS_MAX}, or none");
                return Err(invalid(detail));
            }
            bucket.keep_versions = *keep;
        }
        bucket.quota_bytes = quota_bytes.unwrap_or(bucket.quota_bytes);
        bucket.quota_objects = quota_objects.unwrap_or(bucket.quota_objects);
        self.set_bucket_value(&bucket)?;
        Ok(Outcome::Done)
    }
}
