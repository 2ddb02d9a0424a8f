//! Passes a user's buckets, shares, links, follows, pins and quota charges to another user.
//!
//! A share or link gives at most its giver's access. A bucket therefore changes hands in the same
//! command as its shares and links, and each of those keeps exactly the access that it gave.

use protocol_base::limits::{LIST_ROWS_MAX, USER_SHARES_MAX};

use crate::metadata::access::Access;
use crate::metadata::accounts::handover::{HANDOVER_STEP, Holding, lasting_charge};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::follows::{self, Follow};
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::policy::Rights;
use crate::metadata::principal::Principal;
use crate::metadata::quota::{self, UploadCharge};
use crate::metadata::share::query::{Index, shares};
use crate::metadata::value::{Bucket, Role};
use crate::metadata::{home, keys, path_grant};

const _: () = assert!(USER_SHARES_MAX <= LIST_ROWS_MAX as u64, "one page has all links of a user");

impl Step<'_> {
    pub(super) fn hand_over(
        &mut self,
        user: &UserName,
        to: &UserName,
        holding: &Holding,
    ) -> Result<(), Stop> {
        self.require_admin()?;
        if self.existing_user(user)?.role == Role::Admin {
            self.check_admin_removal(user)?;
        }
        let heir = self.existing_user(to)?;
        if user == to || !self.is_active(to)? {
            return Err(invalid(format!("{to} is leaving or disabled; choose another user")));
        }
        match holding {
            Holding::Bucket(name) => self.hand_over_bucket(user, to, name),
            Holding::Pins(roots) if roots.len() <= HANDOVER_STEP => {
                // Version 0.5 shows unrestricted users the pins of a user without a home.
                if !roots.is_empty()
                    && home::of(&self.draft, user)?.is_some()
                    && home::of(&self.draft, to)?.is_none()
                {
                    let name = self.plan_home(&heir)?;
                    self.insert_home(to, &name)?;
                }
                roots.iter().try_for_each(|root| self.pass_pin(root, user, to))
            }
            Holding::Charges(uploads) if uploads.len() <= HANDOVER_STEP => {
                let created = self.get(&keys::user_created(to))?;
                for upload in uploads {
                    if let Some(bytes) = lasting_charge(&self.draft, user, *upload)? {
                        let charge = UploadCharge { user: to.clone(), created, bytes };
                        self.set(quota::charge_key(*upload), &charge)?;
                    }
                }
                Ok(())
            }
            Holding::Pins(_) | Holding::Charges(_) => {
                Err(invalid(format!("one command passes on at most {HANDOVER_STEP} items")))
            }
        }
    }

    fn hand_over_bucket(
        &mut self,
        user: &UserName,
        to: &UserName,
        name: &BucketName,
    ) -> Result<(), Stop> {
        let mut bucket = self.bucket(name)?;
        let rights = self.rights_to_give(user, &bucket)?;
        let mut heir = to.clone();
        if bucket.owner == *user {
            // Owning the bucket must not revive what the heir gave before losing access to it.
            self.pass_given(to, to, &bucket)?;
            self.pass_given(user, to, &bucket)?;
            self.change_owner(&mut bucket, to)?;
            self.set_bucket_value(&bucket)?;
        } else {
            let needed = rights.base_access().min(Some(Access::Write));
            if self.rights_to_give(to, &bucket)?.base_access() < needed {
                heir.clone_from(&bucket.owner);
                if !self.is_active(&heir)? {
                    return Err(invalid(format!(
                        "the owner of bucket {name} is disabled; grant {to} write access to it"
                    )));
                }
            }
            self.pass_given(user, &heir, &bucket)?;
        }
        for follow in follows::query::with_ended(&self.draft)? {
            if follow.user == *user && follow.to.bucket == *name {
                let has_ended = follow.has_ended || rights.highest_access() < Access::Write;
                if !has_ended && !rights.is_denied_like(&self.rights_to_give(&heir, &bucket)?) {
                    return Err(invalid(format!(
                        "the policy of bucket {name} denies {user} and {heir} different things; \
                         change the policy, or remove follow {}",
                        follow.id
                    )));
                }
                let follow = Follow { user: heir.clone(), has_ended, ..follow };
                self.set(follows::keys::follow(follow.id), &follow)?;
                self.effect(Effect::MembersChanged);
            }
        }
        Ok(())
    }

    fn rights_to_give(&self, user: &UserName, bucket: &Bucket) -> Result<Rights, Stop> {
        let principal = Principal::of(&self.draft, self.existing_user(user)?)?;
        Ok(Rights::of_user(&self.draft, &principal, bucket.clone())?.for_link())
    }

    /// Passes on a giver's shares and links in a bucket. It ends those for which the giver has lost
    /// access, and the shares with the heir, who no longer needs them.
    fn pass_given(
        &mut self,
        giver: &UserName,
        heir: &UserName,
        bucket: &Bucket,
    ) -> Result<(), Stop> {
        let name = &bucket.name;
        let rights = self.rights_to_give(giver, bucket)?;
        let limit = rights.base_access();
        let grants = path_grant::query::of_giver(&self.draft, giver)?.into_iter();
        let (grants, ended_grants): (Vec<_>, Vec<_>) = grants
            .filter(|it| it.bucket == *name)
            .partition(|it| limit.is_some() && it.recipient.user() != Some(heir));
        let links = shares(&self.draft, Index::User(giver), None, LIST_ROWS_MAX)?.into_iter();
        let (links, ended_links): (Vec<_>, Vec<_>) = links
            .filter(|it| it.bucket == *name)
            .partition(|it| limit >= Some(it.room().map_or(Access::Read, |_| Access::Write)));
        let passes_any = giver != heir && !(grants.is_empty() && links.is_empty());
        if passes_any && !rights.is_denied_like(&self.rights_to_give(heir, bucket)?) {
            return Err(invalid(format!(
                "the policy of bucket {name} denies {giver} and {heir} different things, which \
                 would change what shares and links give; change the policy, or revoke them"
            )));
        }
        if let Some(link) = ended_links.first().filter(|_| rights.has_allow()) {
            let id = link.id;
            return Err(invalid(format!(
                "link {id} relies on what the policy of bucket {name} allows {giver}; revoke it \
                 with `shoal share rm {id}`, or grant {giver} access to the bucket"
            )));
        }
        self.remove_path_grants(&ended_grants)?;
        self.pass_path_grants(grants, heir, limit.unwrap_or(Access::Read))?;
        ended_links.iter().try_for_each(|link| self.delete_share(link))?;
        links.into_iter().try_for_each(|link| self.pass_link(link, heir))
    }
}
