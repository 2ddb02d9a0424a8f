//! Decides what one requester may do in one bucket.
//!
//! A Deny always wins, except that an administrator can read, replace and remove the policy.
//! Otherwise an action is allowed by the user's role, ownership or grant, by a share, by an Allow, or
//! by an ACL.

mod indirect;
mod shared;

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::level::FeatureLevel;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::limits::cost::PAGE_COST_MAX;

use super::action::Action;
use super::condition::{Condition, Request};
use super::context::RequestContext;
use super::decoded::shared_settings;
use super::operation::{Fact, NewVersion, Operation};
use super::settings::{AccessSettings, Acl, Ownership, PublicAccessBlock};
use super::statement::{Applies, Principals, READS, Statement};
use crate::metadata::access::Access;
use crate::metadata::feature;
use crate::metadata::files::desktop_trash;
use crate::metadata::name::{BucketName, Tags, UserName};
use crate::metadata::principal::Principal;
use crate::metadata::refusal::{Need, Refusal};
use crate::metadata::s3::keys::Section;
use crate::metadata::setting::SettingRefusal;
use crate::metadata::share::ShareRefusal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Bucket, Role};
use crate::metadata::{keys, query, table};

/// A bucket together with everything that decides one requester's access to it.
#[derive(Clone, Debug)]
pub struct Rights {
    /// The level by whose rules the policy is evaluated.
    level: FeatureLevel,
    bucket: Bucket,
    settings: Arc<AccessSettings>,
    context: Arc<RequestContext>,
    /// `None` for an anonymous client.
    user: Option<UserName>,
    is_admin: bool,
    /// The access as administrator, owner or grantee.
    granted: Option<Access>,
    /// Whether the user may read the bucket without a grant.
    is_unrestricted: bool,
    shares: Vec<shared::SharedKeys>,
    /// Whether the user existed when the policy was set.
    predates_policy: bool,
    /// The bucket's ACL, as far as it applies to this request.
    acl: Acl,
    /// Whether the requester is the visitor of a link.
    is_visitor: bool,
}

impl Rights {
    /// Loads a user's rights. Cost: at most nine reads, and a few for each giver of a share.
    pub(in crate::metadata) fn of_user(
        source: &dyn Source,
        principal: &Principal,
        bucket: Bucket,
    ) -> Result<Self, SourceError> {
        let granted = principal.granted(source, &bucket)?;
        let is_unrestricted = granted.is_none() && principal.reads_freely(source, &bucket.name)?;
        let anonymous = Self::anonymous_in(source, bucket, Arc::clone(principal.context()))?;
        if principal.only_bucket().is_some() && granted.is_none() {
            return Ok(anonymous);
        }
        let rights = Self { granted, is_unrestricted, ..anonymous.identified_as(principal) };
        rights.with_shares(source, &principal.user().name)
    }

    /// Sets the user that the policy's statements are tested against.
    fn identified_as(self, principal: &Principal) -> Self {
        let set_at = self.settings.policy.as_ref().map(|stored| stored.index);
        Self {
            user: Some(principal.user().name.clone()),
            is_admin: principal.user().role == Role::Admin,
            predates_policy: principal.created_at() < set_at,
            ..self
        }
    }

    /// Loads an anonymous client's rights, or `None` if the bucket does not exist.
    pub fn of_anonymous(
        source: &dyn Source,
        name: &BucketName,
        context: Arc<RequestContext>,
    ) -> Result<Option<Self>, SourceError> {
        query::bucket(source, name)?
            .map(|bucket| Self::anonymous_in(source, bucket, context))
            .transpose()
    }

    fn anonymous_in(
        source: &dyn Source,
        bucket: Bucket,
        context: Arc<RequestContext>,
    ) -> Result<Self, SourceError> {
        let settings = shared_settings(source, &bucket.name)?;
        // Levels differ only in what a policy means, so other buckets are spared the read.
        let level = match settings.policy {
            Some(_) => query::level(source)?,
            None => feature::DATA_SAFETY,
        };
        Ok(Self {
            level,
            settings,
            bucket,
            context,
            user: None,
            is_admin: false,
            granted: None,
            is_unrestricted: false,
            shares: Vec::new(),
            predates_policy: false,
            acl: Acl::Private,
            is_visitor: false,
        })
    }

    /// Returns the rights that a user can pass on through a share link. As for a copy, being
    /// unrestricted is not enough, and neither is a share that they received.
    pub(in crate::metadata) fn for_link(self) -> Self {
        Self { shares: Vec::new(), is_visitor: true, ..self.restricted() }
    }

    /// Returns whether a listing leaves out a key or folder. A visitor does not see what a file
    /// manager has deleted.
    #[must_use]
    pub fn omits(&self, key: &str) -> bool {
        self.is_visitor && desktop_trash::contains(key)
    }

