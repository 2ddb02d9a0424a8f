//! The operations that link this cluster with others.

use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::invite::Ticket;
use protocol_base::{Fault, WallTime};
use protocol_federation::catalog::PublicKey;
use protocol_metadata::metadata::friends::{Friend, Roster};

use super::Node;
use crate::federation::{self, FriendStatus};

impl<E: Env> Node<E> {
    /// Creates a friend's ticket, which is valid once the hash of its secret is committed.
    pub async fn new_friend_ticket(&self, expires: WallTime) -> Result<Ticket, Fault> {
        federation::new_ticket(&self.subsystems.federation, &self.catalogs, expires).await
    }

    /// Makes this cluster a friend of the ticket's. The caller commits the result here, which is
    /// `None` if that cluster cannot be reached.
    pub async fn redeem_friend_ticket(
        &self,
        ticket: &Ticket,
    ) -> Result<Option<(PublicKey, Roster)>, Fault> {
        Box::pin(federation::redeem(&self.subsystems.federation, &self.catalogs, ticket)).await
    }

    /// Returns the addresses that friends get for this cluster, led by those of this peer.
    pub async fn own_contacts(&self, freshness: Freshness) -> Result<Vec<String>, Fault> {
        federation::own_contacts(&self.subsystems.federation, freshness).await
    }

    /// Contacts a friend now, so that [`Self::friend_status`] is current.
    pub async fn contact_friend(&self, friend: &Friend) -> Result<(), Fault> {
        let context = &self.subsystems.federation;
        self.catalogs.links.load(context).await?;
        Box::pin(federation::contact_friend(context, &self.catalogs, friend)).await;
        Ok(())
    }

    #[must_use]
    pub fn friend_status(&self, friend: &Friend) -> FriendStatus {
        self.catalogs.links.status(self.env().net(), friend)
    }
}
