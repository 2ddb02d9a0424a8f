//! Creates and removes users and their tokens.

use std::collections::BTreeMap;

use protocol_base::WallTime;
use protocol_base::limits::cost::ADMIN_SEARCH_ROWS_MAX;
use protocol_base::limits::{TOKEN_TTL_MS_MAX, USER_TOKENS_MAX, USERS_MAX};

use crate::metadata::access::Account;
use crate::metadata::accounts::{self, credential, maker};
use crate::metadata::apply::step::{Privilege, Step, Stop, check_limit, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::name::{Label, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::Recipient;
use crate::metadata::refusal::{Bounded, Refusal};
use crate::metadata::share::query::Index;
use crate::metadata::table;
use crate::metadata::value::{Bucket, Role, Token, User};
use crate::metadata::{keys, query};

/// Returns whether a user owns a bucket or is an administrator. This ignores grants; use
/// [`crate::metadata::Principal`] to check permissions.
#[must_use]
pub fn may_write(bucket: &Bucket, user: &User) -> bool {
    user.role == Role::Admin || bucket.owner == user.name
}

/// What counts as an administrator's lasting access. A token counts only if it does not expire.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AdminAccess {
    Token,
    TokenOrPassword,
}

impl Step<'_> {
    pub(crate) fn create_user(&mut self, name: &UserName, role: Role) -> Result<Outcome, Stop> {
        self.require_admin()?;
        if self.get::<User>(&keys::user(name))?.is_some() {
            return Err(Refusal::UserExists { user: name.clone() }.into());
        }
        let mut totals = self.totals()?;
        check_limit(Bounded::Users, totals.users, USERS_MAX)?;
        totals.users += 1;
        totals.admins += u64::from(role == Role::Admin);
        self.set_totals(&totals)?;
        let user = User { name: name.clone(), role, created: self.at, buckets: 0, tokens: 0 };
        self.set(keys::user(name), &user)?;
        let created = self.index;
        self.set(keys::user_created(name), &created)?;
        if self.level()? >= feature::ACCESS_CONTROL {
            self.set(keys::account(name), &Account { restricted: false, since: Some(created) })?;
        }
        Ok(Outcome::Done)
    }

    pub(crate) fn existing_user(&self, name: &UserName) -> Result<User, Stop> {
        let user = self.get(&keys::user(name))?;
        Ok(user.ok_or_else(|| Refusal::NoUser { user: name.clone() })?)
    }

    pub(crate) fn remove_user(&mut self, name: &UserName) -> Result<Outcome, Stop> {
        self.require_admin()?;
        self.remove_path_grants_of(&Recipient::User(name.clone()))?;
        self.remove_unused_home(name)?;
        let user = self.existing_user(name)?;
        if user.buckets > 0 {
            let buckets = user.buckets;
            return Err(Refusal::UserOwnsBuckets { user: name.clone(), buckets }.into());
        }
        let mut totals = self.totals()?;
        if user.role == Role::Admin {
            self.check_admin_removal(name)?;
            totals.admins -= 1;
        }
        totals.users = totals.users.saturating_sub(1);
        self.set_totals(&totals)?;
        self.record_departure(name)?;
        self.delete_logins(name)?;
        self.leave_groups(name)?;
        // The number of tokens is bounded, so one page holds them all.
        let limit = USER_TOKENS_MAX as usize;
        let rows = table::rows(&self.draft, &keys::tokens_of(name).end(), None, limit)?;
        for (key, _) in rows {
            self.delete_token(table::number_in(&key)?)?;
        }
        self.delete_shares(Index::User(name))?;
        self.end_follows_of(name)?;
        self.delete(keys::user(name));
        self.delete(keys::user_created(name));
        self.delete(keys::account(name));
        for grant in query::grants_of(&self.draft, name)? {
            self.delete_grant(&grant.bucket, name);
        }
        self.effect(Effect::TokensChanged);
        Ok(Outcome::Done)
    }

    pub(crate) fn create_token(
        &mut self,
        user: &UserName,
        hash: &[u8; 32],
        label: &Label,
    ) -> Result<Outcome, Stop> {
        self.add_token(user, hash, label, None)
    }

    pub(super) fn create_expiring_token(
        &mut self,
        user: &UserName,
        hash: &[u8; 32],
        label: &Label,
        ttl_ms: u64,
    ) -> Result<Outcome, Stop> {
        if !(1..=TOKEN_TTL_MS_MAX).contains(&ttl_ms) {
            let days = TOKEN_TTL_MS_MAX / 86_400_000;
            return Err(invalid(format!(
                "a token's lifetime must be between 1 ms and {days} days"
            )));
        }
        self.add_token(user, hash, label, Some(self.at.after_millis(ttl_ms)))
    }

    fn add_token(
        &mut self,
        user: &UserName,
        hash: &[u8; 32],
        label: &Label,
        expires: Option<WallTime>,
    ) -> Result<Outcome, Stop> {
        self.require_self(user)?;
        self.require_whole_account()?;
        // Otherwise the holder of a token could escape its expiry.
        if let Some(limit) = self.token_expiry()?
            && expires.is_none_or(|expires| expires > limit)
        {
            let left_ms = limit.as_unix_millis().saturating_sub(self.at.as_unix_millis());
            return Err(Refusal::TokenOutlivesCreator { left_ms }.into());
        }
        let mut record = self.existing_user(user)?;
        if record.tokens >= USER_TOKENS_MAX {
            let mut expired = Vec::new();
            for (id, expires) in self.expiries(user)? {
                if expires.is_some_and(|expires| self.at >= expires) {
                    self.delete_token(id)?;
                    record.tokens -= 1;
                    expired.push(id);
                }
            }
            self.end_sessions_of_tokens(user, &expired)?;
        }
        if self.get::<Token>(&keys::token(hash))?.is_some() {
            return Err(Refusal::TokenExists.into());
        }
        check_limit(Bounded::Tokens, record.tokens.into(), USER_TOKENS_MAX.into())?;
        record.tokens += 1;
        self.set(keys::user(user), &record)?;
        let id = self.index;
        let user = user.clone();
        let label = label.clone();
        let token = Token { id, user, hash: *hash, label, created: self.at };
        self.set(keys::token(hash), &token)?;
        self.set(keys::token_id(id), hash)?;
        if let Some(expires) = expires {
            self.set(keys::token_expiry(id), &expires)?;
        }
        self.set_flag(keys::tokens_of(&token.user).number(id).end());
        self.record_token_maker(&token)?;
        self.cap_credentials(&token.user)?;
        self.effect(Effect::TokensChanged);
        Ok(Outcome::TokenCreated { id })
    }

    pub(super) fn existing_token(&self, id: u64) -> Result<Token, Stop> {
        Ok(query::token(&self.draft, id)?.ok_or(Refusal::NoToken { id })?)
    }

    pub(crate) fn revoke_token(&mut self, id: u64) -> Result<Outcome, Stop> {
        let token = self.existing_token(id)?;
        // Do not reveal that another user's token exists.
        if let Privilege::User(name) = &self.privilege
            && *name != token.user
        {
            return Err(Refusal::NoToken { id }.into());
        }
        if self.credential_in_use() != Some(id) {
            self.require_whole_account()?;
        }
        let user: Option<User> = self.get(&keys::user(&token.user))?;
        if self.level()? < feature::PRIVATE_DEFAULTS
            && user.as_ref().is_some_and(|user| user.role == Role::Admin)
            && self.permanent_tokens(&token.user)? == [id]
            && !self.relies_on_sockets(&token.user)?
            && self.is_last_admin(&token.user, AdminAccess::Token)?
        {
            return Err(Refusal::LastAdmin { user: token.user }.into());
        }
        let users = self.end_with_dependents(id)?;
        self.keep_an_administrator(&users)?;
        Ok(Outcome::Done)
    }

    /// Deletes tokens and their sessions, and returns their users. It checks no permission.
    pub(super) fn end_tokens(&mut self, ids: &[u64]) -> Result<Vec<UserName>, Stop> {
        let mut by_user: BTreeMap<UserName, Vec<u64>> = BTreeMap::new();
        for id in ids {
            by_user.entry(self.existing_token(*id)?.user).or_default().push(*id);
            self.delete_token(*id)?;
        }
        for (name, ids) in &by_user {
            self.end_sessions_of_tokens(name, ids)?;
            if let Some(mut user) = self.get::<User>(&keys::user(name))? {
                user.tokens = user.tokens.saturating_sub(ids.len().try_into().unwrap_or(u32::MAX));
                self.set(keys::user(name), &user)?;
            }
            self.effect(Effect::TokensChanged);
        }
        Ok(by_user.into_keys().collect())
    }

    /// Refuses a command that has just taken credentials from `users`, if no administrator has
    /// lasting access now. It applies from feature level 8.
    pub(super) fn keep_an_administrator(&self, users: &[UserName]) -> Result<(), Stop> {
        if self.level()? < feature::PRIVATE_DEFAULTS {
            return Ok(());
        }
        for user in users {
            if self.existing_user(user)?.role == Role::Admin && self.is_active(user)? {
                let access = AdminAccess::TokenOrPassword;
                if !self.has_lasting_access(user, access)? && self.is_last_admin(user, access)? {
                    return Err(Refusal::LastAdmin { user: user.clone() }.into());
                }
                // Some administrator has access, so the other users need no check.
                break;
            }
        }
        Ok(())
    }

    /// Checks that another administrator keeps lasting access. From feature level 5 a cluster can
    /// have no permanent token, and then a password is enough.
    pub(super) fn check_admin_removal(&self, name: &UserName) -> Result<(), Stop> {
        let loses_no_token =
            self.level()? >= feature::ACCOUNT_STATES && self.permanent_tokens(name)?.is_empty();
        let access = if loses_no_token { AdminAccess::TokenOrPassword } else { AdminAccess::Token };
        if self.is_last_admin(name, access)? {
            return Err(Refusal::LastAdmin { user: name.clone() }.into());
        }
        Ok(())
    }

    /// Returns whether `name` is active and no other administrator has lasting access. The actor
    /// is tried first, so such an administrator never meets the bound on the search.
    pub(super) fn is_last_admin(&self, name: &UserName, access: AdminAccess) -> Result<bool, Stop> {
        if !self.is_active(name)? {
            return Ok(false);
        }
        if let Privilege::Admin(actor) = &self.privilege
            && actor != name
            && self.has_lasting_access(actor, access)?
        {
            return Ok(false);
        }
        let limit = usize::try_from(USERS_MAX).unwrap_or(usize::MAX);
        let users: Vec<User> = table::values(&self.draft, &[keys::table::USER], None, limit)?;
        let is_bounded = self.is_bounded()?;
        let mut rows = 0;
        for user in users.iter().filter(|user| user.name != *name && user.role == Role::Admin) {
            rows += 1 + user.tokens as usize;
            if is_bounded && rows > ADMIN_SEARCH_ROWS_MAX {
                return Err(invalid(format!(
                    "there are too many tokens to check that an administrator other than {name} \
                     has one that does not expire; repeat the request as such an administrator"
                )));
            }
            if self.has_lasting_access(&user.name, access)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn has_lasting_access(&self, user: &UserName, access: AdminAccess) -> Result<bool, Stop> {
        let has_password = access == AdminAccess::TokenOrPassword
            && accounts::query::password(&self.draft, user)?.is_some();
        let needs_no_token = has_password || self.relies_on_sockets(user)?;
        Ok((needs_no_token || !self.permanent_tokens(user)?.is_empty()) && self.is_active(user)?)
    }

    /// Returns the id and expiry of each of a user's tokens.
    pub(super) fn expiries(&self, user: &UserName) -> Result<Vec<(u64, Option<WallTime>)>, Stop> {
        let prefix = keys::tokens_of(user).end();
        let mut tokens = Vec::new();
        for (key, _) in table::rows(&self.draft, &prefix, None, USER_TOKENS_MAX as usize)? {
            let id = table::number_in(&key)?;
            tokens.push((id, query::token_expiry(&self.draft, id)?));
        }
        Ok(tokens)
    }

    /// Leaves out the tokens that cannot administer the cluster. Below feature level 8, the check
    /// precedes the revocation, so it also leaves out tokens that end with another.
    fn permanent_tokens(&self, user: &UserName) -> Result<Vec<u64>, Stop> {
        let is_early = self.level()? < feature::PRIVATE_DEFAULTS;
        let mut tokens = Vec::new();
        for (id, expires) in self.expiries(user)? {
            if expires.is_none()
                && query::s3_access_key(&self.draft, id)?.is_none()
                && !match is_early {
                    true => maker::root_of(&self.draft, id)?.is_some(),
                    false => credential::is_narrowed(&self.draft, id)?,
                }
            {
                tokens.push(id);
            }
        }
        Ok(tokens)
    }

    /// The caller ends the sessions that the token opened.
    fn delete_token(&mut self, id: u64) -> Result<(), Stop> {
        if let Some(hash) = self.get::<[u8; 32]>(&keys::token_id(id))? {
            if let Some(token) = self.get::<Token>(&keys::token(&hash))? {
                self.delete(keys::tokens_of(&token.user).number(id).end());
            }
            self.delete(keys::token(&hash));
            self.delete(keys::token_id(id));
            self.delete(keys::token_expiry(id));
            self.delete(keys::s3_key(id));
            for key in [accounts::keys::scope(id), accounts::keys::login(id)] {
                if self.draft_has(&key)? {
                    self.delete(key);
                }
            }
            self.forget_token_maker(id)?;
        }
        Ok(())
    }
}
