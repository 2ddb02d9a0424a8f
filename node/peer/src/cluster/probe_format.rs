//! A request with which a machine that has no member session learns the state of its cluster.
//!
//! It uses the join protocol, which is open to non-members. A member responds only to a sender that
//! knows a Raft id or a ticket's secret.

use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use serde::{Deserialize, Serialize};

/// The first byte of both messages. No join request or response starts with it.
const PROBE: u8 = 4;
const LABEL: &str = "a cluster probe";
const BYTES_MAX: usize = 64;

/// What the sender knows about the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// The Raft id of a current or former member.
    Member(u64),
    /// The SHA-256 of a ticket's secret.
    Ticket([u8; 32]),
}

/// A member's local view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeResponse {
    /// Whether the member has recently reached a quorum.
    pub has_quorum: bool,
    /// Whether the Raft id in the request was removed.
    pub is_removed: bool,
    /// Whether any member encrypts its data.
    pub has_encryption: bool,
}

impl Probe {
    pub(super) fn encode(self) -> Bytes {
        tagged(encode(LABEL, &self, BYTES_MAX))
    }

    /// Returns `None` for any other request.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        decode(LABEL, bytes.strip_prefix(&[PROBE])?, BYTES_MAX).ok()
    }
}

impl ProbeResponse {
    pub(super) fn encode(self) -> Bytes {
        tagged(encode(LABEL, &self, BYTES_MAX))
    }

    /// Returns `None` for a refusal.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        decode(LABEL, bytes.strip_prefix(&[PROBE])?, BYTES_MAX).ok()
    }
}

fn tagged(body: Result<Bytes, FormatError>) -> Bytes {
    [&[PROBE], &body.expect("both messages fit the limit")[..]].concat().into()
}

#[cfg(test)]
mod tests {
    use protocol_base::invite::{JoinRequest, encode_answer};

    use super::{Probe, ProbeResponse};

    #[test]
    fn the_format_is_fixed() {
        assert_eq!(Probe::Member(300).encode()[..], [4, 1, 0, 172, 2]);
        assert_eq!(Probe::Ticket([7; 32]).encode(), [&[4, 1, 1][..], &[7; 32]].concat());
        let response = ProbeResponse { has_quorum: true, is_removed: false, has_encryption: false };
        assert_eq!(response.encode()[..], [4, 1, 1, 0, 0]);
        assert!(ProbeResponse::decode(&[4, 1, 0, 1, 0]).unwrap().is_removed);
    }

    #[test]
    fn the_refusal_of_an_older_member_is_not_a_response() {
        let refusal = JoinRequest::decode_with_options(&Probe::Member(1).encode()).unwrap_err();
        assert_eq!(ProbeResponse::decode(&encode_answer(&Err(refusal))), None);
    }
}
