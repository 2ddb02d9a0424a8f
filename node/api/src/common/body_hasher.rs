//! Hashes a request body on other threads, however small its pieces are.

use bytes::Bytes;
use node_drivers::env::real::RealEnv;
use node_runtime::env::{Env as _, HASH_BATCH_BYTES};

/// The state of one or more hash functions.
pub(crate) trait Absorb: Send + 'static {
    fn absorb(&mut self, bytes: &[u8]);
}

/// A hash state, and the pieces that it has yet to absorb.
pub(crate) struct BodyHasher<S> {
    env: RealEnv,
    state: S,
    pieces: Vec<Bytes>,
    bytes: usize,
}

/// Bounds the memory that a body of tiny pieces holds, since each may keep a whole buffer alive.
const PIECES_MAX: usize = 64;

impl<S: Absorb> BodyHasher<S> {
    pub(crate) const fn new(env: RealEnv, state: S) -> Self {
        Self { env, state, pieces: Vec::new(), bytes: 0 }
    }

    pub(crate) async fn update(mut self, piece: Bytes) -> Self {
        self.bytes += piece.len();
        self.pieces.push(piece);
        if self.bytes < HASH_BATCH_BYTES && self.pieces.len() < PIECES_MAX {
            return self;
        }
        Self::new(self.env.clone(), self.finish().await)
    }

    /// Returns the state after it has absorbed every piece.
    pub(crate) async fn finish(self) -> S {
        let Self { env, mut state, pieces, bytes } = self;
        let absorb = move || {
            pieces.iter().for_each(|piece| state.absorb(piece));
            state
        };
        env.hash(bytes, absorb).await
    }
}
