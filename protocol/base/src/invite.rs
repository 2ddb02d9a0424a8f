//! The join ticket, and the request and response with which a peer joins a cluster.
//!
//! A ticket is a string that an operator copies. It holds the cluster id, some peers' addresses and
//! ids, a single-use secret and an expiry time. The joining peer sends the secret only to a peer
//! whose id is in the ticket, so it cannot be intercepted. `protocol_metadata::metadata` validates the
//! secret.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{Fault, Kind};
use crate::format::{FormatError, decode, encode};
use crate::level::FeatureLevel;
use crate::limits::{
    ADDRESS_BYTES_MAX, CLUSTER_PEERS_MAX, JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX,
    NAME_BYTES_MAX, PEER_ADDRESSES_MAX, TICKET_ADDRESSES_MAX,
};
use crate::topology::Zone;
use crate::wire::is_address;
use crate::{Cid, ClusterId, Codec, PeerId, WallTime};

/// The prefix of a join ticket, which includes its format version.
const TICKET_PREFIX: &str = "shoal1";

/// The prefix of a ticket that links two clusters as friends.
const FRIEND_PREFIX: &str = "shoalfriend1";

/// The prefix of the reply to a friend's ticket that could not be redeemed.
pub const REPLY_PREFIX: &str = "shoalreply1";

/// Size of the ticket's checksum. It detects copying mistakes, not tampering.
const CHECK_BYTES: usize = 4;

/// Length limit of a ticket, more than the maximum number of addresses needs.
const TICKET_CHARS_MAX: usize = 4096;

/// Members listed in a join response, enough to discover the rest.
pub const WELCOME_PEERS_MAX: usize = 32;

/// A ticket could not be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TicketError {
    /// The text lacks the ticket prefix.
    #[error("this is not a ticket: join tickets start with {TICKET_PREFIX}")]
    Other,
    /// The ticket is truncated or altered.
    #[error(
        "the ticket is damaged or incomplete; copy it again or create a new one with `shoal cluster invite`"
    )]
    Damaged,
}

/// An invitation for one peer to join a cluster, or for another cluster to become its friend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub cluster: ClusterId,
    /// Multiaddresses of some members, each ending in its peer id.
    pub addresses: Vec<String>,
    /// The single-use secret.
    pub secret: [u8; 32],
    pub expires: WallTime,
}

/// The encoded form of a ticket. Its fields are frozen.
#[derive(Serialize, Deserialize)]
struct TicketBytes {
    cluster: [u8; 16],
    expires_millis: u64,
    secret: [u8; 32],
    addresses: Vec<String>,
}

impl Ticket {
    /// Returns the ticket as an alphanumeric string.
    #[must_use]
    pub fn to_text(&self) -> String {
        self.with_prefix(TICKET_PREFIX)
    }

    /// Returns the text of a friend's ticket.
    #[must_use]
    pub fn to_friend_text(&self) -> String {
        self.with_prefix(FRIEND_PREFIX)
    }

    /// Returns the text of a reply.
    #[must_use]
    pub fn to_reply_text(&self) -> String {
        self.with_prefix(REPLY_PREFIX)
    }

    /// Parses a reply, ignoring all whitespace. Returns `None` if the text lacks its prefix.
    pub fn from_reply_text(text: &str) -> Result<Option<Self>, Fault> {
        let text: String = text.split_whitespace().collect();
        let detail = "the reply is damaged or incomplete; copy the whole command from your friend";
        let reply = text.strip_prefix(REPLY_PREFIX).map(Self::from_digits);
        reply.transpose().map_err(|_| Fault::new(Kind::Invalid, detail))
    }

    /// Returns what a reply holds in place of a secret: a hash that binds its other fields to one
    /// invitation, which only the inviter and the ticket's holder can compute.
    #[must_use]
    pub fn reply_proof(&self, invitation_hash: &[u8; 32]) -> [u8; 32] {
        let fields = Self { secret: [0; 32], ..self.clone() }.to_reply_text();
        secret_hash(&[*invitation_hash, secret_hash(fields.as_bytes())].concat())
    }

    fn with_prefix(&self, prefix: &str) -> String {
        let bytes = TicketBytes {
            cluster: *self.cluster.as_bytes(),
            expires_millis: self.expires.as_unix_millis(),
            secret: self.secret,
            addresses: self.addresses.clone(),
        };
        let mut bytes = postcard::to_allocvec(&bytes).expect("plain data can always be encoded");
        let check = check(&bytes);
        bytes.extend_from_slice(&check);
        format!("{prefix}{}", bs58::encode(bytes).into_string())
    }

