//! What a requester may do through path grants: the files and folders that others shared with them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Rights;
use crate::metadata::access::Access;
use crate::metadata::accounts::query::groups_of;
use crate::metadata::name::UserName;
use crate::metadata::path_grant::history::paths_to;
use crate::metadata::path_grant::key_set::KeySet;
use crate::metadata::path_grant::query::giver_access;
use crate::metadata::path_grant::query::load;
use crate::metadata::path_grant::rows::SharedPath;
use crate::metadata::path_grant::rows::{self, GrantPair, PairCounts};
use crate::metadata::path_grant::{PathGrant, Recipient};
use crate::metadata::policy::operation::Fact;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::principal::Principal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// The most givers for whom one check evaluates the policy. If it denies all of them, the grants of
/// further givers do not help.
const CHECKED_GIVERS_MAX: usize = 2;

/// The keys that one giver has shared with the requester, or with one of the requester's groups.
#[derive(Clone, Debug)]
pub(super) struct SharedKeys {
    pair: GrantPair,
    keys: KeySet,
    /// The giver's own access to the bucket.
    limit: Access,
    /// The giver's rights in this request, if the bucket has a policy.
    giver: Option<Rights>,
}

impl Rights {
    /// Loads a user's path grants. Cost: two reads if there are none, and a few for each giver.
    pub(super) fn with_shares(
        mut self,
        source: &dyn Source,
        user: &UserName,
    ) -> Result<Self, SourceError> {
        if self.granted >= Some(Access::Write) {
            return Ok(self);
        }
        let name = &self.bucket.name;
        let direct = table::get::<PairCounts>(source, &rows::pairs(name, Some(user)))?;
        let mut pairs: Vec<_> = direct.unwrap_or_default().into_keys().collect();
        if let Some(of_groups) = table::get::<PairCounts>(source, &rows::pairs(name, None))? {
            let groups = groups_of(source, user)?;
            pairs.extend(of_groups.into_keys().filter(
                |pair| matches!(&pair.recipient, Recipient::Group(group) if groups.contains(group)),
            ));
        }
        for pair in pairs {
            if let Some(keys) = KeySet::load(source, &rows::key_set(name, &pair))?
                && let Some(limit) = giver_access(source, &self.bucket, &pair.giver)?
            {
                let giver = self.giver_rights(source, &pair.giver)?;
                self.shares.push(SharedKeys { pair, keys, limit, giver });
            }
        }
        Ok(self)
    }

    fn giver_rights(
        &self,
        source: &dyn Source,
        giver: &UserName,
    ) -> Result<Option<Self>, SourceError> {
        if self.settings.policy.is_none() {
            return Ok(None);
        }
        let Some(giver) = Principal::named(source, giver)? else { return Ok(None) };
        let blank = Self {
            bucket: self.bucket.clone(),
            settings: Arc::clone(&self.settings),
            context: Arc::clone(&self.context),
            user: None,
            shares: Vec::new(),
            ..*self
        };
        Ok(Some(blank.identified_as(&giver)))
    }

    /// Returns whether a file or folder in the bucket is shared with the requester. Shares are
    /// ignored for a requester who may write the whole bucket.
    #[must_use]
    pub fn has_shares(&self) -> bool {
        !self.shares.is_empty()
    }

    /// Returns whether a search by the requester covers at least a part of the bucket.
    #[must_use]
    pub fn is_searchable(&self) -> bool {
        self.has_shares() || self.is_listed()
    }

    /// Returns the keys of the files and folders that are shared with the requester, sorted.
    #[must_use]
    pub fn shared_paths(&self) -> Vec<&str> {
        let entries = self.shares.iter().flat_map(|shared| shared.keys.entries());
        let mut paths: Vec<&str> = entries.map(|(key, _)| key).collect();
        paths.sort_unstable();
        paths.dedup();
        paths
    }

    /// Returns the access to a key that shares give, whatever the policy denies.
    #[must_use]
    pub fn shared_access(&self, key: &str) -> Option<Access> {
        [Access::Write, Access::Read].into_iter().find(|access| self.is_shared(key, *access))
    }

