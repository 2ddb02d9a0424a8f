//! The keys of friends and invitations.

use protocol_base::{ClusterId, PeerId};

use crate::metadata::keys::Key;
use crate::metadata::keys::table::FRIEND;

pub(in crate::metadata) const FRIENDS: &[u8] = &[FRIEND, 0];
pub(in crate::metadata) const INVITATIONS: &[u8] = &[FRIEND, 1];
/// The host at which friends find this cluster, absent unless an administrator gave one.
pub(in crate::metadata) const ADDRESS: &[u8] = &[FRIEND, 3];

pub(in crate::metadata) fn friend(cluster: ClusterId) -> Vec<u8> {
    [FRIENDS, cluster.as_bytes()].concat()
}

pub(in crate::metadata) fn invitation(secret_hash: &[u8; 32]) -> Vec<u8> {
    [INVITATIONS, secret_hash].concat()
}

/// The friends whose rosters list a peer. A roster can list any peer, so there may be several.
pub(in crate::metadata) fn friends_of(peer: PeerId) -> Key {
    Key::of(FRIEND).bytes(&[2]).bytes(peer.public_key())
}

pub(in crate::metadata) fn peer(peer: PeerId, cluster: ClusterId) -> Vec<u8> {
    friends_of(peer).bytes(cluster.as_bytes()).end()
}