    /// Returns the rights that the user would have if they were restricted.
    pub(in crate::metadata) fn restricted(self) -> Self {
        Self { is_unrestricted: false, ..self }
    }

    /// Applies the bucket's ACL, for an S3 request. `public_read` is from its `BucketConfig`.
    #[must_use]
    pub fn with_acl(self, public_read: bool) -> Self {
        let acl = self.settings.acl(public_read);
        Self { acl: if self.settings.honours_acls() { acl } else { Acl::Private }, ..self }
    }

    #[must_use]
    pub const fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    #[must_use]
    pub fn settings(&self) -> &AccessSettings {
        &self.settings
    }

    /// Returns the access that does not come from a share, a policy or an ACL.
    #[must_use]
    pub fn base_access(&self) -> Option<Access> {
        self.granted.or(self.is_unrestricted.then_some(Access::Read))
    }

    /// Returns the highest access that the requester has to any part of the bucket, shares aside.
    #[must_use]
    pub fn highest_access(&self) -> Access {
        let may_write = self.offered().any(|statement| statement.has(Action::PutObject));
        self.base_access().unwrap_or(Access::Read).max(if may_write {
            Access::Write
        } else {
            Access::Read
        })
    }

    /// Returns whether the requester may know that the bucket exists. Otherwise every refusal says
    /// that it does not.
    #[must_use]
    pub fn is_visible(&self) -> bool {
        self.base_access().is_some() || self.has_shares() || self.offered().next().is_some()
    }