    /// Parses a ticket, ignoring surrounding whitespace.
    pub fn from_text(text: &str) -> Result<Self, TicketError> {
        Self::from_digits(text.trim().strip_prefix(TICKET_PREFIX).ok_or(TicketError::Other)?)
    }

    /// Parses a friend's ticket. All whitespace is ignored, because mail programs wrap long lines.
    pub fn from_friend_text(text: &str) -> Result<Self, Fault> {
        let text: String = text.split_whitespace().collect();
        let problem = match text.strip_prefix(FRIEND_PREFIX).map(Self::from_digits) {
            Some(Ok(ticket)) => return Ok(ticket),
            Some(Err(_)) => "the ticket is damaged or incomplete",
            None if text.starts_with(TICKET_PREFIX) => "this ticket adds a peer, not a friend",
            None => "this is not a friend's ticket",
        };
        let detail = format!("{problem}; copy the whole ticket from `shoal friend invite`");
        Err(Fault::new(Kind::Invalid, detail))
    }

    fn from_digits(digits: &str) -> Result<Self, TicketError> {
        if digits.len() > TICKET_CHARS_MAX {
            return Err(TicketError::Damaged);
        }
        let bytes = bs58::decode(digits).into_vec().map_err(|_| TicketError::Damaged)?;
        let end = bytes.len().checked_sub(CHECK_BYTES).ok_or(TicketError::Damaged)?;
        let (bytes, found) = bytes.split_at(end);
        if check(bytes) != found {
            return Err(TicketError::Damaged);
        }
        let (TicketBytes { cluster, expires_millis, secret, addresses }, trailing) =
            postcard::take_from_bytes(bytes).map_err(|_| TicketError::Damaged)?;
        let fits = trailing.is_empty()
            && (1..=TICKET_ADDRESSES_MAX).contains(&addresses.len())
            && addresses.iter().all(|at| is_address(at));
        if !fits {
            return Err(TicketError::Damaged);
        }
        let expires = WallTime::from_unix_millis(expires_millis);
        Ok(Self { cluster: ClusterId::from_bytes(cluster), addresses, secret, expires })
    }
}

/// Returns the SHA-256 of a secret, which the cluster stores in its place.
#[must_use]
pub fn secret_hash(secret: &[u8]) -> [u8; 32] {
    *Cid::of(Codec::Raw, secret).digest()
}

fn check(bytes: &[u8]) -> [u8; CHECK_BYTES] {
    let [a, b, c, d, ..] = secret_hash(bytes);
    [a, b, c, d]
}

/// A peer's request to join. Its connection authenticates its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The cluster id from the ticket.
    pub cluster: ClusterId,
    /// The ticket's secret.
    pub secret: [u8; 32],
    /// The Raft id that the joining peer's data directory was formatted with.
    pub raft_id: u64,
    /// The joining peer's display name.
    pub name: String,
    pub zone: Zone,
    /// The block storage that the joining peer offers.
    pub capacity_bytes: u64,
    /// The joining peer's listen multiaddresses, without its peer id.
    pub addresses: Vec<String>,
}

/// The response to a successful join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Welcome {
    pub cluster_name: String,
    /// Some members and their addresses; at most [`WELCOME_PEERS_MAX`].
    pub peers: Vec<(PeerId, Vec<String>)>,
}

#[derive(Serialize, Deserialize)]
struct RequestBytes {
    cluster: [u8; 16],
    secret: [u8; 32],
    raft_id: u64,
    name: String,
    zone: String,
    capacity_bytes: u64,
    addresses: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct WelcomeBytes {
    cluster_name: String,
    peers: Vec<([u8; 32], Vec<String>)>,
}

#[derive(Serialize, Deserialize)]
enum ResponseBytes {
    Welcome(WelcomeBytes),
    Refused { kind: u32, detail: String },
}

/// What a joining peer says about itself beyond its [`JoinRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinOptions {
    /// The highest feature level that the joining peer supports.
    pub level: FeatureLevel,
    /// Whether the joining peer has discarded its metadata and replaces the member with the same key.
    pub rejoin: bool,
}

/// The first byte of a join request with [`JoinOptions`].
const JOIN_VERSION_2: u8 = 2;

/// The byte that a peer which encrypts its data puts before a request of version 2.
pub const JOIN_ENCRYPTED: u8 = 3;

/// The byte that a part-time peer puts before its request, and before [`JOIN_ENCRYPTED`].
pub const JOIN_PART_TIME: u8 = 9;

impl JoinRequest {
    /// Returns the request in version 2: the options, then the bytes of [`Self::encode`].
    #[must_use]
    pub fn encode_with(&self, options: JoinOptions) -> Bytes {
        [&[JOIN_VERSION_2][..], &bytes_of(&options)[1..], &self.encode()[..]].concat().into()
    }

