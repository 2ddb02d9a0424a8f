//! Records who makes each credential, and which tokens end with a device password.

use crate::metadata::accounts::maker::{
    self, DEPENDENT_TOKENS_MAX, Dependents, DeviceUse, Issued, Maker,
};
use crate::metadata::accounts::{AccountRefusal, keys};
use crate::metadata::actor::Actor;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::value::Token;

impl Step<'_> {
    /// Records the actor as a maker, unless that is a peer.
    pub(crate) fn record_maker(&mut self, issued: Issued<'_>) -> Result<Option<Maker>, Stop> {
        self.forget_maker(issued)?;
        let Some(user) = self.user().cloned() else { return Ok(None) };
        if self.level()? < feature::ACCOUNT_STATES {
            return Ok(None);
        }
        let maker = Maker { user, index: self.index, device: self.device_in_use()? };
        self.set(issued.key(), &maker)?;
        Ok(Some(maker))
    }

    pub(crate) fn forget_maker(&mut self, issued: Issued<'_>) -> Result<Option<Maker>, Stop> {
        Ok(maker::of(&self.draft, issued)?.inspect(|_| self.delete(issued.key())))
    }

    fn device_in_use(&self) -> Result<Option<DeviceUse>, Stop> {
        let Actor::Bearer { token, .. } = self.actor else { return Ok(None) };
        Ok(self.device_root(token)?.map(|root| DeviceUse { root, token }))
    }

    /// Returns the device password whose row lists the tokens that `token` makes.
    fn device_root(&self, token: u64) -> Result<Option<u64>, Stop> {
        let own = maker::is_device_password(&self.draft, token)?.then_some(token);
        Ok(maker::ends_with(&self.draft, token)?.or(own))
    }

    pub(super) fn record_token_maker(&mut self, token: &Token) -> Result<(), Stop> {
        let Some(maker) = self.record_maker(Issued::Id(token.id))? else { return Ok(()) };
        if maker.user != token.user {
            self.set(keys::issued_by(&maker.user).number(token.id).end(), &token.hash)?;
        }
        let Some(device) = maker.device else { return Ok(()) };
        let mut dependents: Dependents = self.get(&keys::device(device.root))?.unwrap_or_default();
        if dependents.len() >= DEPENDENT_TOKENS_MAX {
            let what = "keys that were made with this device password".to_owned();
            return Err(AccountRefusal::TooMany { what, limit: DEPENDENT_TOKENS_MAX as u64 }.into());
        }
        dependents.insert(token.id, device.token);
        Ok(self.set(keys::device(device.root), &dependents)?)
    }

    pub(super) fn forget_token_maker(&mut self, id: u64) -> Result<(), Stop> {
        if maker::is_device_password(&self.draft, id)? {
            self.delete(keys::device(id));
        }
        let Some(maker) = self.forget_maker(Issued::Id(id))? else { return Ok(()) };
        self.delete(keys::issued_by(&maker.user).number(id).end());
        if let Some(DeviceUse { root, .. }) = maker.device
            && let Some(mut dependents) = self.get::<Dependents>(&keys::device(root))?
        {
            dependents.remove(&id);
            self.set(keys::device(root), &dependents)?;
        }
        Ok(())
    }

    /// Returns a token and those that end when it is revoked.
    pub(super) fn with_dependents(&self, id: u64) -> Result<Vec<u64>, Stop> {
        let mut ended = vec![id];
        let Some(root) = self.device_root(id)? else { return Ok(ended) };
        // Ids ascend, so a token comes after the one that made it.
        for (token, parent) in self.get::<Dependents>(&keys::device(root))?.unwrap_or_default() {
            if id == root || ended.contains(&parent) {
                ended.push(token);
            }
        }
        Ok(ended)
    }
}
