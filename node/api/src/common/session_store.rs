//! Session state that only this peer has, so that signing in and out needs no quorum.
//!
//! Sessions are normally replicated (`protocol_metadata::metadata::accounts`). A peer-local one is the
//! fallback without a quorum.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use lru::LruCache;
use protocol_base::Instant;
use protocol_metadata::metadata::UserName;

const SESSIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");

/// Keeps a client that signs in repeatedly from evicting the sessions of other users.
const SESSIONS_PER_CREDENTIAL_MAX: usize = 32;

/// SHA-256 of a token or a session's secret.
pub(crate) type SecretHash = [u8; 32];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalSession {
    pub(crate) user: UserName,
    /// The id of the token or password that opened the session.
    pub(crate) credential: u64,
    /// The result of `accounts::query::signed_out` when the session was opened.
    pub(crate) signed_out: u64,
    pub(crate) expires: Instant,
}

pub(crate) struct SessionStore {
    local: BTreeMap<SecretHash, LocalSession>,
    /// Replicated sessions that signed out here. The metadata may not show that yet.
    closed: LruCache<SecretHash, ()>,
}

impl Default for SessionStore {
    fn default() -> Self {
        Self { local: BTreeMap::new(), closed: LruCache::sparse(SESSIONS_MAX) }
    }
}

impl SessionStore {
    /// Adds a session, evicting the oldest one if a limit is reached.
    pub(crate) fn insert(&mut self, secret: SecretHash, session: LocalSession) {
        self.make_room(SESSIONS_PER_CREDENTIAL_MAX, |other| other.credential == session.credential);
        self.make_room(SESSIONS_MAX.get(), |_| true);
        self.local.insert(secret, session);
    }

    pub(crate) fn contains(&self, secret: &SecretHash) -> bool {
        self.local.contains_key(secret)
    }

    /// Returns a session that has not expired.
    pub(crate) fn get(&self, secret: &SecretHash, now: Instant) -> Option<LocalSession> {
        self.local.get(secret).filter(|session| now < session.expires).cloned()
    }

    pub(crate) fn remove(&mut self, secret: &SecretHash) {
        self.local.remove(secret);
    }

    /// Stops accepting a replicated session. Returns false if that was done before.
    pub(crate) fn close(&mut self, secret: SecretHash) -> bool {
        self.closed.put(secret, ()).is_none()
    }

    pub(crate) fn is_closed(&self, secret: &SecretHash) -> bool {
        self.closed.contains(secret)
    }

    fn make_room(&mut self, limit: usize, counts: impl Fn(&LocalSession) -> bool) {
        let counted = self.local.iter().filter(|(_, session)| counts(session));
        if counted.clone().count() >= limit
            && let Some((&oldest, _)) = counted.min_by_key(|(_, session)| session.expires)
        {
            self.local.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Instant, LocalSession, SESSIONS_PER_CREDENTIAL_MAX, SessionStore, UserName};

    fn session(credential: u64, expires_ms: u64) -> LocalSession {
        let expires = Instant::from_millis(expires_ms);
        LocalSession { user: UserName::admin(), credential, signed_out: 0, expires }
    }

    #[test]
    fn sessions_expire_and_a_credential_evicts_only_its_own() {
        let mut store = SessionStore::default();
        let start = Instant::from_millis(0);
        store.insert([0; 32], session(0, 1));
        for id in 1..=100_u8 {
            store.insert([id; 32], session(1, 1 + u64::from(id)));
        }
        assert_eq!(store.local.len(), 1 + SESSIONS_PER_CREDENTIAL_MAX);
        assert_eq!(store.get(&[1; 32], start), None);
        assert_eq!(store.get(&[100; 32], start), Some(session(1, 101)));
        assert_eq!(store.get(&[0; 32], start), Some(session(0, 1)));
        assert_eq!(store.get(&[0; 32], Instant::from_millis(1)), None);
    }
}