    /// Decodes the result of [`Self::encode_with`].
    pub fn decode_with_options(bytes: &[u8]) -> Result<(Self, JoinOptions), Fault> {
        let invalid =
            |why| Fault::new(Kind::Invalid, format!("cannot decode the join request: {why}"));
        let rest = bytes.strip_prefix(&[JOIN_VERSION_2]);
        let rest = rest.ok_or_else(|| invalid("its version is not supported".to_owned()))?;
        let (options, request) =
            postcard::take_from_bytes(rest).map_err(|error| invalid(error.to_string()))?;
        Ok((Self::decode(request)?, options))
    }

    /// Encodes the request in version 1.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        bytes_of(&RequestBytes {
            cluster: *self.cluster.as_bytes(),
            secret: self.secret,
            raft_id: self.raft_id,
            name: self.name.clone(),
            zone: self.zone.name().to_owned(),
            capacity_bytes: self.capacity_bytes,
            addresses: self.addresses.clone(),
        })
    }

    /// Decodes and validates a version 1 request from a non-member.
    ///
    /// # Errors
    /// [`Kind::Invalid`], with the reason.
    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let invalid = |error: FormatError| Fault::new(Kind::Invalid, error.to_string());
        let malformed =
            |what: &str| Fault::new(Kind::Invalid, format!("the join request has {what}"));
        let bytes: RequestBytes =
            decode("the join request", bytes, JOIN_REQUEST_BYTES_MAX).map_err(invalid)?;
        let zone = Zone::new(&bytes.zone).ok_or_else(|| malformed("an invalid zone"))?;
        if bytes.name.len() > NAME_BYTES_MAX {
            return Err(malformed("a name that is too long"));
        }
        let addresses_fit = bytes.addresses.len() <= PEER_ADDRESSES_MAX
            && bytes.addresses.iter().all(|at| at.len() <= ADDRESS_BYTES_MAX && is_address(at));
        if !addresses_fit {
            return Err(malformed("invalid addresses"));
        }
        Ok(Self {
            cluster: ClusterId::from_bytes(bytes.cluster),
            secret: bytes.secret,
            raft_id: bytes.raft_id,
            name: bytes.name,
            zone,
            capacity_bytes: bytes.capacity_bytes,
            addresses: bytes.addresses,
        })
    }
}

/// Encodes the response to a [`JoinRequest`].
#[must_use]
pub fn encode_answer(answer: &Result<Welcome, Fault>) -> Bytes {
    bytes_of(&match answer {
        Ok(welcome) => ResponseBytes::Welcome(WelcomeBytes {
            cluster_name: welcome.cluster_name.clone(),
            peers: welcome
                .peers
                .iter()
                .take(WELCOME_PEERS_MAX)
                .map(|(peer, addresses)| (*peer.public_key(), addresses.clone()))
                .collect(),
        }),
        Err(fault) => {
            ResponseBytes::Refused { kind: fault.kind.wire_code(), detail: fault.detail.clone() }
        }
    })
}

/// Decodes the response to a [`JoinRequest`].
///
/// # Errors
/// The error that it contains, or [`Kind::Invalid`] if it is malformed.
pub fn decode_answer(bytes: &[u8]) -> Result<Welcome, Fault> {
    let malformed = || Fault::new(Kind::Invalid, "cannot decode the join response");
    match decode("the join response", bytes, JOIN_RESPONSE_BYTES_MAX).map_err(|_| malformed())? {
        ResponseBytes::Welcome(WelcomeBytes { cluster_name, peers }) => {
            if cluster_name.len() > NAME_BYTES_MAX || peers.len() > CLUSTER_PEERS_MAX {
                return Err(malformed());
            }
            let peers = peers.into_iter().map(|(key, mut addresses)| {
                addresses.retain(|at| is_address(at));
                addresses.truncate(PEER_ADDRESSES_MAX);
                (PeerId::from_public_key(key), addresses)
            });
            Ok(Welcome { cluster_name, peers: peers.collect() })
        }
        ResponseBytes::Refused { kind, detail } => {
            Err(Fault::new(Kind::from_wire_code(kind), detail))
        }
    }
}

fn bytes_of(value: &impl Serialize) -> Bytes {
    encode("a join message", value, usize::MAX).expect("plain data can always be encoded")
}

#[cfg(test)]
mod tests {
    use super::{JoinRequest, Ticket, TicketError, Welcome, decode_answer, encode_answer};
    use crate::topology::Zone;
    use crate::{ClusterId, Fault, Kind, PeerId, WallTime};

