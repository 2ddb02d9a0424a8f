//! A peer's Ed25519 key, and conversions between Shoal and libp2p peer ids.

use libp2p::identity::Keypair;
use protocol_base::PeerId;

pub use node_runtime::env::SecretKey;

pub(super) fn keypair(key: &SecretKey) -> Keypair {
    Keypair::ed25519_from_bytes(*key.as_bytes()).expect("any 32 bytes are an Ed25519 secret")
}

/// Generates a key from the operating system's RNG.
///
/// # Panics
/// If the operating system provides no randomness.
#[must_use]
pub fn generate() -> SecretKey {
    let pair = Keypair::generate_ed25519();
    let pair = pair.try_into_ed25519().expect("the key was generated as Ed25519");
    let mut bytes = [0; 32];
    bytes.copy_from_slice(pair.secret().as_ref());
    SecretKey::from_bytes(bytes)
}

/// Returns the peer id of `key`.
///
/// # Panics
/// Never, because an Ed25519 peer id always embeds its public key.
#[must_use]
pub fn peer_id_of(key: &SecretKey) -> PeerId {
    peer_from_libp2p(&keypair(key).public().to_peer_id())
        .expect("an Ed25519 peer id embeds its key")
}

/// Converts a libp2p peer id. Returns `None` if its key is not Ed25519.
pub(super) fn peer_from_libp2p(id: &libp2p::PeerId) -> Option<PeerId> {
    PeerId::from_libp2p_bytes(&id.to_bytes())
}

/// Converts to a libp2p peer id. This cannot fail for a well-formed id; callers treat `None` as an
/// unreachable peer.
pub(super) fn peer_to_libp2p(peer: PeerId) -> Option<libp2p::PeerId> {
    libp2p::PeerId::from_bytes(&peer.to_libp2p_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::{SecretKey, generate, peer_from_libp2p, peer_id_of, peer_to_libp2p};

    #[test]
    fn key_round_trips_through_bytes() {
        let key = generate();
        let stored = SecretKey::from_bytes(*key.as_bytes());
        assert_eq!(peer_id_of(&key), peer_id_of(&stored));
        assert_ne!(peer_id_of(&key), peer_id_of(&generate()));
    }

    #[test]
    fn peer_id_text_matches_libp2p() {
        let peer = peer_id_of(&SecretKey::from_bytes([7; 32]));
        let foreign = peer_to_libp2p(peer).unwrap();
        assert_eq!(foreign.to_string(), peer.to_string());
        assert_eq!(peer_from_libp2p(&foreign), Some(peer));
    }

    #[test]
    fn a_secret_is_not_printed() {
        assert_eq!(format!("{:?}", SecretKey::from_bytes([7; 32])), "SecretKey(..)");
    }
}
