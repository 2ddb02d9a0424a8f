//! Lets a test peer pose as a member of a friend.

use anyhow::{Context as _, ensure};
use protocol_base::PeerId;
use protocol_federation::catalog::{ClusterKey, Greeting, OverlayRequest, OverlayResponse};
use protocol_metadata::metadata::friends::{Audience, Roster};

use super::{Outsider, silent};
use crate::chaos::wait::eventually;

impl Outsider {
    /// Starts a peer that only sends requests to `address`.
    pub(in crate::chaos) async fn connected_to(address: &str) -> anyhow::Result<Self> {
        let outsider = Self::start(silent(), None).await?;
        outsider.connect(address).await?;
        Ok(outsider)
    }

    /// Signs a roster of `members` with the cluster key that `seed` gives.
    pub(in crate::chaos) fn greeting(
        seed: u8,
        order: u64,
        members: &[&Self],
    ) -> anyhow::Result<Greeting> {
        let mut roster = Roster::new(order, Vec::new(), Vec::new(), Audience::Everyone);
        for member in members {
            let (_, id) = member.address.rsplit_once('/').context("the address has no peer id")?;
            roster.peers.push(id.parse::<PeerId>()?);
        }
        Ok(Greeting::sign(&ClusterKey::from_seed([seed; 32]), &roster, None)?)
    }

    /// Repeats a request until the daemon gives a response other than `Busy`.
    pub(in crate::chaos) async fn response_to(
        &self,
        address: &str,
        request: &OverlayRequest,
    ) -> anyhow::Result<OverlayResponse> {
        eventually(async || {
            let (response, _) = self.call(address, request.encode()?).await?;
            let response = OverlayResponse::decode(&response.context("no response")?)?;
            ensure!(!matches!(response, OverlayResponse::Busy { .. }), "the daemon is busy");
            Ok(response)
        })
        .await
    }
}
