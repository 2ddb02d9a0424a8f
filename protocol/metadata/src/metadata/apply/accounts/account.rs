//! Applies [`AccountOp`], and records that a user has departed.

use super::users::AdminAccess;
use crate::metadata::accounts::credential::{NewCredential, Secret};
use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::maker::{self, Issued};
use crate::metadata::accounts::state::{Profile, disturbs_layout};
use crate::metadata::accounts::{AccountOp, AccountRefusal, DisabledBy, query};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::name::{Label, UserName};
use crate::metadata::notification;
use crate::metadata::outcome::Outcome;
use crate::metadata::value::Role;

impl Step<'_> {
    pub(super) fn change_account(&mut self, op: &AccountOp) -> Result<Outcome, Stop> {
        self.require_level(feature::ACCOUNT_STATES)?;
        match op {
            AccountOp::Disable { user } => self.disable_user(user)?,
            AccountOp::Enable { user } => self.enable_user(user)?,
            AccountOp::HandOver { user, to, holding } => self.hand_over(user, to, holding)?,
            AccountOp::BindTokenFile { token, peer } => self.bind_token_file(*token, *peer)?,
            AccountOp::SetDisplayName { user, name } => {
                self.require_self(user)?;
                self.existing_user(user)?;
                self.set_display_name(user, name)?;
            }
            AccountOp::CreateDevicePassword { user, hash, label, ttl_ms } => {
                let (user, secret, label) = (user.clone(), Secret::Device(*hash), label.clone());
                let new = NewCredential { user, secret, label, ttl_ms: *ttl_ms, scope: None };
                return self.issue(&new);
            }
            AccountOp::Issue(new) => {
                self.require_level(feature::PRIVATE_DEFAULTS)?;
                return self.issue(new);
            }
            AccountOp::LogOut => self.log_out()?,
        }
        Ok(Outcome::Done)
    }

    fn disable_user(&mut self, user: &UserName) -> Result<(), Stop> {
        self.require_admin()?;
        if self.existing_user(user)?.role == Role::Admin
            && self.is_last_admin(user, AdminAccess::TokenOrPassword)?
        {
            return Err(AccountRefusal::LastActiveAdmin(user.clone()).into());
        }
        self.set_disabled(user, DisabledBy::Admin, true).map(drop)
    }

    fn enable_user(&mut self, user: &UserName) -> Result<(), Stop> {
        self.require_admin()?;
        self.existing_user(user)?;
        // Nothing else could lift the provider's decision about an unlinked user.
        if query::oidc_account(&self.draft, user)?.is_none() {
            self.set_disabled(user, DisabledBy::Provider, false)?;
        }
        if !self.set_disabled(user, DisabledBy::Admin, false)? && !self.is_active(user)? {
            return Err(AccountRefusal::DisabledByProvider(user.clone()).into());
        }
        Ok(())
    }

    /// Returns whether that changed anything.
    pub(super) fn set_disabled(
        &mut self,
        user: &UserName,
        by: DisabledBy,
        is_disabled: bool,
    ) -> Result<bool, Stop> {
        let mut profile = query::profile(&self.draft, user)?;
        let flag = match by {
            DisabledBy::Admin => &mut profile.disabled_by_admin,
            DisabledBy::Provider => &mut profile.disabled_by_provider,
        };
        if core::mem::replace(flag, is_disabled) == is_disabled {
            return Ok(false);
        }
        self.set(Section::Profile.of(user.as_str()), &profile)?;
        self.effect(Effect::TokensChanged);
        Ok(true)
    }

    pub(super) fn set_display_name(&mut self, user: &UserName, name: &Label) -> Result<(), Stop> {
        if name.as_str().contains(disturbs_layout) {
            return Err(invalid(
                "a display name cannot contain line breaks or direction overrides",
            ));
        }
        let display_name = (!name.as_str().is_empty()).then(|| name.clone());
        let profile = Profile { display_name, ..query::profile(&self.draft, user)? };
        Ok(self.set(Section::Profile.of(user.as_str()), &profile)?)
    }

    /// Returns false for a disabled user. It does not check that the user exists.
    pub(super) fn is_active(&self, user: &UserName) -> Result<bool, Stop> {
        Ok(query::profile(&self.draft, user)?.is_active())
    }

    pub(crate) fn require_active(&self, user: &UserName) -> Result<(), Stop> {
        if self.is_active(user)? {
            return Ok(());
        }
        Err(AccountRefusal::Disabled(user.clone()).into())
    }

    /// Reserves the name of a user who is being removed. Their running webhooks pass to the cluster,
    /// and their paused ones stay paused.
    pub(super) fn record_departure(&mut self, user: &UserName) -> Result<(), Stop> {
        if self.level()? < feature::ACCOUNT_STATES {
            return Ok(());
        }
        for outbox in notification::query::outboxes(&self.draft)? {
            let webhook = Issued::Id(outbox.id);
            if maker::of(&self.draft, webhook)?.is_some_and(|maker| maker.user == *user)
                && maker::is_active(&self.draft, webhook)?
            {
                self.forget_maker(webhook)?;
            }
        }
        self.delete(Section::Profile.of(user.as_str()));
        self.set_flag(keys::departed(user));
        Ok(())
    }
}
