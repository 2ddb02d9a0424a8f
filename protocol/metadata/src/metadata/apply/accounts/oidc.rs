//! Applies [`OidcOp`]: the provider's settings, and the users who sign in through it.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::{LOGIN_TTL_MS_MAX, USER_NAME_BYTES_MAX};

use crate::metadata::access::AccessOp;
use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::oidc::{
    self, GroupsClaim, OidcAccount, OidcAdmission, OidcOp, OidcProvider, OidcSignIn, OidcState,
    Renewal, SUMMARY_BYTES_MAX, is_provider_text,
};
use crate::metadata::accounts::{AccountRefusal, DisabledBy, GroupName, LoginOp, query};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Privilege, Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::query::{token_expiry, user_ignoring_case};
use crate::metadata::quota::{UserQuota, quota_key};
use crate::metadata::value::Role;

/// Names that a provider cannot give to a new user, even if nobody has them.
const RESERVED_NAMES: [&str; 4] = ["admin", "anonymous", ".", ".."];

/// The highest number that is appended to a taken name before the log index is used instead.
const NAME_NUMBER_MAX: u64 = 9;

impl Step<'_> {
    pub(super) fn change_oidc(&mut self, op: &OidcOp) -> Result<Outcome, Stop> {
        if self.level()? < feature::FILES {
            return Err(invalid("this needs feature level 4; run `shoal cluster upgrade`"));
        }
        self.require_level(op.rules().0)?;
        self.require_admin()?;
        match op {
            OidcOp::Configure(provider) => self.configure_provider(provider)?,
            OidcOp::Remove => {
                query::oidc_provider(&self.draft)?.ok_or(AccountRefusal::NoProvider)?;
                self.delete(keys::oidc_provider());
            }
            OidcOp::SignIn(sign_in) => return self.sign_in_through_provider(sign_in, None),
            OidcOp::Admit(admission) => {
                return self.sign_in_through_provider(&admission.sign_in, Some(admission));
            }
            OidcOp::Unlink { user } => {
                self.linked_account(user)?;
                self.delete_oidc_account(user)?;
                self.sign_out_everywhere(user)?;
            }
            OidcOp::StartRenewal { user, version, revision } => {
                return self.start_renewal(user, *version, *revision);
            }
            OidcOp::FinishRenewal(result) => return self.finish_renewal(result),
            OidcOp::Relink { user, from } => self.relink(user, from.as_ref())?,
            OidcOp::SetDefaultQuota(bytes) => {
                self.change_oidc_state(|state| state.default_quota = *bytes)?;
            }
            OidcOp::SetAskConsent(asks) => {
                self.set(Section::OidcAskConsent.prefix().end(), asks)?;
            }
        }
        self.audit(Op::Login(LoginOp::Oidc(op.clone()).redacted()))?;
        Ok(Outcome::Done)
    }

    fn configure_provider(&mut self, provider: &OidcProvider) -> Result<(), Stop> {
        provider.validate().map_err(invalid)?;
        let stored = query::oidc_provider(&self.draft)?;
        if provider.revision != stored.as_ref().map_or(0, |stored| stored.revision) {
            return Err(AccountRefusal::ProviderChanged.into());
        }
        for mapping in &provider.mappings {
            self.existing_group(&mapping.group)?;
        }
        let provider = OidcProvider { revision: self.index, ..provider.clone() };
        if self.level()? >= feature::OIDC_RENEWALS
            && stored.is_none_or(|stored| stored.client_id != provider.client_id)
        {
            self.change_oidc_state(|state| state.client_changed = provider.revision)?;
        }
        Ok(self.set(keys::oidc_provider(), &provider)?)
    }

    pub(super) fn change_oidc_state(
        &mut self,
        change: impl FnOnce(&mut OidcState),
    ) -> Result<(), Stop> {
        let mut state = oidc::query::state(&self.draft)?;
        change(&mut state);
        Ok(self.set(Section::OidcState.prefix().end(), &state)?)
    }

    /// `admission` is `None` for the command of feature level 4.
    fn sign_in_through_provider(
        &mut self,
        sign_in: &OidcSignIn,
        admission: Option<&OidcAdmission>,
    ) -> Result<Outcome, Stop> {
        let provider = self.provider_at(sign_in.revision)?;
        let is_relevant = |group: &String| provider.relevant_groups().any(|known| known == group);
        if !is_provider_text(&sign_in.subject) || !sign_in.groups.iter().all(is_relevant) {
            return Err(invalid("the sign-in has an invalid subject or an unknown group"));
        }
        let known = query::oidc_user(&self.draft, &provider.issuer, &sign_in.subject)?;
        if !provider.admits(&sign_in.groups) {
            let admission = admission.ok_or(AccountRefusal::NotAdmitted)?;
            return self.refuse_sign_in(admission, known, &provider);
        }
        let user = match (sign_in.linking_session, &known) {
            (Some(session), Some(user)) => {
                // After a change of the client ID, a user may find that their subject is the same.
                query::session(&self.draft, session)?
                    .filter(|session| admission.is_some() && session.user == *user)
                    .ok_or(AccountRefusal::IdentityTaken)?
                    .user
            }
            (Some(session), None) => self.prepare_link(session, &provider)?,
            (None, Some(user)) => user.clone(),
            (None, None) => self.create_provider_user(&sign_in.name)?,
        };
        let (groups, requested_expiries) = query::oidc_account(&self.draft, &user)?
            .map(|earlier| (earlier.groups, earlier.requested_expiries))
            .unwrap_or_default();
        let account = OidcAccount {
            issuer: provider.issuer.clone(),
            subject: sign_in.subject.clone(),
            expires: self.at.after_millis(provider.lifetime_ms),
            groups,
            requested_expiries,
        };
        if known.is_none() {
            self.delete_oidc_account(&user)?;
        }
        self.set_oidc_account(&user, &account)?;
        let mut is_changed = known.is_none();
        if admission.is_none_or(|it| it.details.groups_claim != GroupsClaim::Withheld) {
            is_changed |= self.set_provider_groups(&user, &provider, &sign_in.groups)?;
        }
        if let Some(admission) = admission {
            self.restart_renewals(&user, &provider, admission)?;
            self.follow_display_name(&user, &admission.details.display_name)?;
            is_changed |= self.set_disabled(&user, DisabledBy::Provider, false)?;
        } else {
            self.require_active(&user)?;
        }
        self.cap_credentials(&user)?;
        if known.is_none() {
            self.offer_home(&user)?;
        }
        if is_changed {
            self.actor = Actor::User(user.clone());
            let recorded = Box::new(OidcSignIn { name: user.clone(), ..sign_in.clone() });
            self.audit_for(&user, OidcOp::SignIn(recorded))?;
        }
        // A rejection would lose the refresh token, which the user needs once they are enabled.
        if !self.is_active(&user)? {
            return Ok(Outcome::Done);
        }
        let expires = account.expires.min(self.at.after_millis(LOGIN_TTL_MS_MAX));
        self.add_login_session(user, None, &sign_in.secret_hash, expires, &sign_in.client)
    }

    /// Records a sign-in without the required group. The command succeeds, because a rejected one
    /// could not disable the user.
    fn refuse_sign_in(
        &mut self,
        admission: &OidcAdmission,
        known: Option<UserName>,
        provider: &OidcProvider,
    ) -> Result<Outcome, Stop> {
        let details = &admission.details;
        if details.summary.len() > SUMMARY_BYTES_MAX {
            return Err(invalid("the summary of the claims is too long"));
        }
        let name = known.as_ref().unwrap_or(&admission.sign_in.name);
        let mut is_new = self.record_refusal(name, &details.summary)?;
        if known.is_some() && details.groups_claim != GroupsClaim::Withheld {
            self.restart_renewals(name, provider, admission)?;
            is_new |= self.withdraw_access(name, provider)?;
        }
        if is_new {
            let mut recorded = Box::new(admission.clone());
            recorded.sign_in.name = name.clone();
            self.audit_for(name, OidcOp::Admit(recorded))?;
        }
        Ok(Outcome::Done)
    }

    /// Adds an audit entry that counts as a user's, so that it cannot push out an administrator's.
    pub(super) fn audit_for(&mut self, user: &UserName, op: OidcOp) -> Result<(), Stop> {
        self.privilege = Privilege::User(user.clone());
        self.audit(Op::Login(LoginOp::Oidc(op).redacted()))
    }

    /// Returns the provider's settings, if the actor is a peer that used this revision of them.
    pub(super) fn provider_at(&self, revision: u64) -> Result<OidcProvider, Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can report a sign-in at the provider"));
        }
        let provider = query::oidc_provider(&self.draft)?.ok_or(AccountRefusal::NoProvider)?;
        if revision != provider.revision {
            return Err(AccountRefusal::ProviderChanged.into());
        }
        Ok(provider)
    }

    fn relink(&mut self, user: &UserName, from: Option<&UserName>) -> Result<(), Stop> {
        let provider = query::oidc_provider(&self.draft)?.ok_or(AccountRefusal::NoProvider)?;
        let account = self.linked_account(user)?;
        let subject = self.linked_account(from.unwrap_or(user))?.subject;
        let holder = query::oidc_user(&self.draft, &provider.issuer, &subject)?;
        match (holder.as_ref(), from) {
            (Some(holder), None) if holder == user => return Ok(()),
            (Some(holder), None) => {
                return Err(invalid(format!(
                    "the subject of {user} now belongs to {holder}; if that is the same person, run `shoal oidc relink {user} --from {holder}`"
                )));
            }
            (holder, Some(from)) if holder != Some(from) || from == user => {
                return Err(invalid(format!(
                    "{from} must be another user of the current provider"
                )));
            }
            _ => {}
        }
        self.delete_oidc_account(user)?;
        if let Some(from) = from {
            if let Some(renewal) =
                oidc::query::renewal(&self.draft, from)?.filter(|it| it.lease.is_none())
            {
                let token = oidc::query::refresh_token(&self.draft, from)?;
                let moved =
                    Renewal { user: user.clone(), version: self.index, attempted: None, ..renewal };
                self.set_renewal(&moved, token.as_ref())?;
            }
            // The duplicate no longer follows the provider, so its tokens must stop.
            self.withdraw_access(from, &provider)?;
            self.delete_oidc_account(from)?;
            self.sign_out_everywhere(from)?;
        }
        self.set_oidc_account(user, &OidcAccount { issuer: provider.issuer, subject, ..account })
    }

    /// Checks that a session may link its user, removes their password, and returns their name.
    fn prepare_link(&mut self, session: u64, provider: &OidcProvider) -> Result<UserName, Stop> {
        let session = query::session(&self.draft, session)?
            .filter(|session| self.at < session.expires)
            .ok_or(AccountRefusal::SessionEnded)?;
        let user = session.user.clone();
        if self.existing_user(&user)?.role == Role::Admin {
            return Err(AccountRefusal::AdminStaysLocal.into());
        }
        // A link to an earlier issuer can be replaced, so that a cluster can change its provider.
        if self.level()? >= feature::OIDC_RENEWALS {
            if let Some(refusal) =
                oidc::query::link_refusal(&self.draft, &session, provider, self.at)?
            {
                return Err(refusal.into());
            }
            self.require_active(&user)?;
        } else if query::oidc_account(&self.draft, &user)?
            .is_some_and(|it| it.issuer == provider.issuer)
        {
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
    /// that differs from another only in case is not free. Nor is a removed user's name, which a
    /// policy may still give access to their files.
    fn create_provider_user(&mut self, preferred: &UserName) -> Result<UserName, Stop> {
        for number in (1..=NAME_NUMBER_MAX).chain([self.index]) {
            let suffix = if number == 1 { String::new() } else { format!("-{number}") };
            let mut text = preferred.as_str().to_ascii_lowercase();
            text.truncate(USER_NAME_BYTES_MAX - suffix.len());
            text.push_str(&suffix);
            if let Ok(name) = UserName::new(&text)
                && !RESERVED_NAMES.contains(&name.as_str())
                && user_ignoring_case(&self.draft, &name)?.is_none()
                && !query::has_departed(&self.draft, &name)?
            {
                self.change_access(&AccessOp::CreateRestrictedUser { name: name.clone() })?;
                if let bytes @ Some(_) = oidc::query::state(&self.draft)?.default_quota {
                    self.set(quota_key(&name), &UserQuota { bytes, buckets: None })?;
                }
                return Ok(name);
            }
        }
        Err(invalid(format!("no user name like {preferred} is free; sign in again")))
    }

    /// Makes a user's mapped groups match those `held` at the provider. Returns whether that changed
    /// anything. Removals come first, so that a full group cannot prevent them.
    pub(super) fn set_provider_groups(
        &mut self,
        user: &UserName,
        provider: &OidcProvider,
        held: &BTreeSet<String>,
    ) -> Result<bool, Stop> {
        let mut account = self.linked_account(user)?;
        let mut managed = core::mem::replace(&mut account.groups, provider.mapped(held));
        managed.extend(provider.mappings.iter().map(|mapping| mapping.group.clone()));
        self.set_oidc_account(user, &account)?;
        let wanted = &account.groups;
        let current = &query::groups_of(&self.draft, user)? & &managed;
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

    pub(super) fn linked_account(&self, user: &UserName) -> Result<OidcAccount, Stop> {
        self.existing_user(user)?;
        let account = query::oidc_account(&self.draft, user)?;
        Ok(account.ok_or_else(|| AccountRefusal::NotLinked(user.clone()))?)
    }

    pub(super) fn set_oidc_account(
        &mut self,
        user: &UserName,
        account: &OidcAccount,
    ) -> Result<(), Stop> {
        self.set(keys::oidc_subject(&account.issuer, &account.subject), user)?;
        Ok(self.set(Section::OidcAccount.of(user.as_str()), account)?)
    }

    pub(super) fn delete_oidc_account(&mut self, user: &UserName) -> Result<(), Stop> {
        let Some(account) = query::oidc_account(&self.draft, user)? else { return Ok(()) };
        self.delete(keys::oidc_subject(&account.issuer, &account.subject));
        self.delete(Section::OidcAccount.of(user.as_str()));
        if self.level()? >= feature::OIDC_RENEWALS {
            self.delete(Section::OidcDisplayName.of(user.as_str()));
            self.delete_renewal(user);
        }
        if self.level()? >= feature::OIDC_OUTAGES {
            self.delete(Section::OidcEvidence.of(user.as_str()));
        }
        Ok(())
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
