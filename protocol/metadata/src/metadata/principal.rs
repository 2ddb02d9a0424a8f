//! The permission check. The state machine and every API front end use it.
//!
//! A restricted user sees only the buckets that they own, were granted, or that a policy opens to
//! them. Any other bucket is reported as missing. An unrestricted user can also read the buckets that
//! are not private. A credential's [`Scope`] narrows both. [`Principal::rights`] decides about actions in a
//! bucket, and applies shares. The methods that take or return an [`Access`] know only roles and
//! grants on whole buckets.

use std::sync::Arc;

use protocol_base::Cid;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::limits::cost::{PAGE_COST_MAX, VERSION_COST};

use super::access::{Access, Account};
use super::accounts::credential::{self, Scope};
use super::accounts::query::{group_access, profile};
use super::accounts::state::{DisabledBy, Profile};
use super::actor::Actor;
use super::name::{BucketName, Label, LockName, ObjectName, UserName};
use super::path_grant::{self, history::SharedHistory};
use super::policy::{Action, Operation, RequestContext, Rights, any_denies_reading};
use super::query::{self, NamedObject, Verdict};
use super::refusal::{Need, Refusal};
use super::source::{Source, SourceError};
use super::value::{Bucket, Lock, ObjectVersion, Pin, Role, User};
use super::{files, home, table};

/// A user and the rules that apply to them. Load one for each request.
///
/// Every method fails with [`SourceError`] if the state cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    user: User,
    account: Account,
    profile: Profile,
    context: Arc<RequestContext>,
    /// The only bucket that the credential reaches, and its access there.
    only_bucket: Option<(BucketName, Option<Access>)>,
}

impl Principal {
    /// Loads the rules for a user, even a disabled one. Cost: two reads.
    pub fn of(source: &dyn Source, user: User) -> Result<Self, SourceError> {
        let account = query::account(source, &user.name)?;
        let profile = profile(source, &user.name)?;
        Ok(Self { user, account, profile, context: Arc::default(), only_bucket: None })
    }

    /// Loads the rights of a token, session or password. Returns `None` if its user is disabled, or
    /// if it only reads metrics. It does not check that the credential is valid.
    pub fn of_credential(
        source: &dyn Source,
        user: User,
        credential: u64,
    ) -> Result<Option<Self>, SourceError> {
        let whole = Self::of(source, user)?;
        if !whole.is_active() {
            return Ok(None);
        }
        // A session acts as the token that opened it.
        let opener = super::accounts::query::session(source, credential)?.and_then(|it| it.token);
        Ok(match credential::scope(source, opener.unwrap_or(credential))? {
            None | Some(Scope::Admin) => Some(whole),
            Some(Scope::OwnFiles) => Some(whole.without_privileges()),
            Some(Scope::Metrics) => None,
            Some(Scope::Bucket(name)) => {
                // Ids are log indexes. A bucket that is newer than the key only has the same name.
                let created: Option<u64> = table::get(source, &files::rows::bucket_created(&name))?;
                let found = whole.bucket(source, &name)?.filter(|_| created < Some(credential));
                let access = found.map(|(_, access)| access.min(Access::Write));
                Some(Self { only_bucket: Some((name, access)), ..whole.without_privileges() })
            }
        })
    }

    /// Loads the rights of a command's sender, or `None` for a peer and for a sender without any.
    pub fn of_actor(source: &dyn Source, actor: &Actor) -> Result<Option<Self>, SourceError> {
        match actor {
            Actor::System => Ok(None),
            Actor::User(name) => Self::named(source, name),
            Actor::Bearer { user, token } => query::user(source, user)?
                .map_or(Ok(None), |user| Self::of_credential(source, user, *token)),
        }
    }

    /// Returns the bucket to which the credential is limited, if it is.
    pub(super) fn only_bucket(&self) -> Option<&BucketName> {
        self.only_bucket.as_ref().map(|(name, _)| name)
    }