    /// Returns whether the requester may see exactly this key in a listing of objects or versions. A
    /// shared file allows no listing by prefix, because that would include longer keys.
    #[must_use]
    pub fn may_list_key(&self, action: Action, key: &str) -> bool {
        let listing = Operation::listing(action, key, None);
        (self.is_allowed_unless_denied(self.base_access(), &listing)
            || needed_access(action).is_some_and(|needed| self.is_shared(key, needed)))
            && !self.denies(&listing)
    }

    /// Returns whether a deleted key must look as if it had never existed, because the requester
    /// reads it only through a share and may not list its versions.
    #[must_use]
    pub fn hides_deletion(&self, key: &str) -> bool {
        self.base_access().is_none()
            && self.is_shared(key, Access::Read)
            && !self.is_allowed_by_policy(&Operation::on_object(Action::GetObject, key))
            && !self.may_list_key(Action::ListBucketVersions, key)
    }

    /// Returns whether the requester may edit a key through a share, but not remove its versions.
    pub(in crate::metadata) fn edits_by_share(&self, key: &str) -> bool {
        self.is_shared(key, Access::Write)
            && !self.allows(&Operation::on_object(Action::DeleteObjectVersion, key))
    }

    /// Returns whether only a share lets the requester read the earlier versions of a key.
    pub(in crate::metadata) fn reads_history_by_share(&self, key: &str) -> bool {
        let read = Operation::on_object(Action::GetObjectVersion, key);
        self.base_access().is_none()
            && self.is_shared(key, Access::Write)
            && !self.is_allowed_by_policy(&Operation { existing_tags: Fact::Unknown, ..read })
    }

    /// Returns the log index that created the requester's oldest share of a key, unless they read it
    /// without one.
    pub fn shared_since(&self, source: &dyn Source, key: &str) -> Result<Option<u64>, SourceError> {
        let mut ids = Vec::new();
        for path in paths_to(key).filter(|_| self.base_access().is_none()) {
            let shared = table::get::<SharedPath>(source, &rows::path(&self.bucket.name, path))?;
            let grants = load(source, &shared.unwrap_or_default().ids)?.into_iter();
            let is_own =
                |it: &PathGrant| self.shares.iter().any(|own| own.pair == GrantPair::of(it));
            ids.extend(grants.filter(is_own).map(|grant| grant.id));
        }
        Ok(ids.into_iter().min())
    }

    /// Returns whether a grant in this bucket gives the requester write access.
    pub(in crate::metadata) fn edits_through(&self, grant: &PathGrant) -> bool {
        let pair = GrantPair::of(grant);
        self.shares.iter().any(|it| it.pair == pair && it.limit.min(grant.access) == Access::Write)
    }

    /// Returns the rights without the files and folders that the requester has hidden.
    #[must_use]
    pub fn without_hidden(mut self, hidden: &BTreeMap<u64, PathGrant>) -> Self {
        let in_bucket = hidden.values().filter(|grant| grant.bucket == self.bucket.name);
        let paths: BTreeSet<&str> = in_bucket.map(|grant| grant.key.as_str()).collect();
        if !paths.is_empty() {
            let shown = self.shares.into_iter().filter_map(|shared| {
                let keys = shared.keys.filtered(|key| !paths.contains(key))?;
                Some(SharedKeys { keys, ..shared })
            });
            self.shares = shown.collect();
        }
        self
    }

    /// Returns whether every Deny that can bind a share or link binds both givers alike.
    pub(in crate::metadata) fn is_denied_like(&self, other: &Self) -> bool {
        let mut denials = self.statements().filter(|it| {
            it.is_deny
                && Action::ALL.iter().any(|one| it.has(*one) && needed_access(*one).is_some())
        });
        denials.all(|it| match (self.is_meant_by(it), other.is_meant_by(it)) {
            (true, true) => !it.uses_user_name(),
            (binds_self, binds_other) => binds_self == binds_other,
        })
    }