    /// Returns whether the bucket appears in the user's list of buckets. Being public is not enough.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        let is_personal = |it: &Statement| {
            it.is_personal() || (self.level >= feature::FILES && it.names_users_in_condition())
        };
        self.base_access().is_some() || self.offered().any(is_personal)
    }

    fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.settings.policy().into_iter().flat_map(|policy| &policy.statements)
    }

    /// Returns whether a statement's principals include the requester. A user who only shares a
    /// name with one of them gains nothing by it.
    fn is_meant_by(&self, statement: &Statement) -> bool {
        let is_named = statement.is_for(self.user.as_ref().map(UserName::as_str));
        match statement.principals {
            Principals::Everyone => true,
            Principals::Users(_) => is_named && (self.predates_policy || statement.is_deny),
            Principals::AllExcept(_) => is_named || !self.predates_policy,
        }
    }

    /// Returns the Allow statements that are in effect for the requester.
    fn allowing(&self) -> impl Iterator<Item = &Statement> {
        self.statements().filter(|it| {
            !it.is_deny
                && self.is_meant_by(it)
                && (self.settings.honours_public_statements() || !it.is_public())
        })
    }

    /// Returns the Allow statements that some request by this client could satisfy.
    fn offered(&self) -> impl Iterator<Item = &Statement> {
        self.allowing().filter(|statement| {
            self.level < feature::FILES
                || !statement
                    .excludes_client(&self.request(&Operation::on_bucket(Action::ListBucket)))
        })
    }

    fn request<'a>(&'a self, operation: &'a Operation<'a>) -> Request<'a> {
        let user = self.user.as_ref().map(UserName::as_str);
        Request {
            level: self.level,
            bucket: self.bucket.name.as_str(),
            user,
            context: Some(&self.context),
            operation,
        }
    }

    /// Returns whether a Deny applies, or might. One that binds a giver also binds their shares.
    #[must_use]
    pub fn denies(&self, operation: &Operation<'_>) -> bool {
        use Action::{DeleteBucketPolicy, GetBucketPolicy, PutBucketPolicy};
        if self.is_admin
            && [GetBucketPolicy, PutBucketPolicy, DeleteBucketPolicy].contains(&operation.action)
        {
            return false;
        }
        let request = self.request(operation);
        let mut denials = self.statements().filter(|it| it.is_deny && self.is_meant_by(it));
        (denials.any(|it| it.applies(&request) != Applies::No) || self.denies_givers(operation))
            && !Bugs::injected().has(Bug::IgnoreDeny)
    }

    fn is_allowed_by_policy(&self, operation: &Operation<'_>) -> bool {
        let request = self.request(operation);
        (self.user.is_some() || operation.action.access() < Access::Manage)
            && self.allowing().any(|statement| statement.applies(&request) == Applies::Yes)
    }

    fn is_allowed_by_acl(&self, action: Action) -> bool {
        use Action::{AbortMultipartUpload, DeleteObject, ListBucket, PutObject};
        (action == ListBucket && self.acl.lets_read(self.user.is_some()))
            || (self.acl == Acl::PublicReadWrite
                && [PutObject, DeleteObject, AbortMultipartUpload].contains(&action))
    }

    #[must_use]
    pub fn allows(&self, operation: &Operation<'_>) -> bool {
        self.is_allowed_unless_denied(self.base_access(), operation) && !self.denies(operation)
    }

    fn is_allowed_unless_denied(&self, access: Option<Access>, operation: &Operation<'_>) -> bool {
        access >= Some(operation.action.access())
            || self.is_allowed_by_share(operation)
            || self.is_allowed_by_acl(operation.action)
            || self.is_allowed_by_policy(operation)
    }

    /// Returns whether an object's ACL lets the requester do `operation`, which reads it.
    #[must_use]
    pub fn allows_by_object_acl(&self, acl: Acl, operation: &Operation<'_>) -> bool {
        self.settings.honours_acls()
            && acl.lets_read(self.user.is_some())
            && !self.denies(operation)
    }

    /// Like [`Self::allows`].
    ///
    /// # Errors
    /// The refusal to give the requester.
    pub fn check(&self, operation: &Operation<'_>) -> Result<(), Refusal> {
        if self.allows(operation) { Ok(()) } else { Err(self.refusal(operation)) }
    }

    /// Checks reading the source of a copy. Being unrestricted is not enough for that. A copy
    /// reveals the source's tags, so a Deny of reading those binds it too.
    pub fn check_source(&self, operation: &Operation<'_>) -> Result<(), Refusal> {
        if !self.is_allowed_unless_denied(self.granted, operation) || self.denies(operation) {
            return Err(self.refusal(operation));
        }
        let action = Action::GetObjectTagging.versioned(operation.action != Action::GetObject);
        let has_tags =
            matches!(operation.existing_tags, Fact::Is(tags) if !tags.as_map().is_empty());
        match has_tags && self.denies(&Operation { action, ..*operation }) {
            true => Err(self.refusal_by_policy(action, true)),
            false => Ok(()),
        }
    }

    /// Checks a change that S3 does not have. It takes the bucket's owner or an administrator, and
    /// a Deny of the most similar action binds them.
    pub fn check_owner(&self, similar: Action) -> Result<(), Refusal> {
        let operation = Operation::on_bucket(similar);
        if self.granted == Some(Access::Manage) && !self.denies(&operation) {
            Ok(())
        } else {
            Err(self.refusal(&operation))
        }
    }

    /// Checks the write of a version with everything that it sets.
    ///
    /// # Errors
    /// As [`Self::check`] and [`Self::check_acl`].
    pub fn check_write(&self, new: &NewVersion<'_>) -> Result<(), Refusal> {
        let NewVersion { key, tags, attributes, is_published, source } = *new;
        let acl = attributes.acl();
        let is_public = is_published || acl != Acl::Private;
        let mut put = Operation::on_object(Action::PutObject, key.as_str())
            .with_request_tags(tags)
            .with_copy_source(source);
        put.implied_acl =
            is_public.then_some(if is_published { Acl::PublicRead } else { acl }.name());
        for (action, is_needed) in [
            (Action::PutObject, true),
            (Action::PutObjectTagging, !tags.as_map().is_empty()),
            (Action::PutObjectAcl, is_public),
            (Action::PutObjectRetention, attributes.retention.is_some()),
            (Action::PutObjectLegalHold, attributes.legal_hold),
        ] {
            if is_needed {
                self.check(&Operation { action, ..put })?;
            }
        }
        if is_published {
            self.check_publishing()?;
        }
        self.check_acl(acl)
    }

    /// Checks that the bucket's settings accept an ACL.
    ///
    /// # Errors
    /// [`SettingRefusal::AclsDisabled`] or [`SettingRefusal::PublicAccessBlocked`].
    pub fn check_acl(&self, acl: Acl) -> Result<(), Refusal> {
        if acl == Acl::Private {
            return Ok(());
        }
        if self.settings.ownership == Some(Ownership::BucketOwnerEnforced) {
            return Err(SettingRefusal::AclsDisabled.into());
        }
        self.check_block(|block| block.block_public_acls)
    }

    /// Publishing cannot be ignored like an ACL, so both flags refuse it.
    pub(in crate::metadata) fn check_publishing(&self) -> Result<(), Refusal> {
        self.check_block(|block| block.block_public_acls || block.ignore_public_acls)
    }

    fn check_block(&self, blocks: fn(PublicAccessBlock) -> bool) -> Result<(), Refusal> {
        match self.settings.block.is_some_and(blocks) {
            true => Err(SettingRefusal::PublicAccessBlocked.into()),
            false => Ok(()),
        }
    }

    fn actor(&self) -> String {
        self.user.as_ref().map_or("an anonymous client", UserName::as_str).to_owned()
    }

    fn refusal_by_policy(&self, action: Action, is_denied: bool) -> Refusal {
        let actor = self.actor();
        let bucket = self.bucket.name.clone();
        SettingRefusal::ByPolicy { actor, action, bucket, is_denied }.into()
    }

    fn refusal(&self, operation: &Operation<'_>) -> Refusal {
        let bucket = self.bucket.name.clone();
        let action = operation.action;
        // A Deny is named only if it is the reason, because it can depend on an object's tags.
        if self.denies(operation) && self.is_allowed_unless_denied(self.base_access(), operation) {
            return self.refusal_by_policy(action, true);
        }
        if !self.is_visible() {
            return Refusal::NoBucket { bucket };
        }
        if self.has_shares() {
            return ShareRefusal::NotShared { bucket }.into();
        }
        if self.base_access().is_none() {
            return self.refusal_by_policy(action, false);
        }
        let need = match self.granted {
            Some(_) if action.access() == Access::Write => Need::WriteAccess { bucket },
            Some(_) | None => Need::BucketOwner { bucket },
        };
        Refusal::Denied { actor: self.actor(), need }
    }

    /// Returns whether a search or a listing across buckets may show an object: the requester may
    /// list and read it. Without `tags`, a condition on them hides the object.
    #[must_use]
    pub fn may_find(&self, key: &str, tags: Option<&Tags>) -> bool {
        let existing_tags = tags.map_or(Fact::Unknown, Fact::Is);
        let on = |action| Operation { existing_tags, ..Operation::on_object(action, key) };
        self.may_list_key(Action::ListBucket, key)
            && self.allows(&on(Action::GetObject))
            && !self.denies(&on(Action::GetObjectTagging))
    }

    /// Returns whether [`Self::may_find`] holds for every object because of the requester's role or
    /// grant.
    #[must_use]
    pub fn may_find_all(&self) -> bool {
        self.base_access().is_some() && !self.may_deny_reading()
    }

    fn may_deny_reading(&self) -> bool {
        READS.into_iter().any(|action| self.denies(&Operation::on_anything(action)))
    }

    /// Returns the prefixes that the policy names for the user to list. Each needs a check, so a
    /// policy with very many gives only the first.
    #[must_use]
    pub fn listable_prefixes(&self) -> BTreeSet<String> {
        let user = self.user.as_ref().map_or("", UserName::as_str);
        let conditions = self.allowing().flat_map(|statement| &statement.conditions);
        let prefixes = conditions.flat_map(Condition::prefixes).map(|it| it.literal_prefix(user));
        prefixes
            .take(PAGE_COST_MAX / self.check_cost())
            .filter(|it| self.allows(&Operation::listing(Action::ListBucket, it, Some("/"))))
            .collect()
    }

    /// Returns the folders in `prefix` that lead to those which the policy names for the user to
    /// list, so that the user can browse there from the top.
    #[must_use]
    pub fn folders_towards(&self, prefix: &str) -> Vec<String> {
        let folder = |allowed: String| {
            let (name, _) = allowed.strip_prefix(prefix)?.split_once('/')?;
            Some(format!("{prefix}{name}/"))
        };
        let folders: BTreeSet<String> =
            self.listable_prefixes().into_iter().filter_map(folder).collect();
        folders.into_iter().collect()
    }

    /// Returns whether the policy lets some anonymous client do `operation`.
    #[must_use]
    pub fn is_open_to_anonymous(&self, operation: &Operation<'_>) -> bool {
        let request = Request { user: None, context: None, ..self.request(operation) };
        let applies =
            |it: &Statement| if it.is_for(None) { it.applies(&request) } else { Applies::No };
        self.allowing().any(|it| applies(it) != Applies::No)
            && !self.statements().any(|it| it.is_deny && applies(it) == Applies::Yes)
    }
}

/// Returns whether any bucket's policy might deny this user a read. Cost: one seek, and up to three
/// reads for each bucket whose policy denies reads to anyone.
pub(in crate::metadata) fn any_denies_reading(
    source: &dyn Source,
    principal: &Principal,
) -> Result<bool, SourceError> {
    let prefix = Section::DeniesReading.prefix().end();
    let mut from = None::<Vec<u8>>;
    loop {
        let names: Vec<BucketName> =
            table::values(source, &prefix, from.as_deref(), LIST_ROWS_MAX)?;
        for name in &names {
            if principal.rights(source, name)?.is_some_and(|rights| rights.may_deny_reading()) {
                return Ok(true);
            }
        }
        let Some(last) = names.last().filter(|_| names.len() == LIST_ROWS_MAX) else {
            return Ok(false);
        };
        from = Some(keys::next(Section::DeniesReading.of(last)));
    }
}
