//! Records who makes each credential and with what, and ends credentials with their source.

use std::collections::BTreeSet;

use crate::metadata::accounts::keys::{self, Section};
use crate::metadata::accounts::maker::{
    self, DEPENDENT_TOKENS_MAX, DEPENDENT_USERS_MAX, Dependents, Issued, Maker, Origin,
};
use crate::metadata::accounts::{AccountRefusal, credential, query};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::name::UserName;
use crate::metadata::value::{Role, Token};

/// [`DEPENDENT_TOKENS_MAX`] below feature level 8.
const EARLY_DEPENDENT_TOKENS_MAX: usize = 32;

impl Step<'_> {
    /// Records the actor as a maker, unless that is a peer.
    pub(crate) fn record_maker(&mut self, issued: Issued<'_>) -> Result<Option<Maker>, Stop> {
        self.forget_maker(issued)?;
        let Some(user) = self.user().cloned() else { return Ok(None) };
        if self.level()? < feature::ACCOUNT_STATES {
            return Ok(None);
        }
        let maker = Maker { origin: self.origin_in_use(&user)?, user, index: self.index };
        self.set(issued.key(), &maker)?;
        Ok(Some(maker))
    }

    pub(crate) fn forget_maker(&mut self, issued: Issued<'_>) -> Result<Option<Maker>, Stop> {
        Ok(maker::of(&self.draft, issued)?.inspect(|_| self.delete(issued.key())))
    }

    fn origin_in_use(&mut self, user: &UserName) -> Result<Option<Origin>, Stop> {
        let Actor::Bearer { token, .. } = self.actor else { return Ok(None) };
        let is_early = self.level()? < feature::PRIVATE_DEFAULTS;
        if !is_early && !maker::is_token(&self.draft, token)? {
            return Ok(self.start_password_root(user)?.map(|root| Origin { root, parent: root }));
        }
        let Some((root, dependents)) = maker::chain_of(&self.draft, token)? else {
            return Ok(None);
        };
        // An ordinary token passes on its own parent, so that it can make its replacement.
        let is_parent = is_early || self.is_source(token)?;
        let inherited = dependents.get(&token).filter(|_| !is_parent);
        Ok(Some(Origin { root, parent: inherited.copied().unwrap_or(token) }))
    }

    /// Returns whether revoking a token ends what was made with it.
    fn is_source(&self, token: u64) -> Result<bool, Stop> {
        Ok(credential::is_login(&self.draft, token)?
            || credential::is_device_password(&self.draft, token)?)
    }

    fn password_root(&self, user: &UserName) -> Result<Option<u64>, Stop> {
        Ok(self.get(&Section::PasswordRoot.of(user.as_str()))?)
    }

    /// Returns the root of what a user makes with their password. It outlives routine changes.
    fn start_password_root(&mut self, user: &UserName) -> Result<Option<u64>, Stop> {
        let Some(password) = query::password(&self.draft, user)? else { return Ok(None) };
        if self.password_root(user)?.is_none() {
            self.set(Section::PasswordRoot.of(user.as_str()), &password.id)?;
            self.set(keys::dependents(password.id), &Dependents::new())?;
        }
        self.password_root(user)
    }

    /// Ends the tickets and invitations that were made with a user's password, and returns the
    /// tokens, which the caller may end.
    pub(super) fn take_password_root(&mut self, user: &UserName) -> Result<Vec<u64>, Stop> {
        let Some(root) = self.password_root(user)? else { return Ok(Vec::new()) };
        let dependents: Dependents = self.get(&keys::dependents(root))?.unwrap_or_default();
        self.delete(keys::dependents(root));
        self.delete(Section::PasswordRoot.of(user.as_str()));
        Ok(dependents.into_keys().collect())
    }

    /// Returns whether the actor's credential is a user's password, or was made with it.
    pub(super) fn acts_through_password(&self, user: &UserName) -> Result<bool, Stop> {
        let Actor::Bearer { user: actor, token } = &self.actor else { return Ok(false) };
        let root = maker::root_of(&self.draft, *token)?.map(|(root, _)| root);
        Ok(actor == user
            && (!maker::is_token(&self.draft, *token)?
                || (root.is_some() && root == self.password_root(user)?)))
    }

    pub(super) fn record_token_maker(&mut self, token: &Token) -> Result<(), Stop> {
        let Some(maker) = self.record_maker(Issued::Id(token.id))? else { return Ok(()) };
        let is_for_another = maker.user != token.user;
        if is_for_another {
            self.set(keys::issued_by(&maker.user).number(token.id).end(), &token.hash)?;
        }
        let Some(Origin { root, parent }) = maker.origin else { return Ok(()) };
        let mut dependents: Dependents = self.get(&keys::dependents(root))?.unwrap_or_default();
        if self.level()? < feature::PRIVATE_DEFAULTS {
            let what = "keys that were made with this device password";
            check_count(what, dependents.len(), EARLY_DEPENDENT_TOKENS_MAX)?;
        } else if is_for_another && self.existing_user(&token.user)?.role != Role::Admin {
            // Another person or a service relies on this key, and it gives the maker nothing new.
            return Ok(());
        } else {
            check_count("keys that end together", dependents.len(), DEPENDENT_TOKENS_MAX)?;
            let mut others = BTreeSet::new();
            for id in dependents.keys() {
                others.insert(self.existing_token(*id)?.user);
            }
            others.remove(&token.user);
            check_count(
                "administrators whose keys end together",
                others.len(),
                DEPENDENT_USERS_MAX,
            )?;
        }
        dependents.insert(token.id, parent);
        Ok(self.set(keys::dependents(root), &dependents)?)
    }

    pub(super) fn forget_token_maker(&mut self, id: u64) -> Result<(), Stop> {
        if credential::is_device_password(&self.draft, id)? {
            self.delete(keys::dependents(id));
        }
        if let Some((root, mut dependents)) = maker::root_of(&self.draft, id)? {
            dependents.remove(&id);
            self.set(keys::dependents(root), &dependents)?;
        }
        if let Some(maker) = self.forget_maker(Issued::Id(id))? {
            self.delete(keys::issued_by(&maker.user).number(id).end());
        }
        Ok(())
    }

    /// Ends a token and all that was made with it, and returns the users who lost a token. It
    /// checks no permission.
    pub(super) fn end_with_dependents(&mut self, id: u64) -> Result<Vec<UserName>, Stop> {
        let ended = maker::with_dependents(&self.draft, id)?;
        let root = maker::root_of(&self.draft, id)?.map(|(root, _)| root);
        if root.map(|root| maker::is_token(&self.draft, root)).transpose()? == Some(false) {
            for id in &ended {
                if self.is_source(*id)? {
                    self.set_flag(keys::revoked(*id));
                }
            }
        }
        self.end_tokens(&ended)
    }
}

fn check_count(what: &str, count: usize, limit: usize) -> Result<(), AccountRefusal> {
    if count < limit {
        return Ok(());
    }
    Err(AccountRefusal::TooMany { what: what.to_owned(), limit: limit as u64 })
}