    /// Returns whether the policy may allow the requester something.
    pub(in crate::metadata) fn has_allow(&self) -> bool {
        self.allowing().next().is_some()
    }

    /// Returns how many times one check can evaluate the policy.
    pub(in crate::metadata) fn policy_passes(&self) -> usize {
        1 + self.shares.len().min(CHECKED_GIVERS_MAX)
    }

    fn is_shared(&self, key: &str, needed: Access) -> bool {
        self.shares.iter().any(|shared| shared.covers(key, needed))
    }

    pub(super) fn is_allowed_by_share(&self, operation: &Operation<'_>) -> bool {
        // S3 clients ask for the region before their first request.
        self.has_shares()
            && (operation.action == Action::GetBucketLocation
                || needed_access(operation.action)
                    .is_some_and(|needed| self.is_shared(subject(operation), needed)))
    }

    /// The part of [`Self::could_write`] that shares decide.
    pub(super) fn could_write_by_share(&self, key: &str, put: &Operation<'_>) -> bool {
        let covering = self.shares.iter().filter(|shared| shared.covers(key, Access::Write));
        covering
            .take(CHECKED_GIVERS_MAX)
            .any(|shared| shared.giver.as_ref().is_none_or(|giver| !giver.always_denies(put)))
    }

    /// Returns whether the requester depends on givers to whom the policy denies `operation`.
    pub(super) fn denies_givers(&self, operation: &Operation<'_>) -> bool {
        let action = operation.action;
        if !self.has_shares()
            || self.settings.policy.is_none()
            || self.base_access() >= Some(action.access())
        {
            return false;
        }
        let needed = needed_access(action).unwrap_or(Access::Write);
        let key = subject(operation);
        let covering = self.shares.iter().filter(|shared| shared.covers(key, needed));
        let mut covering = covering.take(CHECKED_GIVERS_MAX).peekable();
        covering.peek().is_some()
            && covering.all(|it| it.giver.as_ref().is_none_or(|giver| giver.denies(operation)))
            && !self.is_allowed_by_acl(action)
            && !self.is_allowed_by_policy(operation)
    }
}

impl SharedKeys {
    fn covers(&self, key: &str, needed: Access) -> bool {
        self.limit >= needed && self.keys.covers(key, needed)
    }
}

/// Returns the key that a share must cover for an operation. No share covers the empty key.
fn subject<'a>(operation: &Operation<'a>) -> &'a str {
    match (operation.key, operation.prefix) {
        // A deletion changes the parent folder, so a recipient cannot remove the shared item itself.
        (Fact::Is(key), _) if operation.action == Action::DeleteObject => {
            folder_of(key.strip_suffix('/').unwrap_or(key))
        }
        (Fact::Is(key), _) if operation.action.is_on_object() => key,
        (_, Fact::Is(prefix)) => folder_of(prefix),
        (_, _) => "",
    }
}

fn folder_of(key: &str) -> &str {
    key.rfind('/').map_or("", |slash| &key[..=slash])
}

/// Returns the access with which a share allows an action. Readers get no history, because it can
/// hold what the giver deleted before sharing.
#[expect(clippy::wildcard_enum_match_arm, reason = "a share allows no other action")]
const fn needed_access(action: Action) -> Option<Access> {
    match action {
        Action::GetObject
        | Action::GetObjectAttributes
        | Action::GetObjectTagging
        | Action::GetObjectRetention
        | Action::GetObjectLegalHold
        | Action::ListBucket => Some(Access::Read),
        Action::GetObjectVersion
        | Action::GetObjectVersionAttributes
        | Action::GetObjectVersionTagging
        | Action::ListBucketVersions
        | Action::PutObject
        | Action::DeleteObject
        | Action::PutObjectTagging
        | Action::DeleteObjectTagging
        | Action::ListBucketMultipartUploads
        | Action::ListMultipartUploadParts
        | Action::AbortMultipartUpload => Some(Access::Write),
        _ => None,
    }
}
