//! The operations that link this cluster with others.

use node_runtime::env::Env;
use protocol_base::invite::Ticket;
use protocol_base::{Fault, WallTime};
use protocol_federation::catalog::PublicKey;
use protocol_metadata::metadata::friends::{Friend, Roster};

use super::Node;
use crate::federation::{self, FriendStatus};

impl<E: Env> Node<E> {
    /// Creates a friend's ticket, which is valid once the hash of its secret is committed.
    #[doc(hidden)]
    pub async fn new_friend_ticket(&self, expires: WallTime) -> Result<Ticket, Fault> {
        federation::new_ticket(&self.subsystems.federation, &self.catalogs, expires).await
    }

    /// Makes this cluster a friend of the ticket's. The caller commits the result here.
    #[doc(hidden)]
    pub async fn redeem_friend_ticket(
        &self,
        ticket: &Ticket,
    ) -> Result<(PublicKey, Roster), Fault> {
        Box::pin(federation::redeem(&self.subsystems.federation, &self.catalogs, ticket)).await
    }

    #[doc(hidden)]
    #[must_use]
    pub fn friend_status(&self, friend: &Friend) -> FriendStatus {
        self.catalogs.links.status(self.env().net(), friend)
    }
}
