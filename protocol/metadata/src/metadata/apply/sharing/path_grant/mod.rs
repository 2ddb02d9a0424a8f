//! Applies [`PathGrantOp`], and removes the grants of a user or group that is being removed.

mod history;
mod indexes;
mod moves;

use core::slice;

use protocol_base::limits::{PATH_RECIPIENTS_MAX, RECEIVED_PATH_GRANTS_MAX};

use crate::metadata::access::Access;
use crate::metadata::accounts::{self, AccountRefusal};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::rows::{self, SharedPath};
use crate::metadata::path_grant::{PathGrant, PathGrantOp, Recipient, query};
use crate::metadata::policy::Rights;
use crate::metadata::refusal::Refusal;
use crate::metadata::share::{Scope, ShareRefusal};
use crate::metadata::value::Bucket;
use indexes::check_count;

impl Step<'_> {
    pub(super) fn path_grant(&mut self, op: &PathGrantOp) -> Result<Outcome, Stop> {
        self.require_level(feature::FILES)?;
        let outcome = match op {
            PathGrantOp::Set { bucket, key, recipient, access } => {
                Outcome::created(self.set_path_grant(bucket, key, recipient, *access)?)
            }
            PathGrantOp::Revoke { id } => self.revoke_path_grant(*id)?,
            PathGrantOp::Hide { id, is_hidden } => self.hide_path_grant(*id, *is_hidden)?,
            PathGrantOp::Follow { bucket, from, to } => {
                return self.follow_shared_folder(bucket, from, to.as_deref());
            }
        };
        self.audit(op.clone().into())?;
        Ok(outcome)
    }

    fn set_path_grant(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        recipient: &Recipient,
        access: Access,
    ) -> Result<u64, Stop> {
        let giver = self.require_user()?;
        let scope = scope_of(key);
        let record = self.authorize_giver(bucket, &scope, access)?;
        self.check_recipient(recipient, &record)?;
        let row = rows::path(bucket, key.as_str());
        let mut path = self.get::<SharedPath>(&row)?.unwrap_or_default();
        let existing = query::load(&self.draft, &path.ids)?;
        let inherited_origin = existing.first().map(PathGrant::origin);
        let has_start = access == Access::Write && self.level()? >= feature::PRIVATE_HISTORY;
        let history_start = has_start.then_some((self.at, self.index));
        let grant = if let Some(old) = existing.into_iter().find(|it| it.recipient == *recipient) {
            if !self.manages_path_grant(&old)? {
                return Err(ShareRefusal::GivenByOther(old.giver).into());
            }
            self.remove_path_grants(slice::from_ref(&old))?;
            // Removing a folder's only grant deleted this row, but the folder is still moving.
            if let Some(successor) = &path.departure.successor
                && self.level()? >= feature::PRIVATE_HISTORY
            {
                self.set(rows::predecessor(bucket, successor), &key.as_str())?;
            }
            let history_start =
                if old.access == access { old.history_start } else { history_start };
            PathGrant { access, giver, history_start, ..old }
        } else {
            self.check_share_target(bucket, &scope)?;
            check_count("shares of this file or folder", path.ids.len() + 1, PATH_RECIPIENTS_MAX)?;
            self.with_free_name(PathGrant {
                id: self.index,
                bucket: bucket.clone(),
                key: key.clone(),
                recipient: recipient.clone(),
                access,
                giver,
                created: self.at,
                name: String::new(),
                named_at: self.index,
                inherited_origin,
                history_start,
            })?
        };
        path.ids.insert(grant.id);
        self.set(row, &path)?;
        self.insert_path_grant(&grant)?;
        if path.absence.is_none() {
            self.enable_path_grants(slice::from_ref(&grant))?;
        }
        Ok(grant.id)
    }

    /// Checks that the actor has `access` as administrator, owner or grantee of the whole bucket.
    fn authorize_giver(
        &self,
        bucket: &BucketName,
        scope: &Scope,
        access: Access,
    ) -> Result<Bucket, Stop> {
        if access == Access::Manage {
            return Err(invalid("only read and write access can be shared"));
        }
        let rights = self.rights(bucket)?.filter(Rights::is_visible).map(Rights::for_link);
        let rights = rights.ok_or_else(|| Refusal::NoBucket { bucket: bucket.clone() })?;
        if rights.base_access() < Some(access) {
            return Err(ShareRefusal::CannotGive { bucket: bucket.clone(), access }.into());
        }
        scope.check(&self.draft, &rights)??;
        Ok(rights.bucket().clone())
    }

    fn check_recipient(&self, recipient: &Recipient, bucket: &Bucket) -> Result<(), Stop> {
        match recipient {
            Recipient::User(user) if self.user() == Some(user) || bucket.owner == *user => {
                Err(invalid(format!("{user} already has access; choose another user")))
            }
            Recipient::User(user) => self.existing_user(user).map(drop),
            Recipient::Group(group) => match accounts::query::group(&self.draft, group)? {
                Some(_) => Ok(()),
                None => Err(AccountRefusal::NoGroup(group.clone()).into()),
            },
        }
    }

    /// The bucket's policy is ignored, so that a Deny cannot keep a grant alive.
    fn manages_path_grant(&self, grant: &PathGrant) -> Result<bool, Stop> {
        let owner = self.bucket(&grant.bucket)?.owner;
        Ok(self.require_self(&grant.giver).is_ok() || self.require_self(&owner).is_ok())
    }

    fn revoke_path_grant(&mut self, id: u64) -> Result<Outcome, Stop> {
        let grant = query::grant(&self.draft, id)?.ok_or(ShareRefusal::NoGrant(id))?;
        if !self.manages_path_grant(&grant)? {
            let user = self.require_user()?;
            if let Recipient::Group(group) = &grant.recipient
                && accounts::query::groups_of(&self.draft, &user)?.contains(group)
            {
                return Err(ShareRefusal::GivenToGroup(group.clone()).into());
            }
            if grant.recipient.user() != Some(&user) {
                return Err(ShareRefusal::NoGrant(id).into());
            }
        }
        self.remove_path_grants(&[grant])?;
        Ok(Outcome::Done)
    }

    fn hide_path_grant(&mut self, id: u64, is_hidden: bool) -> Result<Outcome, Stop> {
        self.require_level(feature::HIDDEN_SHARES)?;
        let user = self.require_user()?;
        let recipients = query::recipients_for(&self.draft, &user)?;
        let is_received = |grant: &PathGrant| recipients.contains(&grant.recipient);
        let grant =
            query::grant(&self.draft, id)?.filter(is_received).ok_or(ShareRefusal::NoGrant(id))?;
        let mut others = query::hidden(&self.draft, &user)?;
        others.retain(|origin, other| *origin != grant.origin() && is_received(other));
        let ids: Vec<u64> =
            others.values().map(|it| it.id).chain(is_hidden.then_some(id)).collect();
        check_count("hidden shares", ids.len(), RECEIVED_PATH_GRANTS_MAX)?;
        self.set_unless_empty(rows::hidden_by(&user), &ids, ids.is_empty())?;
        Ok(Outcome::Done)
    }

    /// Removes the grants that a user or group has received or given.
    pub(crate) fn remove_path_grants_of(&mut self, party: &Recipient) -> Result<(), Stop> {
        let mut grants = query::of_recipient(&self.draft, party)?;
        if let Some(user) = party.user() {
            self.delete(rows::hidden_by(user));
            // Nobody shares with themselves, so no grant is listed twice.
            grants.extend(query::of_giver(&self.draft, user)?);
        }
        self.remove_path_grants(&grants)
    }
}

pub(super) fn scope_of(key: &ObjectKey) -> Scope {
    match key.as_str().ends_with('/') {
        true => Scope::Folder(key.to_string()),
        false => Scope::File(key.clone()),
    }
}
