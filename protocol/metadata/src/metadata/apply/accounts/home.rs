//! Creates homes, and keeps their rows consistent with users and buckets.

use protocol_base::limits::{BUCKETS_MAX, NEW_TRASH_MS};

use crate::metadata::apply::step::{Privilege, Step, Stop, check_limit, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::s3::{self, Versioning};
use crate::metadata::setting::SettingRefusal;
use crate::metadata::trash::TrashRefusal;
use crate::metadata::value::{Bucket, Role, User};
use crate::metadata::{home, keys, query};

/// The highest number that is tried for a name that is taken, before the log index is used.
const NUMBERED_NAMES_MAX: u64 = 9;

impl Step<'_> {
    /// Creates the actor's home, unless they have one.
    pub(crate) fn create_home(&mut self) -> Result<(), Stop> {
        self.require_level(feature::FILES)?;
        let user = self.existing_user(&self.require_user()?)?;
        if home::of(&self.draft, &user.name)?.is_some() {
            return Ok(());
        }
        let name = self.plan_home(&user)?;
        self.insert_home(&user.name, &name)?;
        self.audit(Op::CreateBucket { name })
    }

    /// Creates a home for a user who signs in for the first time, if the limits allow one. An
    /// administrator gets none, so that setting up a cluster creates no bucket.
    pub(super) fn offer_home(&mut self, user: &UserName) -> Result<(), Stop> {
        if self.level()? < feature::FILES || home::of(&self.draft, user)?.is_some() {
            return Ok(());
        }
        let record = self.existing_user(user)?;
        if record.role == Role::Admin {
            return Ok(());
        }
        match self.plan_home(&record) {
            Ok(name) => self.insert_home(user, &name),
            Err(Stop::Refused(_)) => Ok(()),
            Err(failure @ Stop::Failed(_)) => Err(failure),
        }
    }

    /// Creates a bucket as a home if its name belongs to a user who has none yet, and returns
    /// whether it did. Only that user or an administrator may ask.
    ///
    /// `ann.b` and `ann_b` would both get `home-ann-b`. It goes to the first of them who asks, and
    /// is an ordinary name for everyone else.
    pub(crate) fn claim_home(&mut self, name: &BucketName) -> Result<bool, Stop> {
        if !name.as_str().starts_with(home::NAME_PREFIX) || self.level()? < feature::HOME_NAMES {
            return Ok(false);
        }
        let claimants = home::claimants(&self.draft, |preferred| preferred == name.as_str())?;
        let own_claim = claimants.iter().find(|user| self.user() == Some(*user));
        let user = match (own_claim, claimants.as_slice(), &self.privilege) {
            (Some(user), _, _) | (None, [user], Privilege::System | Privilege::Admin(_)) => user,
            (None, [_], Privilege::User(actor)) => {
                let preferred = self.free_name(home::preferred_name(actor.as_str()))?;
                let own = home::of(&self.draft, actor)?.or(preferred);
                return Err(SettingRefusal::HomeOfAnother { bucket: name.clone(), own }.into());
            }
            (None, _, _) => return Ok(false),
        };
        self.insert_home(user, name)?;
        Ok(true)
    }

    /// Checks that a user may own another bucket, and returns a free name for their home.
    pub(super) fn plan_home(&self, user: &User) -> Result<BucketName, Stop> {
        check_limit(Bounded::Buckets, self.totals()?.buckets, BUCKETS_MAX)?;
        let quota = query::user_quota(&self.draft, &user.name)?.buckets;
        if let Some(limit) = quota.filter(|limit| user.buckets >= *limit) {
            return Err(Refusal::UserBucketsExceeded { user: user.name.clone(), limit }.into());
        }
        let stem = home::preferred_name(user.name.as_str());
        if let Some(name) = self.free_name(stem.clone())? {
            return Ok(name);
        }
        let numbers = (2..=NUMBERED_NAMES_MAX).chain([self.index]);
        let mut numbered: Vec<_> = numbers.map(|number| format!("{stem}-{number}")).collect();
        if self.level()? >= feature::HOME_NAMES {
            // `home-ann-2` belongs to the user `ann-2`, if there is one.
            for other in home::claimants(&self.draft, |it| numbered.iter().any(|name| name == it))?
            {
                numbered.retain(|name| *name != home::preferred_name(other.as_str()));
            }
        }
        for text in numbered {
            if let Some(name) = self.free_name(text)? {
                return Ok(name);
            }
        }
        Err(invalid("cannot find a free name for the home; try again"))
    }

    fn free_name(&self, text: String) -> Result<Option<BucketName>, Stop> {
        let Ok(name) = BucketName::try_from(text) else { return Ok(None) };
        Ok((!self.draft_has(&keys::bucket(&name))?).then_some(name))
    }

    pub(super) fn insert_home(&mut self, user: &UserName, name: &BucketName) -> Result<(), Stop> {
        self.insert_bucket(name, user.clone())?;
        self.store_trash_period(name, Some(NEW_TRASH_MS))?;
        self.set_index_contents(name, true)?;
        self.set_thin_history(name, self.level()? >= feature::THINNING)?;
        self.make_private(name)?;
        Ok(self.set(home::home_key(user), name)?)
    }

    /// Makes a bucket its owner's home. An earlier home stays as a private bucket.
    pub(crate) fn adopt_home(&mut self, name: &BucketName) -> Result<(), Stop> {
        self.require_level(feature::PRIVATE_DEFAULTS)?;
        self.require_admin()?;
        let bucket = self.bucket(name)?;
        if s3::query::config(&self.draft, name)?.versioning == Versioning::Unversioned {
            return Err(TrashRefusal::Unversioned(bucket.name).into());
        }
        if self.draft_has(&home::opened_key(name))? {
            self.delete(home::opened_key(name));
        }
        self.make_private(name)?;
        Ok(self.set(home::home_key(&bucket.owner), name)?)
    }

    pub(crate) fn make_private(&mut self, name: &BucketName) -> Result<(), Stop> {
        if !home::is_private(&self.draft, name)? {
            self.set_flag(home::private_key(name));
            self.increment(home::PRIVATE_COUNT_KEY.to_vec())?;
        }
        Ok(())
    }

    /// Leaves a bucket's owner without a home, if the bucket is their home.
    pub(crate) fn vacate_home(&mut self, bucket: &Bucket) -> Result<(), Stop> {
        if home::is_home(&self.draft, bucket)? {
            self.delete(home::home_key(&bucket.owner));
        }
        Ok(())
    }

    /// Removes the home rows of a bucket that is being removed.
    pub(crate) fn delete_home_rows(&mut self, bucket: &Bucket) -> Result<(), Stop> {
        self.clear_privacy(&bucket.name)?;
        self.vacate_home(bucket)
    }

    /// Lets unrestricted users read a bucket.
    pub(crate) fn open_bucket(&mut self, bucket: &Bucket) -> Result<(), Stop> {
        if home::is_home(&self.draft, bucket)? {
            return Err(invalid("a home is always private; share its folders instead"));
        }
        self.clear_privacy(&bucket.name)?;
        self.set_flag(home::opened_key(&bucket.name));
        Ok(())
    }

    fn clear_privacy(&mut self, name: &BucketName) -> Result<(), Stop> {
        if home::is_private(&self.draft, name)? {
            self.delete(home::private_key(name));
            self.decrement(home::PRIVATE_COUNT_KEY.to_vec())?;
        }
        if self.draft_has(&home::opened_key(name))? {
            self.delete(home::opened_key(name));
        }
        Ok(())
    }

    /// Removes the home of a user who is being removed, if it is their only bucket and has no data.
    pub(super) fn remove_unused_home(&mut self, user: &UserName) -> Result<(), Stop> {
        if let Some(name) = home::of(&self.draft, user)?
            && self.existing_user(user)?.buckets == 1
            && self.bucket(&name)?.versions == 0
        {
            self.remove_bucket(&name)?;
        }
        Ok(())
    }
}
