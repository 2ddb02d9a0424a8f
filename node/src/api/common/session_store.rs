//! The browser sessions of this peer. They are kept in memory, so signing in needs no quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::Instant;

pub(in crate::api) const SESSION_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

const SESSIONS_MAX: usize = 10_000;

/// Keeps a client that signs in repeatedly from evicting the sessions of other users.
const SESSIONS_PER_TOKEN_MAX: usize = 32;

/// SHA-256 of a token or a session id.
pub(in crate::api) type SecretHash = [u8; 32];

struct Session {
    token: SecretHash,
    expires: Instant,
}

#[derive(Default)]
pub(in crate::api) struct SessionStore(BTreeMap<SecretHash, Session>);

impl SessionStore {
    /// Adds a session, evicting the oldest one if a limit is reached.
    pub(in crate::api) fn insert(&mut self, id: SecretHash, token: SecretHash, now: Instant) {
        self.make_room(SESSIONS_PER_TOKEN_MAX, |session| session.token == token);
        self.make_room(SESSIONS_MAX, |_| true);
        self.0.insert(id, Session { token, expires: now.after(SESSION_LIFETIME) });
    }

    /// Returns the token of a session that has not expired.
    pub(in crate::api) fn token(&self, id: &SecretHash, now: Instant) -> Option<SecretHash> {
        self.0.get(id).filter(|session| now < session.expires).map(|session| session.token)
    }

    pub(in crate::api) fn remove(&mut self, id: &SecretHash) {
        self.0.remove(id);
    }

    fn make_room(&mut self, limit: usize, counts: impl Fn(&Session) -> bool) {
        let counted = self.0.iter().filter(|(_, session)| counts(session));
        if counted.clone().count() >= limit
            && let Some((&oldest, _)) = counted.min_by_key(|(_, session)| session.expires)
        {
            self.0.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Instant, SESSION_LIFETIME, SESSIONS_PER_TOKEN_MAX, SessionStore};

    #[test]
    fn sessions_expire_and_a_token_evicts_only_its_own() {
        let (mut store, start) = (SessionStore::default(), Instant::from_millis(0));
        store.insert([0; 32], [0; 32], start);
        for id in 1..=100_u8 {
            store.insert([id; 32], [1; 32], Instant::from_millis(id.into()));
        }
        assert_eq!(store.0.len(), 1 + SESSIONS_PER_TOKEN_MAX);
        assert_eq!(store.token(&[1; 32], start), None);
        assert_eq!(store.token(&[100; 32], start), Some([1; 32]));
        assert_eq!(store.token(&[0; 32], start), Some([0; 32]));
        assert_eq!(store.token(&[0; 32], start.after(SESSION_LIFETIME)), None);
    }
}
