//! The message in which a cluster tells a friend its members, addresses and catalog head.

use protocol_base::PeerId;
use protocol_base::cluster_key::{ClusterKey, PublicKey, Signed};
use protocol_base::format::{Blob, FormatError, decode, encode};
use protocol_base::limits::OVERLAY_REQUEST_BYTES_MAX;
use protocol_metadata::metadata::friends::Roster;
use serde::{Deserialize, Serialize};

const FORMAT_NAME: &str = "a roster";

/// A signed roster, and the signed head of the cluster's catalog if it has one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Greeting {
    pub key: PublicKey,
    roster: Blob,
    signature: Blob,
    pub head: Option<Blob>,
}

impl Greeting {
    pub fn sign(
        key: &ClusterKey,
        roster: &Roster,
        head: Option<Blob>,
    ) -> Result<Self, FormatError> {
        let roster = encode(FORMAT_NAME, roster, OVERLAY_REQUEST_BYTES_MAX)?;
        let signature = Blob(key.sign(Signed::Roster, &roster).to_vec().into());
        Ok(Self { key: key.public(), roster: Blob(roster), signature, head })
    }

    /// Returns the roster if it is valid and signed. It must list `sender`, so that no other peer
    /// can replay it.
    #[must_use]
    pub fn roster_from(&self, sender: PeerId) -> Option<Roster> {
        let roster: Roster = decode(FORMAT_NAME, &self.roster.0, OVERLAY_REQUEST_BYTES_MAX).ok()?;
        let is_genuine = roster.is_valid()
            && roster.peers.contains(&sender)
            && self.key.verify(Signed::Roster, &self.roster.0, &self.signature.0);
        is_genuine.then_some(roster)
    }
}

#[cfg(test)]
mod tests {
    use protocol_metadata::metadata::friends::Audience;

    use super::{ClusterKey, Greeting, PeerId, Roster};
    use crate::catalog::OverlayRequest;

    #[test]
    fn the_format_is_stable_and_no_byte_can_be_altered() {
        let peer = PeerId::from_public_key([1; 32]);
        let roster = Roster::new(7, vec![peer], vec!["/a".to_owned()], Audience::Friends);
        let greeting = Greeting::sign(&ClusterKey::from_seed([2; 32]), &roster, None).unwrap();
        assert_eq!(greeting.roster_from(peer), Some(roster));
        assert_eq!(greeting.roster_from(PeerId::from_public_key([3; 32])), None);
        let bytes = OverlayRequest::Greet(greeting).encode().unwrap();
        let hex = hex::encode(&bytes);
        let expected = concat!(
            "010a8139770ea87d175f56a35466c34c7ecccb8d8a91b4ee37a25df60f5b8fc9b394280107010101",
            "01010101010101010101010101010101010101010101010101010101010101022f6101409df23f5a",
            "f0b2116a79bcfd5e5e5a6b53fcb658523d7edb4ca774afd337b0a565ef5c74066c30ea97bbefc3b3",
            "d16c0b60f2e500124b02b58a0049f04eba41070700",
        );
        assert_eq!(hex, expected);
        for at in 0..bytes.len() {
            let mut altered = bytes.to_vec();
            altered[at] ^= 1;
            if let Ok(OverlayRequest::Greet(greeting)) = OverlayRequest::decode(&altered) {
                assert_eq!(greeting.roster_from(peer), None, "byte {at}");
            }
        }
    }
}
