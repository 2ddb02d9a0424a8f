//! Binds the token in `admin-token` to the peers that have the file, and revokes it with them.

use protocol_base::PeerId;

use crate::metadata::accounts::token_file::{self, Binding, LABEL};
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::keys;
use crate::metadata::name::{Label, UserName};

impl Step<'_> {
    pub(super) fn bind_token_file(&mut self, id: u64, peer: PeerId) -> Result<(), Stop> {
        if self.user().is_some() || !self.draft_has(&keys::member_peer(peer))? {
            return Err(invalid("only a member can bind its admin-token file"));
        }
        let mut token = self.existing_token(id)?;
        token.label = Label::new(LABEL).unwrap_or_default();
        self.set(keys::token(&token.hash), &token)?;
        let earlier = token_file::binding(&self.draft)?.filter(|binding| binding.token == id);
        let mut peers = earlier.map(|binding| binding.peers).unwrap_or_default();
        peers.insert(peer);
        Ok(self.set(token_file::key(), &Binding { token: id, user: token.user, peers })?)
    }

    /// Revokes the bound token if a peer that has it is no longer a member.
    pub(crate) fn revoke_departed_token_file(&mut self) -> Result<(), Stop> {
        let Some(mut binding) = token_file::binding(&self.draft)? else { return Ok(()) };
        let mut has_departed = false;
        for peer in core::mem::take(&mut binding.peers) {
            has_departed |= !self.draft_has(&keys::member_peer(peer))?;
        }
        if has_departed && self.draft_has(&keys::token_id(binding.token))? {
            self.end_with_dependents(binding.token)?;
            self.set(token_file::key(), &binding)?;
        }
        Ok(())
    }

    /// Returns whether a removal revoked this user's token. The members' sockets then count as their
    /// lasting access. Otherwise their next token would be the last one, which cannot be revoked.
    pub(super) fn relies_on_sockets(&self, user: &UserName) -> Result<bool, Stop> {
        let binding = token_file::binding(&self.draft)?;
        Ok(binding.is_some_and(|binding| binding.user == *user && binding.peers.is_empty()))
    }
}
