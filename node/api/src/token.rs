//! Generates and hashes API tokens. The metadata stores only their hashes.

use protocol_base::invite::secret_hash;

/// Makes a token recognisable to people and to secret scanners.
const PREFIX: &str = "shoal_";

/// Generates a token from 256 bits of the operating system's randomness.
#[must_use]
pub fn new_token() -> String {
    let mut bytes = [0; 32];
    node_drivers::env::real::fill(&mut bytes);
    text_of(&bytes)
}

/// Formats 32 random bytes as a token.
#[must_use]
pub fn text_of(bytes: &[u8; 32]) -> String {
    format!("{PREFIX}{}", hex::encode(bytes))
}

/// Returns the hash under which the cluster stores a token.
#[must_use]
pub fn hash_of(token: &str) -> [u8; 32] {
    secret_hash(token.as_bytes())
}
