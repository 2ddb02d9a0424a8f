//! Applies [`FriendOp`], and changes the audience.

use protocol_base::address::parse_host;
use protocol_base::cluster_key::PublicKey;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::{ClusterId, WallTime};

use crate::metadata::accounts::maker::Issued;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::follows::{self, Follow};
use crate::metadata::friends::{
    Audience, Friend, FriendName, FriendOp, FriendRefusal, INVITATIONS_MAX, Invitation, Roster,
    keys, query,
};
use crate::metadata::keys::{AUDIENCE, AUDIENCE_PENDING};
use crate::metadata::outcome::Outcome;
use crate::metadata::refusal::Refusal;

impl From<FriendRefusal> for Stop {
    fn from(refusal: FriendRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn set_audience(&mut self, audience: Audience) -> Result<(), Stop> {
        self.require_admin()?;
        if audience == Audience::Everyone {
            self.check_wider_audience(|_| true)?;
        }
        self.effect(Effect::MembersChanged);
        if self.draft_has(AUDIENCE_PENDING)? {
            self.delete(AUDIENCE_PENDING.to_vec());
        }
        Ok(self.set(AUDIENCE.to_vec(), &audience)?)
    }

    /// Refuses a publication until someone has chosen who may read it.
    pub(crate) fn require_audience(&self) -> Result<(), Stop> {
        match self.draft_has(AUDIENCE_PENDING)? {
            true => Err(FriendRefusal::NoAudience.into()),
            false => Ok(()),
        }
    }

    pub(crate) fn change_friend(&mut self, op: &FriendOp) -> Result<Outcome, Stop> {
        self.require_admin()?;
        match op.clone() {
            FriendOp::Invite { secret_hash, expires, name } => {
                return self.invite_friend(secret_hash, expires, name);
            }
            FriendOp::Revoke { id } => {
                if !self.delete_friend_invitations(|it| it.id == id && it.used_by.is_none())? {
                    return Err(FriendRefusal::NoInvitation(id).into());
                }
            }
            FriendOp::Redeem { secret_hash, key, roster } => {
                self.redeem_friend_invitation(&secret_hash, key, roster)?;
            }
            FriendOp::Add { key, name, roster } => self.add_friend(key, name, roster)?,
            FriendOp::SetRoster { cluster, sender, roster } => {
                let friend = self.existing_friend(cluster)?;
                if !friend.roster.peers.contains(&sender) {
                    return Err(FriendRefusal::UnknownSender(sender).into());
                }
                if roster.order >= friend.roster.order && roster != friend.roster {
                    self.store_friend(&Friend { roster, ..friend })?;
                }
            }
            FriendOp::Rename { cluster, name } => {
                let friend = self.existing_friend(cluster)?;
                query::check_addition(&self.draft, cluster, &name)??;
                self.store_friend(&Friend { name, ..friend })?;
            }
            FriendOp::Remove { cluster } => {
                let friend = self.existing_friend(cluster)?;
                if !Bugs::injected().has(Bug::KeepRemovedFriend) {
                    self.delete_friend(&friend);
                }
                self.delete_friend_invitations(|it| match it.used_by {
                    Some(user) => user == cluster,
                    None => it.name.as_ref() == Some(&friend.name),
                })?;
            }
            FriendOp::SetAddress { host } => self.set_address(host)?,
        }
        Ok(Outcome::Done)
    }

    fn set_address(&mut self, host: Option<String>) -> Result<(), Stop> {
        self.require_level(feature::FRIEND_ADDRESS)?;
        let Some(host) = host else {
            self.delete(keys::ADDRESS.to_vec());
            return Ok(());
        };
        if parse_host(&host).is_err() {
            return Err(invalid("the address is not a host name or an IP address"));
        }
        Ok(self.set(keys::ADDRESS.to_vec(), &host)?)
    }

    fn existing_friend(&self, cluster: ClusterId) -> Result<Friend, Stop> {
        let friend = query::friend(&self.draft, cluster)?;
        Ok(friend.ok_or_else(|| FriendRefusal::NoFriend(cluster.to_string()))?)
    }

    fn invite_friend(
        &mut self,
        secret_hash: [u8; 32],
        expires: WallTime,
        name: Option<FriendName>,
    ) -> Result<Outcome, Stop> {
        if self.draft_has(&keys::invitation(&secret_hash))? {
            return Err(Refusal::TicketExists.into());
        }
        if let Some(name) = &name
            && query::named(&self.draft, name.as_str())?.is_some()
        {
            return Err(FriendRefusal::AlreadyInvited(name.clone()).into());
        }
        let now = self.at;
        self.delete_friend_invitations(|it| it.expires <= now)?;
        if query::invitations(&self.draft)?.len() >= INVITATIONS_MAX {
            return Err(FriendRefusal::TooManyInvitations.into());
        }
        let invitation = Invitation { id: self.index, secret_hash, expires, name, used_by: None };
        self.set(keys::invitation(&secret_hash), &invitation)?;
        self.record_maker(Issued::Id(invitation.id))?;
        Ok(Outcome::Invited { id: invitation.id })
    }

    /// Returns whether any invitation was deleted.
    pub(crate) fn delete_friend_invitations(
        &mut self,
        ends: impl Fn(&Invitation) -> bool,
    ) -> Result<bool, Stop> {
        let mut ended = query::invitations(&self.draft)?;
        ended.retain(ends);
        for invitation in &ended {
            self.delete(keys::invitation(&invitation.secret_hash));
            self.forget_maker(Issued::Id(invitation.id))?;
        }
        Ok(!ended.is_empty())
    }

    fn redeem_friend_invitation(
        &mut self,
        secret_hash: &[u8; 32],
        key: PublicKey,
        roster: Roster,
    ) -> Result<(), Stop> {
        let cluster = key.cluster();
        let invitation: Option<Invitation> = self.get(&keys::invitation(secret_hash))?;
        let is_invited = query::is_invited(&self.draft, secret_hash, cluster, self.at)?;
        let invitation = invitation.filter(|_| is_invited);
        let mut invitation = invitation.ok_or(FriendRefusal::InvalidInvitation)?;
        if invitation.used_by.replace(cluster).is_some() {
            return Ok(());
        }
        self.set(keys::invitation(secret_hash), &invitation)?;
        // The redeeming cluster cannot resolve a clash of names, and must not learn of one.
        let mut others = query::friends(&self.draft)?;
        let present = others.iter().find(|it| it.cluster == cluster).map(|it| it.name.clone());
        others.retain(|it| it.cluster != cluster);
        let name = [invitation.name, present, Some(FriendName::of_cluster(cluster, 8))]
            .into_iter()
            .flatten()
            .find(|name| !others.iter().any(|other| other.is_named(name.as_str())))
            .unwrap_or_else(|| FriendName::of_cluster(cluster, 32));
        self.add_friend(key, name, roster)
    }

    fn add_friend(&mut self, key: PublicKey, name: FriendName, roster: Roster) -> Result<(), Stop> {
        let cluster = key.cluster();
        query::check_addition(&self.draft, cluster, &name)??;
        let added = query::friend(&self.draft, cluster)?.map_or(self.at, |friend| friend.added);
        self.store_friend(&Friend { cluster, key, name: name.clone(), added, roster })?;
        // A roster is too large for the audit log.
        self.audit(FriendOp::Add { key, name, roster: Roster::default() }.into())
    }

    fn store_friend(&mut self, friend: &Friend) -> Result<(), Stop> {
        if !friend.roster.is_valid() {
            return Err(invalid("the friend's list of peers is empty, too long or malformed"));
        }
        if let Some(old) = query::friend(&self.draft, friend.cluster)? {
            self.delete_friend(&old);
        }
        for peer in &friend.roster.peers {
            self.set_flag(keys::peer(*peer, friend.cluster));
        }
        let follows = follows::query::with_ended(&self.draft)?;
        for follow in follows.into_iter().filter(|it| it.origin == friend.cluster) {
            let friends_only = friend.roster.audience == Audience::Friends
                || follows::query::adoption(&self.draft, follow.id)?.friends_only;
            if follow.friends_only != friends_only {
                self.set(follows::keys::follow(follow.id), &Follow { friends_only, ..follow })?;
            }
        }
        self.effect(Effect::MembersChanged);
        Ok(self.set(keys::friend(friend.cluster), friend)?)
    }

    fn delete_friend(&mut self, friend: &Friend) {
        for peer in &friend.roster.peers {
            self.delete(keys::peer(*peer, friend.cluster));
        }
        self.delete(keys::friend(friend.cluster));
        self.effect(Effect::MembersChanged);
    }
}
