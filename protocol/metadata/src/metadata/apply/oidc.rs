//! Applies [`OidcOp`]: the provider's settings, and the users who sign in through it.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::{LOGIN_TTL_MS_MAX, USER_NAME_BYTES_MAX};

use super::step::{Privilege, Step, Stop, invalid};
use crate::metadata::access::AccessOp;
use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::oidc::{
    OidcAccount, OidcOp, OidcProvider, OidcSignIn, is_provider_text,
};
use crate::metadata::accounts::{AccountRefusal, GroupName, LoginOp, query};
use crate::metadata::command::{Actor, Op};
use crate::metadata::effect::Effect;
use crate::metadata::level::FeatureLevel;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::query::{token_expiry, user_ignoring_case};
use crate::metadata::value::Role;

/// Names that a provider cannot give to a new user, even if nobody has them.
const RESERVED_NAMES: [&str; 4] = ["admin", "anonymous", ".", ".."];

/// The highest number that is appended to a taken name before the log index is used instead.
const NAME_NUMBER_MAX: u64 = 9;

impl Step<'_> {
    pub(super) fn change_oidc(&mut self, op: &OidcOp) -> Result<Outcome, Stop> {
        if self.level()? < FeatureLevel::FILES {
            return Err(invalid("this needs feature level 4; run `shoal cluster upgrade`"));
        }
        self.require_admin()?;
        match op {
            OidcOp::Configure(provider) => self.configure_provider(provider)?,
            OidcOp::Remove => {
                query::oidc_provider(&self.draft)?.ok_or(AccountRefusal::NoProvider)?;
                self.delete(keys::oidc_provider());
            }
            OidcOp::SignIn(sign_in) => return self.sign_in_through_provider(sign_in),
            OidcOp::Unlink { user } => {
                self.existing_user(user)?;
                if !self.delete_oidc_account(user)? {
                    return Err(AccountRefusal::NotLinked(user.clone()).into());
                }
                self.sign_out_everywhere(user)?;
            }
        }
        self.audit(Op::Login(LoginOp::Oidc(op.clone()).redacted()))?;
        Ok(Outcome::Done)
    }

    fn configure_provider(&mut self, provider: &OidcProvider) -> Result<(), Stop> {
        provider.validate().map_err(invalid)?;
        let stored = query::oidc_provider(&self.draft)?;
        if provider.revision != stored.map_or(0, |stored| stored.revision) {
            return Err(AccountRefusal::ProviderChanged.into());
        }
        for mapping in &provider.mappings {
            self.existing_group(&mapping.group)?;
        }
        let provider = OidcProvider { revision: self.index, ..provider.clone() };
        Ok(self.set(keys::oidc_provider(), &provider)?)
    }

    fn sign_in_through_provider(&mut self, sign_in: &OidcSignIn) -> Result<Outcome, Stop> {
        let provider = self.admitting_provider(sign_in)?;
        let known = query::oidc_user(&self.draft, &provider.issuer, &sign_in.subject)?;
        let user = match (sign_in.linking_session, &known) {
            (Some(_), Some(_)) => return Err(AccountRefusal::IdentityTaken.into()),
            (Some(session), None) => self.prepare_link(session, &provider)?,
            (None, Some(user)) => user.clone(),
            (None, None) => self.create_provider_user(&sign_in.name)?,
        };
        let (earlier_groups, requested_expiries) = query::oidc_account(&self.draft, &user)?
            .map(|earlier| (earlier.groups, earlier.requested_expiries))
            .unwrap_or_default();
        let held =
            provider.mappings.iter().filter(|it| sign_in.groups.contains(&it.provider_group));
        let account = OidcAccount {
            issuer: provider.issuer.clone(),
            subject: sign_in.subject.clone(),
            expires: self.at.after_millis(provider.lifetime_ms),
            groups: held.map(|mapping| mapping.group.clone()).collect(),
            requested_expiries,
        };
        let mut managed = earlier_groups;
        managed.extend(provider.mappings.iter().map(|mapping| mapping.group.clone()));
        let changed_groups = self.set_managed_groups(&user, &managed, &account.groups)?;

        self.delete_oidc_account(&user)?;
        self.set(keys::oidc_subject(&account.issuer, &account.subject), &user)?;
        self.set(Section::OidcAccount.of(user.as_str()), &account)?;
        self.cap_credentials(&user)?;
        if known.is_none() {
            self.offer_home(&user)?;
        }
        if known.is_none() || changed_groups {
            // The entry counts as the user's, so that sign-ins cannot push out administrators' entries.
            self.actor = Actor::User(user.clone());
            self.privilege = Privilege::User(user.clone());
            let recorded = Box::new(OidcSignIn { name: user.clone(), ..sign_in.clone() });
            self.audit(Op::Login(LoginOp::Oidc(OidcOp::SignIn(recorded)).redacted()))?;
        }
        let expires = account.expires.min(self.at.after_millis(LOGIN_TTL_MS_MAX));
        self.add_login_session(user, None, &sign_in.secret_hash, expires, &sign_in.client)
    }

    /// Returns the provider's settings, if they allow a sign-in.
    fn admitting_provider(&self, sign_in: &OidcSignIn) -> Result<OidcProvider, Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can report a sign-in at the provider"));
        }
        let provider = query::oidc_provider(&self.draft)?.ok_or(AccountRefusal::NoProvider)?;
        if sign_in.revision != provider.revision {
            return Err(AccountRefusal::ProviderChanged.into());
        }
        let is_relevant = |group: &String| provider.relevant_groups().any(|known| known == group);
        if !is_provider_text(&sign_in.subject) || !sign_in.groups.iter().all(is_relevant) {
            return Err(invalid("the sign-in has an invalid subject or an unknown group"));
        }
        if provider.required_group.as_ref().is_some_and(|group| !sign_in.groups.contains(group)) {
            return Err(AccountRefusal::NotAdmitted.into());
        }
        Ok(provider)
    }

    /// Checks that a session may link its user, removes their password, and returns their name.
    fn prepare_link(&mut self, session: u64, provider: &OidcProvider) -> Result<UserName, Stop> {
        let session = query::session(&self.draft, session)?
            .filter(|session| self.at < session.expires)
            .ok_or(AccountRefusal::SessionEnded)?;
        let user = session.user;
        if self.existing_user(&user)?.role == Role::Admin {
            return Err(AccountRefusal::AdminStaysLocal.into());
        }
        // A link to an earlier issuer can be replaced, so that a cluster can change its provider.
        if query::oidc_account(&self.draft, &user)?.is_some_and(|it| it.issuer == provider.issuer) {
            return Err(AccountRefusal::Linked(user).into());
        }
        if let Some(token) = session.token
            && token_expiry(&self.draft, token)?.is_some()
        {
            return Err(AccountRefusal::LinkOutlivesToken.into());
        }
        self.delete_password(&user)?;
        Ok(user)
    }

    /// Creates a restricted user under a free name. Passwords match names in any case, so a name
    /// that differs from another only in case is not free.
    fn create_provider_user(&mut self, preferred: &UserName) -> Result<UserName, Stop> {
        for number in (1..=NAME_NUMBER_MAX).chain([self.index]) {
            let suffix = if number == 1 { String::new() } else { format!("-{number}") };
            let mut text = preferred.as_str().to_ascii_lowercase();
            text.truncate(USER_NAME_BYTES_MAX - suffix.len());
            text.push_str(&suffix);
            if let Ok(name) = UserName::new(&text)
                && !RESERVED_NAMES.contains(&name.as_str())
                && user_ignoring_case(&self.draft, &name)?.is_none()
            {
                self.change_access(&AccessOp::CreateRestrictedUser { name: name.clone() })?;
                return Ok(name);
            }
        }
        Err(invalid(format!("no user name like {preferred} is free; sign in again")))
    }

    /// Leaves a user in exactly the `wanted` ones of the `managed` groups. Returns whether that
    /// changed anything.
    fn set_managed_groups(
        &mut self,
        user: &UserName,
        managed: &BTreeSet<GroupName>,
        wanted: &BTreeSet<GroupName>,
    ) -> Result<bool, Stop> {
        let current = &query::groups_of(&self.draft, user)? & managed;
        for group in current.difference(wanted) {
            self.delete_group_member(group, user)?;
        }
        for group in wanted.difference(&current) {
            self.add_group_member(group, user)?;
        }
        Ok(current != *wanted)
    }

    /// Makes each credential of a linked user expire as requested or with the account, whichever
    /// is earlier. Does nothing for a local user.
    pub(super) fn cap_credentials(&mut self, user: &UserName) -> Result<(), Stop> {
        let Some(mut account) = query::oidc_account(&self.draft, user)? else { return Ok(()) };
        let mut requested_expiries = BTreeMap::new();
        for (id, stored) in self.expiries(user)? {
            let requested = account.requested_expiries.get(&id).copied().unwrap_or(stored);
            requested_expiries.insert(id, requested);
            let capped = requested.map_or(account.expires, |time| time.min(account.expires));
            if stored != Some(capped) {
                self.set(crate::metadata::keys::token_expiry(id), &capped)?;
            }
        }
        // A session can outlast the account only after an administrator has shortened the lifetime.
        for session in self.login_sessions_of(user)? {
            if session.expires > account.expires {
                self.delete_login_session(&session);
            }
        }
        account.requested_expiries = requested_expiries;
        self.effect(Effect::TokensChanged);
        Ok(self.set(Section::OidcAccount.of(user.as_str()), &account)?)
    }

    /// Refuses a linked user, whom a password would let sign in without the provider.
    pub(super) fn require_local_user(&self, user: &UserName) -> Result<(), Stop> {
        self.existing_user(user)?;
        match query::oidc_account(&self.draft, user)? {
            Some(_) => Err(AccountRefusal::Linked(user.clone()).into()),
            None => Ok(()),
        }
    }

    /// Returns whether the user was linked.
    pub(super) fn delete_oidc_account(&mut self, user: &UserName) -> Result<bool, Stop> {
        let Some(account) = query::oidc_account(&self.draft, user)? else { return Ok(false) };
        self.delete(keys::oidc_subject(&account.issuer, &account.subject));
        self.delete(Section::OidcAccount.of(user.as_str()));
        Ok(true)
    }

    /// Removes the mappings to a group that is being removed, so that no later group inherits them.
    pub(super) fn unmap_group(&mut self, group: &GroupName) -> Result<(), Stop> {
        if let Some(mut provider) = query::oidc_provider(&self.draft)?
            && provider.mappings.iter().any(|mapping| mapping.group == *group)
        {
            provider.mappings.retain(|mapping| mapping.group != *group);
            provider.revision = self.index;
            self.set(keys::oidc_provider(), &provider)?;
        }
        Ok(())
    }
}
