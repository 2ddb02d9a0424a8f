//! Applies [`GroupOp`]: groups, their members and their grants.

use protocol_base::limits::{
    BUCKET_GROUPS_MAX, GRANTS_MAX, GROUP_MEMBERS_MAX, GROUPS_MAX, USER_GROUPS_MAX,
};
use serde::Serialize;

use crate::metadata::access::Access;
use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::{AccountRefusal, Group, GroupGrant, GroupName, GroupOp, query};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::Recipient;
use crate::metadata::policy::Action;
use crate::metadata::trash;

/// Rejects an addition once `count` has reached `limit`.
fn check_room(what: &str, count: u64, limit: usize) -> Result<(), AccountRefusal> {
    let limit = limit as u64;
    if count < limit { Ok(()) } else { Err(AccountRefusal::TooMany { what: what.into(), limit }) }
}

impl Step<'_> {
    pub(crate) fn change_group(&mut self, op: &GroupOp) -> Result<Outcome, Stop> {
        self.require_accounts_level()?;
        match op {
            GroupOp::Create { group } => self.create_group(group)?,
            GroupOp::Remove { group } => self.remove_group(group)?,
            GroupOp::AddMember { group, user } => self.add_group_member(group, user)?,
            GroupOp::RemoveMember { group, user } => self.remove_group_member(group, user)?,
            GroupOp::Grant(grant) => self.set_group_grant(grant)?,
            GroupOp::Revoke { bucket, group } => self.revoke_group_grant(bucket, group)?,
        }
        self.audit(Op::Group(op.clone()))?;
        Ok(Outcome::Done)
    }

    pub(super) fn existing_group(&self, name: &GroupName) -> Result<Group, Stop> {
        Ok(query::group(&self.draft, name)?.ok_or_else(|| AccountRefusal::NoGroup(name.clone()))?)
    }

    fn create_group(&mut self, name: &GroupName) -> Result<(), Stop> {
        self.require_admin()?;
        // URL parsers resolve these, so no route could remove the group.
        if matches!(name.as_str(), "." | "..") {
            return Err(invalid("a group cannot be named . or .."));
        }
        if query::group(&self.draft, name)?.is_some() {
            return Err(AccountRefusal::GroupExists(name.clone()).into());
        }
        check_room("groups", query::groups(&self.draft)?.len() as u64, GROUPS_MAX)?;
        let group = Group { name: name.clone(), created: self.at, members: 0 };
        Ok(self.set(Section::Group.of(name.as_str()), &group)?)
    }

    fn remove_group(&mut self, name: &GroupName) -> Result<(), Stop> {
        self.require_admin()?;
        self.existing_group(name)?;
        for user in query::members(&self.draft, name)? {
            self.delete_group_member(name, &user)?;
        }
        for grant in query::grants_of(&self.draft, name)? {
            self.delete_group_grant(&grant.bucket, name)?;
        }
        self.remove_path_grants_of(&Recipient::Group(name.clone()))?;
        self.unmap_group(name)?;
        self.delete(trash::rows::group_joined(name));
        self.delete(Section::Group.of(name.as_str()));
        Ok(())
    }

    pub(super) fn add_group_member(
        &mut self,
        name: &GroupName,
        user: &UserName,
    ) -> Result<(), Stop> {
        self.require_admin()?;
        let mut group = self.existing_group(name)?;
        self.existing_user(user)?;
        let mut groups = query::groups_of(&self.draft, user)?;
        if groups.contains(name) {
            return Ok(());
        }
        check_room("members in this group", group.members, GROUP_MEMBERS_MAX)?;
        check_room("groups for this user", groups.len() as u64, USER_GROUPS_MAX)?;
        groups.insert(name.clone());
        group.members += 1;
        self.record_admission(trash::rows::group_joined(name))?;
        self.set(Section::Group.of(name.as_str()), &group)?;
        self.set(keys::member(name, user), user)?;
        Ok(self.set(Section::UserGroups.of(user.as_str()), &groups)?)
    }

    fn remove_group_member(&mut self, group: &GroupName, user: &UserName) -> Result<(), Stop> {
        self.require_admin()?;
        self.existing_group(group)?;
        if !query::groups_of(&self.draft, user)?.contains(group) {
            let group = group.clone();
            let user = user.clone();
            return Err(AccountRefusal::NotMember { group, user }.into());
        }
        self.delete_group_member(group, user)
    }

    pub(super) fn delete_group_member(
        &mut self,
        name: &GroupName,
        user: &UserName,
    ) -> Result<(), Stop> {
        let mut group = self.existing_group(name)?;
        group.members = group.members.saturating_sub(1);
        self.set(Section::Group.of(name.as_str()), &group)?;
        self.delete(keys::member(name, user));
        let mut groups = query::groups_of(&self.draft, user)?;
        groups.remove(name);
        self.set_unless_empty(Section::UserGroups.of(user.as_str()), &groups, groups.is_empty())
    }

    fn set_group_grant(&mut self, grant: &GroupGrant) -> Result<(), Stop> {
        let GroupGrant { bucket, group, access } = grant;
        self.authorize_owner(bucket, Action::PutBucketAcl)?;
        if *access == Access::Manage {
            return Err(invalid("only read and write access can be granted"));
        }
        self.existing_group(group)?;
        let mut on_bucket = query::grants_on(&self.draft, bucket)?;
        if !on_bucket.contains_key(group) {
            let of_group = query::grants_of(&self.draft, group)?.len();
            check_room("group grants on this bucket", on_bucket.len() as u64, BUCKET_GROUPS_MAX)?;
            check_room("grants for this group", of_group as u64, GRANTS_MAX)?;
        }
        on_bucket.insert(group.clone(), *access);
        self.set(Section::BucketGroups.of(bucket.as_str()), &on_bucket)?;
        Ok(self.set(keys::grant(group, bucket), grant)?)
    }

    fn revoke_group_grant(&mut self, bucket: &BucketName, group: &GroupName) -> Result<(), Stop> {
        self.authorize_owner(bucket, Action::PutBucketAcl)?;
        if !query::grants_on(&self.draft, bucket)?.contains_key(group) {
            let bucket = bucket.clone();
            let group = group.clone();
            return Err(AccountRefusal::NoGrant { bucket, group }.into());
        }
        self.delete_group_grant(bucket, group)
    }

    fn delete_group_grant(&mut self, bucket: &BucketName, group: &GroupName) -> Result<(), Stop> {
        self.delete(keys::grant(group, bucket));
        let mut grants = query::grants_on(&self.draft, bucket)?;
        grants.remove(group);
        self.set_unless_empty(Section::BucketGroups.of(bucket.as_str()), &grants, grants.is_empty())
    }

    pub(crate) fn set_unless_empty(
        &mut self,
        key: Vec<u8>,
        collection: &impl Serialize,
        is_empty: bool,
    ) -> Result<(), Stop> {
        if is_empty {
            self.delete(key);
            return Ok(());
        }
        Ok(self.set(key, collection)?)
    }

    /// Removes the memberships of a user who is being removed.
    pub(super) fn leave_groups(&mut self, user: &UserName) -> Result<(), Stop> {
        for group in query::groups_of(&self.draft, user)? {
            self.delete_group_member(&group, user)?;
        }
        Ok(())
    }

    /// Removes the group grants on a bucket that is being removed.
    pub(crate) fn delete_group_grants(&mut self, bucket: &BucketName) -> Result<(), Stop> {
        for group in query::grants_on(&self.draft, bucket)?.into_keys() {
            self.delete_group_grant(bucket, &group)?;
        }
        Ok(())
    }
}