    /// Returns whether the user may act. What a disabled user shared with other users keeps
    /// working, so [`Self::rights`] does not depend on this.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.profile.is_active()
    }

    #[must_use]
    pub fn disabled_by(&self) -> Option<DisabledBy> {
        self.profile.disabled_by()
    }

    #[must_use]
    pub const fn display_name(&self) -> Option<&Label> {
        self.profile.display_name.as_ref()
    }

    /// Sets the request that the conditions of policies are tested against.
    #[must_use]
    pub fn with_context(self, context: Arc<RequestContext>) -> Self {
        Self { context, ..self }
    }

    /// Returns the user with only what they own or were given, whatever their role lets them read.
    #[must_use]
    pub fn without_privileges(mut self) -> Self {
        self.user.role = Role::User;
        self.account.restricted = true;
        self
    }

    /// Returns the request that policy conditions are tested against.
    #[must_use]
    pub const fn context(&self) -> &Arc<RequestContext> {
        &self.context
    }

    /// Returns the log index that created the user, unless that was at feature level 1.
    pub(super) const fn created_at(&self) -> Option<u64> {
        self.account.since
    }

    /// Returns the user's rights in a bucket, even a hidden one, or `None` if it does not exist.
    /// Cost: at most ten reads, and a few for each giver of a share.
    pub fn rights(
        &self,
        source: &dyn Source,
        name: &BucketName,
    ) -> Result<Option<Rights>, SourceError> {
        query::bucket(source, name)?.map(|bucket| Rights::of_user(source, self, bucket)).transpose()
    }

    /// Like [`Self::rights`], but `None` for a hidden bucket too.
    pub fn visible(
        &self,
        source: &dyn Source,
        name: &BucketName,
    ) -> Result<Option<Rights>, SourceError> {
        Ok(self.rights(source, name)?.filter(Rights::is_visible))
    }

    /// Returns whether the user may read and list every object. Cost: one seek, and a few reads for
    /// each bucket whose policy denies reads.
    pub fn may_find_all(&self, source: &dyn Source) -> Result<bool, SourceError> {
        Ok(self.sees_all_buckets(source)? && !any_denies_reading(source, self)?)
    }

    /// Returns whether the user is an administrator, or is unrestricted while nobody else has a home.
    pub fn sees_all_buckets(&self, source: &dyn Source) -> Result<bool, SourceError> {
        Ok(self.user.role == Role::Admin
            || !(self.is_restricted() || home::has_others(source, &self.user.name)?))
    }

    /// Returns whether the user may read a bucket without a grant. Cost: at most one read.
    pub(super) fn reads_freely(
        &self,
        source: &dyn Source,
        name: &BucketName,
    ) -> Result<bool, SourceError> {
        Ok(!self.is_restricted() && !home::is_private(source, name)?)
    }

    /// Returns whether knowing a CID lets the user read its content. A CID does not say which objects
    /// have it, and cannot be taken back, so only an administrator may.
    #[must_use]
    pub fn may_read_any_cid(&self) -> bool {
        self.user.role == Role::Admin
    }

    /// Loads a user by name. Cost: three reads.
    pub fn named(source: &dyn Source, name: &UserName) -> Result<Option<Self>, SourceError> {
        query::user(source, name)?.map(|user| Self::of(source, user)).transpose()
    }

    /// Returns the user.
    #[must_use]
    pub const fn user(&self) -> &User {
        &self.user
    }

    /// Returns whether the user sees only owned and granted buckets.
    #[must_use]
    pub const fn is_restricted(&self) -> bool {
        self.account.restricted
    }

    /// Returns the access that the user has as administrator, owner or grantee, directly or through
    /// a group. Cost: at most three reads.
    pub(super) fn granted(
        &self,
        source: &dyn Source,
        bucket: &Bucket,
    ) -> Result<Option<Access>, SourceError> {
        if let Some((name, access)) = &self.only_bucket {
            return Ok(access.filter(|_| *name == bucket.name));
        }
        if self.user.role == Role::Admin || bucket.owner == self.user.name {
            return Ok(Some(Access::Manage));
        }
        let direct = query::grant(source, &bucket.name, &self.user.name)?;
        if direct == Some(Access::Write) {
            return Ok(direct);
        }
        Ok(direct.max(group_access(source, &bucket.name, &self.user.name)?))
    }

    /// Returns the user's access to a bucket, or `None` if it is hidden from them.
    pub fn access(
        &self,
        source: &dyn Source,
        bucket: &Bucket,
    ) -> Result<Option<Access>, SourceError> {
        let general = self.reads_freely(source, &bucket.name)?.then_some(Access::Read);
        Ok(self.granted(source, bucket)?.or(general))
    }

    /// Returns a bucket, unless it is missing or hidden. Cost: at most five reads.
    pub fn bucket(
        &self,
        source: &dyn Source,
        name: &BucketName,
    ) -> Result<Option<(Bucket, Access)>, SourceError> {
        let Some(bucket) = query::bucket(source, name)? else { return Ok(None) };
        Ok(self.access(source, &bucket)?.map(|access| (bucket, access)))
    }

    /// Returns whether the user may read objects under a bucket name. Cost: at most six reads.
    pub fn may_read(&self, source: &dyn Source, name: &BucketName) -> Result<bool, SourceError> {
        Ok(self.reads_freely(source, name)? || self.bucket(source, name)?.is_some())
    }

    /// Checks a command's use of a bucket. [`Access::Read`] is for the source of a copy, which takes
    /// ownership or a grant even from an unrestricted user.
    pub fn authorize(
        &self,
        source: &dyn Source,
        name: &BucketName,
        needed: Access,
    ) -> Result<Result<Bucket, Refusal>, SourceError> {
        let missing = || Refusal::NoBucket { bucket: name.clone() };
        let Some(bucket) = query::bucket(source, name)? else { return Ok(Err(missing())) };
        let need = match self.granted(source, &bucket)? {
            Some(access) if access >= needed => return Ok(Ok(bucket)),
            None if !self.reads_freely(source, name)? => return Ok(Err(missing())),
            Some(_) if needed == Access::Write => Need::WriteAccess { bucket: bucket.name },
            Some(_) | None => Need::BucketOwner { bucket: bucket.name },
        };
        Ok(Err(self.denied(need)))
    }

    pub(super) fn denied(&self, need: Need) -> Refusal {
        Refusal::Denied { actor: self.user.name.to_string(), need }
    }

    /// Returns whether the user may read the DAG below `root`. Unless the user
    /// [may read any CID](Self::may_read_any_cid), they need a pin on it, or it must be published.
    pub fn may_read_root(&self, source: &dyn Source, root: &Cid) -> Result<bool, SourceError> {
        Ok(self.may_read_any_cid()
            || query::has_pin(source, root, &self.user.name)?
            || query::is_public(source, root)?)
    }

    /// Returns whether `root` is the content of an object that the user may read: of the given
    /// version, or of the current one, because tagging renumbers a version.
    pub fn may_read_root_of(
        &self,
        source: &dyn Source,
        root: &Cid,
        ObjectName { bucket, key }: &ObjectName,
        version: Option<u64>,
    ) -> Result<bool, SourceError> {
        let Some(rights) = self.rights(source, bucket)? else { return Ok(false) };
        let source = &SharedHistory::new(source, &rights);
        let is_readable = |action, found: Option<ObjectVersion>| {
            found.is_some_and(|found| {
                let read = Operation::on_object(action, key.as_str());
                found.content.is_some_and(|content| content.root == *root)
                    && rights.allows(&read.with_existing_tags(Some(&found.tags)))
            })
        };
        if let Some(version) = version
            && is_readable(Action::GetObjectVersion, query::version(source, bucket, key, version)?)
        {
            return Ok(true);
        }
        Ok(is_readable(Action::GetObject, query::object(source, bucket, key)?))
    }

    /// Checks the use of a lock. A restricted user needs a name of the form `BUCKET/NAME`, and
    /// `needed` on that bucket. Other users need that access only if the bucket is private.
    pub fn authorize_lock(
        &self,
        source: &dyn Source,
        name: &LockName,
        needed: Access,
    ) -> Result<Result<(), Refusal>, SourceError> {
        let prefix = name.as_str().split_once('/');
        let is_allowed = match prefix.and_then(|(bucket, _)| BucketName::new(bucket).ok()) {
            Some(bucket) => {
                self.reads_freely(source, &bucket)?
                    || self.authorize(source, &bucket, needed)?.is_ok()
            }
            None => !self.is_restricted(),
        };
        Ok(if is_allowed { Ok(()) } else { Err(self.denied(Need::BucketLock)) })
    }

    /// Returns up to `limit` visible buckets, sorted by name. For a restricted user this may scan
    /// all buckets, which have no index by owner.
    pub fn buckets(
        &self,
        source: &dyn Source,
        after: Option<&BucketName>,
        limit: usize,
    ) -> Result<Vec<(Bucket, Access)>, SourceError> {
        self.select_buckets(source, after, limit, |bucket| {
            Ok(self.access(source, &bucket)?.map(|access| (bucket, access)))
        })
    }

    /// Like [`Self::buckets`], including those whose policy names the user.
    pub fn listed_buckets(
        &self,
        source: &dyn Source,
        after: Option<&BucketName>,
        limit: usize,
    ) -> Result<Vec<Rights>, SourceError> {
        self.select_buckets(source, after, limit, |bucket| {
            Ok(Some(Rights::of_user(source, self, bucket)?).filter(Rights::is_listed))
        })
    }

    /// Returns all listed buckets, and those with a share that the user has not hidden.
    pub fn searchable_buckets(&self, source: &dyn Source) -> Result<Vec<Rights>, SourceError> {
        let hidden = path_grant::query::hidden(source, &self.user.name)?;
        self.select_buckets(source, None, usize::MAX, |bucket| {
            let rights = Rights::of_user(source, self, bucket)?.without_hidden(&hidden);
            Ok(Some(rights).filter(Rights::is_searchable))
        })
    }

    fn select_buckets<T>(
        &self,
        source: &dyn Source,
        after: Option<&BucketName>,
        limit: usize,
        select: impl Fn(Bucket) -> Result<Option<T>, SourceError>,
    ) -> Result<Vec<T>, SourceError> {
        let mut visible = Vec::new();
        let mut after = after.cloned();
        let page_rows = if self.is_restricted() { LIST_ROWS_MAX } else { limit };
        while visible.len() < limit {
            let page = query::buckets(source, after.as_ref(), page_rows)?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            for bucket in page {
                visible.extend(select(bucket)?);
            }
        }
        visible.truncate(limit);
        Ok(visible)
    }

    /// Returns the only buckets that the user may read, or `None` if they may read all.
    pub fn bucket_filter(
        &self,
        source: &dyn Source,
    ) -> Result<Option<Vec<BucketName>>, SourceError> {
        if self.sees_all_buckets(source)? {
            return Ok(None);
        }
        let visible = self.buckets(source, None, usize::MAX)?;
        Ok(Some(visible.into_iter().map(|(bucket, _)| bucket.name).collect()))
    }

    /// Returns a page of the visible objects that `owner` wrote.
    pub fn objects_of(
        &self,
        source: &dyn Source,
        owner: &UserName,
        after: Option<&ObjectName>,
        limit: usize,
    ) -> Result<Vec<NamedObject>, SourceError> {
        let (mut found, mut resume) = self.scan_objects_of(source, owner, after, limit)?;
        while let Some(after) = resume {
            let limit = limit.min(LIST_ROWS_MAX) - found.len();
            let (more, next) = self.scan_objects_of(source, owner, Some(&after), limit)?;
            found.extend(more);
            resume = next;
        }
        Ok(found)
    }

    /// Like [`Self::objects_of`], with bounded work. If the page is unfinished, it also returns the
    /// name to continue after. That object may be hidden, so the user must not learn its name.
    pub fn scan_objects_of(
        &self,
        source: &dyn Source,
        owner: &UserName,
        after: Option<&ObjectName>,
        limit: usize,
    ) -> Result<(Vec<NamedObject>, Option<ObjectName>), SourceError> {
        let mut last: Option<Rights> = None;
        let mut row_cost = 0;
        let mut cost = 0;
        let mut resume = None;
        let found =
            query::owned_in(source, owner, after, limit, &mut |NamedObject { name, object }| {
                if resume.is_some() {
                    return Ok(Verdict::Stop);
                }
                if last.as_ref().is_none_or(|rights| rights.bucket().name != name.bucket) {
                    let rights = self.rights(source, &name.bucket)?;
                    row_cost = VERSION_COST + rights.as_ref().map_or(0, Rights::row_cost);
                    last = rights.filter(Rights::is_searchable);
                }
                cost += row_cost;
                resume = (cost >= PAGE_COST_MAX).then(|| name.clone());
                Ok(match &last {
                    Some(rights) if rights.may_find(name.key.as_str(), Some(&object.tags)) => {
                        Verdict::Show
                    }
                    Some(_) => Verdict::Hide,
                    None => Verdict::HideBucket,
                })
            })?;
        let is_full = found.len() >= limit.min(LIST_ROWS_MAX);
        Ok((found, resume.filter(|_| !is_full)))
    }

    /// Returns a page of the visible pins, and whether each is public. Only administrators see those
    /// of other users.
    pub fn pins(
        &self,
        source: &dyn Source,
        after: Option<(&Cid, &UserName)>,
        limit: usize,
    ) -> Result<Vec<(Pin, bool)>, SourceError> {
        let pins = if self.may_read_any_cid() {
            query::pins(source, after, limit)?
        } else {
            query::pins_by(source, &self.user.name, after.map(|(root, _)| root), limit)?
        };
        let found = pins.iter().map(|pin| query::pin(source, &pin.root, &pin.user));
        found.filter_map(Result::transpose).collect()
    }

    /// Returns a page of the visible locks, sorted by name.
    pub fn locks(
        &self,
        source: &dyn Source,
        after: Option<&LockName>,
        limit: usize,
    ) -> Result<Vec<Lock>, SourceError> {
        if !self.is_restricted() {
            return self.locks_outside_homes(source, after, limit.min(LIST_ROWS_MAX));
        }
        let buckets = self.bucket_filter(source)?.unwrap_or_default();
        // The slash changes the order: `ab-c/` precedes `ab/`.
        let mut prefixes: Vec<String> = buckets.iter().map(|name| format!("{name}/")).collect();
        prefixes.sort();
        let mut locks = Vec::new();
        for prefix in prefixes {
            if locks.len() == limit {
                break;
            }
            locks.extend(query::locks_under(source, &prefix, after, limit - locks.len())?);
        }
        Ok(locks)
    }

    fn locks_outside_homes(
        &self,
        source: &dyn Source,
        after: Option<&LockName>,
        limit: usize,
    ) -> Result<Vec<Lock>, SourceError> {
        let mut locks = Vec::new();
        let mut after = after.cloned();
        while locks.len() < limit {
            let page = query::locks(source, after.as_ref(), limit - locks.len())?;
            let Some(last) = page.last() else { break };
            after = Some(last.name.clone());
            for lock in page {
                if self.authorize_lock(source, &lock.name, Access::Read)?.is_ok() {
                    locks.push(lock);
                }
            }
        }
        Ok(locks)
    }
}
