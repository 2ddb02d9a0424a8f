//! Gives a reinstalled machine its peer key back, so that its blocks stay assigned to it.
//!
//! A peer stores its key on its blocks disks, encrypted under the cluster's signing key. A disk alone
//! therefore cannot impersonate the peer. A member decrypts the key for the holder of an open ticket, who
//! could read the signing key anyway by joining.

use bytes::Bytes;
use node_runtime::env::{Env, GuestProtocol, Net, SecretKey};
use node_services::meta::{Freshness, Meta};
use protocol_base::format::{self, FormatError};
use protocol_base::invite::{Ticket, secret_hash};
use protocol_base::sealing::{Cipher, DataKey};
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::metadata::{Refusal, Source, TicketState, query};

use super::ClusterContext;

/// The first byte of a [`KeyRequest`] in the join protocol.
pub(super) const KEY_REQUEST: u8 = 8;

/// Binds an encrypted key to this use.
const PURPOSE: &str = "adopted peer key";

const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// The ticket's secret, the peer, and its encrypted key.
type KeyRequest = ([u8; 32], PeerId, Vec<u8>);

/// The key, or the wire code and the text of an error.
type KeyResponse = Result<Option<[u8; 32]>, (u32, String)>;

/// Encrypts this peer's key. The result is empty if the cluster has no signing key.
pub async fn seal_peer_key<E: Env>(meta: &Meta<E>, key: &SecretKey) -> Result<Vec<u8>, Fault> {
    let peer = meta.env().net().local_peer();
    let seal = |cipher: Cipher| cipher.seal_value(PURPOSE, peer.public_key(), key.as_bytes());
    Ok(cluster_cipher(meta).await?.map(seal).unwrap_or_default().to_vec())
}

async fn cluster_cipher<E: Env>(meta: &Meta<E>) -> Result<Option<Cipher>, Fault> {
    let seed = meta.read(Freshness::Local, query::catalog_key).await?;
    let mut first_number = [0; 16];
    meta.env().fill_secret(&mut first_number);
    Ok(seed.map(|seed| Cipher::new(DataKey::from_bytes(seed), first_number)))
}

/// Asks the ticket's cluster to decrypt the key of `peer`. Returns `None` if that peer is no longer a
/// member, or the key is not the cluster's. The ticket stays open.
///
/// # Errors
/// [`Kind::Busy`] while the peer is online, [`Kind::Unavailable`], or the ticket's rejection.
pub async fn request_peer_key(
    net: &impl Net,
    ticket: &Ticket,
    peer: PeerId,
    sealed: &[u8],
) -> Result<Option<SecretKey>, Fault> {
    let request: KeyRequest = (ticket.secret, peer, sealed.to_vec());
    let request = format::encode("a key request", &request, MESSAGE_BYTES_MAX).map_err(invalid)?;
    let question = [&[KEY_REQUEST], &request[..]].concat().into();
    let asked = net.ask_guest(GuestProtocol::Join, ticket.addresses.clone(), question).await;
    let (_, response) = asked.map_err(|error| {
        Fault::new(Kind::Unavailable, format!("cannot reach any peer in the ticket: {error}"))
    })?;
    let response: KeyResponse =
        format::decode("a key response", &response, MESSAGE_BYTES_MAX).map_err(invalid)?;
    let key = response.map_err(|(kind, detail)| Fault::new(Kind::from_wire_code(kind), detail))?;
    Ok(key.map(SecretKey::from_bytes))
}

/// Returns the response to the bytes after [`KEY_REQUEST`].
pub(super) async fn respond<E: Env>(context: &ClusterContext<E>, request: &[u8]) -> Bytes {
    let response: KeyResponse =
        open_key(context, request).await.map_err(|fault| (fault.kind.wire_code(), fault.detail));
    format::encode("a key response", &response, MESSAGE_BYTES_MAX).unwrap_or_default()
}

async fn open_key<E: Env>(
    context: &ClusterContext<E>,
    request: &[u8],
) -> Result<Option<[u8; 32]>, Fault> {
    let (secret, peer, sealed): KeyRequest =
        format::decode("a key request", request, MESSAGE_BYTES_MAX).map_err(invalid)?;
    let read = move |state: &dyn Source| {
        Ok((query::ticket(state, &secret_hash(&secret))?, query::member_of(state, peer)?))
    };
    let (ticket, member) = context.meta.read(Freshness::Latest, read).await?;
    let ticket = ticket.ok_or(Refusal::TicketUnknown)?;
    match ticket.state {
        TicketState::Open if context.env.wall() < ticket.expires => Ok(()),
        TicketState::Open => Err(Refusal::TicketExpired { expires: ticket.expires }),
        TicketState::Used { .. } => Err(Refusal::TicketUsed),
        TicketState::Revoked => Err(Refusal::TicketRevoked),
    }?;
    let Some(member) = member else { return Ok(None) };
    if context.peers.view().is_online(peer) {
        let detail = format!(
            "the disk belongs to the peer {}, which is online; choose an empty directory",
            member.name
        );
        return Err(Fault::new(Kind::Busy, detail));
    }
    let cipher = cluster_cipher(&context.meta).await?;
    let key = cipher.and_then(|it| it.open_value(PURPOSE, peer.public_key(), sealed.into()));
    Ok(key.and_then(|key| key[..].try_into().ok()))
}

fn invalid(error: FormatError) -> Fault {
    Fault::new(Kind::Invalid, error.to_string())
}