    fn ticket() -> Ticket {
        let peer = PeerId::from_public_key([1; 32]);
        Ticket {
            cluster: ClusterId::from_bytes([7; 16]),
            addresses: vec![format!("/ip4/192.0.2.1/tcp/4779/p2p/{peer}")],
            secret: [9; 32],
            expires: WallTime::from_unix_millis(1_800_000_000_000),
        }
    }

    #[test]
    fn a_ticket_survives_being_copied_with_space_around_it() {
        let text = ticket().to_text();
        assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{text}");
        assert_eq!(Ticket::from_text(&format!("  {text}\n")), Ok(ticket()));
    }

    #[test]
    fn a_ticket_with_trailing_bytes_is_rejected_despite_a_valid_checksum() {
        let mut bytes = bs58::decode(&ticket().to_text()["shoal1".len()..]).into_vec().unwrap();
        bytes.truncate(bytes.len() - super::CHECK_BYTES);
        bytes.push(0);
        bytes.extend(super::check(&bytes));
        let text = format!("shoal1{}", bs58::encode(bytes).into_string());
        assert_eq!(Ticket::from_text(&text), Err(TicketError::Damaged));
    }

    #[test]
    fn a_friend_ticket_survives_line_breaks_and_is_not_a_join_ticket() {
        let mut text = ticket().to_friend_text();
        assert_eq!(Ticket::from_text(&text), Err(TicketError::Other));
        text.insert_str(72, "\r\n");
        assert_eq!(Ticket::from_friend_text(&text), Ok(ticket()));
        assert_eq!(Ticket::from_reply_text(&text), Ok(None));
        let reply = ticket().to_reply_text();
        assert_eq!(Ticket::from_reply_text(&reply), Ok(Some(ticket())));
        assert!(Ticket::from_reply_text(&reply[..72]).is_err());
        let moved = Ticket { addresses: vec!["/ip4/192.0.2.9/tcp/1".to_owned()], ..ticket() };
        assert_ne!(ticket().reply_proof(&[1; 32]), moved.reply_proof(&[1; 32]));
        assert_ne!(ticket().reply_proof(&[1; 32]), ticket().reply_proof(&[2; 32]));
        assert!(Ticket::from_friend_text(&text[..72]).unwrap_err().detail.contains("incomplete"));
        assert!(Ticket::from_friend_text(&ticket().to_text()).unwrap_err().detail.contains("peer"));
    }

    #[test]
    fn any_altered_character_is_noticed() {
        let text = ticket().to_text();
        for at in "shoal1".len()..text.len() {
            let mut altered = text.clone().into_bytes();
            altered[at] = if altered[at] == b'x' { b'y' } else { b'x' };
            let altered = String::from_utf8(altered).unwrap();
            assert_eq!(Ticket::from_text(&altered), Err(TicketError::Damaged), "at {at}");
        }
        for end in "shoal1".len()..text.len() {
            assert_eq!(Ticket::from_text(&text[..end]), Err(TicketError::Damaged));
        }
        assert_eq!(Ticket::from_text("hello"), Err(TicketError::Other));
    }

    #[test]
    fn join_messages_round_trip_and_truncation_is_rejected() {
        let request = JoinRequest {
            cluster: ClusterId::from_bytes([7; 16]),
            secret: [9; 32],
            raft_id: 5,
            name: "attic".to_owned(),
            zone: Zone::new("home").unwrap(),
            capacity_bytes: 1 << 40,
            addresses: vec!["/ip4/192.0.2.2/tcp/4779".to_owned()],
        };
        assert_eq!(JoinRequest::decode(&request.encode()), Ok(request.clone()));
        let options = super::JoinOptions { level: super::FeatureLevel(2), rejoin: true };
        let extended = request.encode_with(options);
        assert_eq!(extended, [&[2, 2, 1][..], &request.encode()[..]].concat());
        assert_eq!(JoinRequest::decode_with_options(&extended), Ok((request.clone(), options)));
        assert!(JoinRequest::decode_with_options(&request.encode()).is_err());
        let welcome = Welcome {
            cluster_name: "home".to_owned(),
            peers: vec![(
                PeerId::from_public_key([1; 32]),
                vec!["/ip4/192.0.2.1/tcp/1".to_owned()],
            )],
        };
        assert_eq!(decode_answer(&encode_answer(&Ok(welcome.clone()))), Ok(welcome));
        let refusal = Fault::new(Kind::Denied, "this ticket was used");
        assert_eq!(decode_answer(&encode_answer(&Err(refusal.clone()))), Err(refusal));
        let bytes = request.encode();
        for end in 0..bytes.len() {
            assert!(JoinRequest::decode(&bytes[..end]).is_err());
            assert!(decode_answer(&bytes[..end]).is_err());
        }
    }
}
