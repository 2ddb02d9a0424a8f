//! Creates, publishes and removes pins, which keep content for a user by its CID.

use protocol_base::limits::PURGE_STEP;
use protocol_base::{Cid, OwnerId};

use super::upload::Release;
use crate::metadata::apply::step::{Privilege, Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::refusal::Refusal;
use crate::metadata::table;
use crate::metadata::value::Pin;
use crate::metadata::{keys, query};

impl Step<'_> {
    pub(crate) fn pin(&mut self, root: &Cid, size: u64, upload: OwnerId) -> Result<Outcome, Stop> {
        let user = self.require_user()?;
        self.check_upload(upload)?;
        self.insert_pin(&Pin { root: *root, user, size, upload, created: self.at })?;
        Ok(Outcome::Done)
    }

    fn insert_pin(&mut self, pin: &Pin) -> Result<(), Stop> {
        let Pin { root, user, size, upload, .. } = pin;
        if let Some(since) = query::account(&self.draft, user)?.since
            && !query::has_pin(&self.draft, root, user)?
        {
            self.set_aside_pin(root, user)?;
            self.set(keys::account_pin(since, root), root)?;
        }
        let key = keys::pin(root, user);
        let before: Option<Pin> = self.get(&key)?;
        // Add the new reference first, so that the count of a re-pinned upload never drops to zero.
        self.add_reference(*upload, *root, *size)?;
        if let Some(before) = before {
            self.remove_reference(before.upload, Release::AfterGrace)?;
        }
        Ok(self.set(key, pin)?)
    }

    /// Gives a user's pin to another user. A published pin stays published.
    pub(crate) fn pass_pin(
        &mut self,
        root: &Cid,
        user: &UserName,
        to: &UserName,
    ) -> Result<(), Stop> {
        if query::has_pin(&self.draft, root, user)?
            && let Some((pin, is_public)) = query::pin(&self.draft, root, user)?
        {
            self.insert_pin(&Pin { user: to.clone(), ..pin })?;
            if is_public {
                self.set_flag(keys::public_pin(root, to));
            }
            self.delete_pin(&pin)?;
        }
        Ok(())
    }

    fn delete_pin(&mut self, Pin { root, user, upload, .. }: &Pin) -> Result<(), Stop> {
        if let Some(since) = query::account(&self.draft, user)?.since {
            self.delete(keys::account_pin(since, root));
        }
        self.delete(keys::pin(root, user));
        self.delete(keys::public_pin(root, user));
        self.remove_reference(*upload, Release::AfterGrace)
    }

    /// Moves a pin that a removed user left under this name, so that the new user can neither
    /// unpublish nor remove it.
    fn set_aside_pin(&mut self, root: &Cid, user: &UserName) -> Result<(), Stop> {
        let Some((pin, is_public)) = query::pin(&self.draft, root, user)? else { return Ok(()) };
        let name = UserName::new(&format!("removed.{}", self.index));
        let name = name.map_err(|error| invalid(error.to_string()))?;
        if is_public {
            self.delete(keys::public_pin(root, user));
            self.set_flag(keys::public_pin(root, &name));
        }
        Ok(self.set(keys::pin(root, &name), &Pin { user: name, ..pin })?)
    }

    pub(crate) fn set_pin(&mut self, root: &Cid, is_public: bool) -> Result<Outcome, Stop> {
        let user = self.require_user()?;
        if !query::has_pin(&self.draft, root, &user)? {
            return Err(Refusal::NoPin { root: *root }.into());
        }
        if is_public {
            self.require_audience()?;
            self.set_flag(keys::public_pin(root, &user));
            self.effect(Effect::RootPublished { root: *root });
        } else {
            self.delete(keys::public_pin(root, &user));
        }
        Ok(Outcome::Done)
    }

    pub(crate) fn unpin(&mut self, root: &Cid) -> Result<Outcome, Stop> {
        let mut pins = Vec::new();
        let mut more = false;
        match &self.privilege {
            Privilege::User(user) => {
                if query::has_pin(&self.draft, root, user)? {
                    pins.extend(self.get::<Pin>(&keys::pin(root, user))?);
                }
            }
            Privilege::System | Privilege::Admin(_) => {
                let prefix = keys::pins_of(root).end();
                pins = table::values(&self.draft, &prefix, None, PURGE_STEP + 1)?;
                more = pins.len() > PURGE_STEP;
                pins.truncate(PURGE_STEP);
            }
        }
        if pins.is_empty() {
            return Err(Refusal::NoPin { root: *root }.into());
        }
        for pin in &pins {
            self.delete_pin(pin)?;
        }
        Ok(Outcome::Unpinned { pins: pins.len() as u64, more })
    }
}
