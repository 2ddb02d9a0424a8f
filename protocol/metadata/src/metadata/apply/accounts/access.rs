//! Applies [`AccessOp`]: restricts users and changes grants.

use protocol_base::limits::GRANTS_MAX;

use crate::metadata::access::{Access, AccessOp, Account, Grant};
use crate::metadata::apply::step::{Step, Stop, check_limit, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::Action;
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::value::Role;
use crate::metadata::{keys, query};

impl Step<'_> {
    pub(crate) fn change_access(&mut self, op: &AccessOp) -> Result<Outcome, Stop> {
        if self.level()? < feature::ACCESS_CONTROL {
            return Err(invalid("this needs feature level 2; run `shoal cluster upgrade`"));
        }
        match op {
            AccessOp::CreateRestrictedUser { name } => {
                self.create_user(name, Role::User)?;
                self.set_restricted(name, true)
            }
            AccessOp::SetRestricted { name, restricted } => self.set_restricted(name, *restricted),
            AccessOp::Grant(grant) => self.set_grant(grant),
            AccessOp::Revoke { bucket, user } => self.revoke_grant(bucket, user),
            AccessOp::SetBucketPublic { bucket, public } => self.set_bucket_public(bucket, *public),
            AccessOp::CreateExpiringToken { user, hash, label, ttl_ms } => {
                self.create_expiring_token(user, hash, label, *ttl_ms)
            }
        }
    }

    fn set_restricted(&mut self, name: &UserName, restricted: bool) -> Result<Outcome, Stop> {
        self.require_admin()?;
        if self.existing_user(name)?.role == Role::Admin && restricted {
            return Err(invalid(format!("{name} is an administrator and cannot be restricted")));
        }
        let account = Account { restricted, ..query::account(&self.draft, name)? };
        self.set(keys::account(name), &account)?;
        Ok(Outcome::Done)
    }

    fn set_grant(&mut self, grant: &Grant) -> Result<Outcome, Stop> {
        let Grant { bucket, user, access } = grant;
        let record = self.authorize_owner(bucket, Action::PutBucketAcl)?;
        if *access == Access::Manage {
            return Err(invalid("only read and write access can be granted"));
        }
        // A grant to an owner or administrator would wrongly suggest that their access is limited.
        if self.existing_user(user)?.role == Role::Admin || record.owner == *user {
            return Err(invalid(format!(
                "{user} already has full access to bucket {bucket}, as its owner or an administrator"
            )));
        }
        if query::grant(&self.draft, bucket, user)?.is_none() {
            let on_bucket = query::grants_on(&self.draft, bucket)?.len();
            let of_user = query::grants_of(&self.draft, user)?.len();
            check_limit(Bounded::Grants, on_bucket.max(of_user) as u64, GRANTS_MAX as u64)?;
        }
        self.set(keys::grant(bucket, user), grant)?;
        self.set(keys::user_grant(user, bucket), grant)?;
        Ok(Outcome::Done)
    }

    fn revoke_grant(&mut self, bucket: &BucketName, user: &UserName) -> Result<Outcome, Stop> {
        self.authorize_owner(bucket, Action::PutBucketAcl)?;
        if query::grant(&self.draft, bucket, user)?.is_none() {
            return Err(Refusal::NoGrant { bucket: bucket.clone(), user: user.clone() }.into());
        }
        self.delete_grant(bucket, user);
        Ok(Outcome::Done)
    }

    pub(crate) fn delete_grant(&mut self, bucket: &BucketName, user: &UserName) {
        self.delete(keys::grant(bucket, user));
        self.delete(keys::user_grant(user, bucket));
    }
}
