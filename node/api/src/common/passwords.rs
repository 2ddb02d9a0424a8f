//! Hashes and verifies passwords with Argon2id, off the runtime's threads and within fixed limits
//! of concurrency and memory. Every verification passes the [`Throttle`].

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use argon2::{Algorithm, Argon2, Params, Version};
use lru::LruCache;
use node_drivers::env::real::RealEnv;
use node_runtime::env::Env;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::invite::secret_hash;
use protocol_base::limits::{PASSWORD_BYTES_MAX, PASSWORD_CHARS_MIN};
use protocol_base::{Fault, Instant, Kind};
use protocol_metadata::metadata::PasswordHash;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use unicode_normalization::UnicodeNormalization;

use super::session_store::SecretHash;
use super::throttle::{Guesser, Throttle};

/// The costs of a new hash. An attempt on a subject without a password is checked against this
/// value, so that it takes equally long.
const DUMMY_HASH: PasswordHash =
    PasswordHash { memory_kib: 19 << 10, passes: 2, salt: [0; 16], digest: [0; 32] };

/// The highest memory cost that a stored hash may have. It leaves room for later builds.
const MEMORY_KIB_MAX: u32 = 256 << 10;

/// Concurrent hashes. Each takes one core and its memory cost.
const HASHES_MAX: usize = 2;

/// Requests that may wait for their turn.
const WAITING_MAX: usize = 64;

/// The most verified passwords that are cached, for clients that send theirs with every request.
const VERIFIED_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("not zero");
const VERIFIED_LIFETIME: Duration = Duration::from_secs(600);

/// One try at a password.
pub(crate) struct Attempt<'a> {
    /// What the password protects, such as `user:ann`.
    pub(crate) subject: &'a str,
    pub(crate) address: Option<IpAddr>,
    pub(crate) password: &'a str,
}

pub(crate) struct Passwords {
    state: Mutex<VerifierState>,
    slots: Arc<Semaphore>,
    waiting: Semaphore,
}

struct VerifierState {
    throttle: Throttle,
    /// The salted SHA-256 of the right password and its expiry, by stored digest. A new password has
    /// a new digest, so it never finds the old entry.
    verified: LruCache<[u8; 32], (SecretHash, Instant)>,
}

impl VerifierState {
    fn remembered(&mut self, stored: &PasswordHash, now: Instant) -> Option<SecretHash> {
        let (fingerprint, expires) = *self.verified.get(&stored.digest)?;
        (now < expires).then_some(fingerprint)
    }
}

impl Default for Passwords {
    fn default() -> Self {
        let throttle = Throttle::default();
        let verified = LruCache::sparse(VERIFIED_MAX);
        Self {
            state: Mutex::new(VerifierState { throttle, verified }),
            slots: Arc::new(Semaphore::new(HASHES_MAX)),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }
}

impl Passwords {
    /// Hashes a new password with a random salt.
    pub(crate) async fn hash(&self, env: &RealEnv, password: &str) -> Result<PasswordHash, Fault> {
        if password.is_empty() || password.len() > PASSWORD_BYTES_MAX {
            let detail = format!("a password must have 1 to {PASSWORD_BYTES_MAX} bytes");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let mut hash = DUMMY_HASH;
        env.fill_secret(&mut hash.salt);
        let slot = self.slot().await?;
        hash.digest = derive_in(env, slot, password.nfkc().collect(), hash).await?;
        Ok(hash)
    }

    /// Returns whether the password is right, or `busy` after too many wrong ones.
    pub(crate) async fn verify(
        &self,
        env: &RealEnv,
        Attempt { subject, address, password }: Attempt<'_>,
        stored: Option<&PasswordHash>,
    ) -> Result<bool, Fault> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Ok(false);
        }
        let guesser = Guesser::new(subject, address);
        let expected = *stored.unwrap_or(&DUMMY_HASH);
        let password: String = password.nfkc().collect();
        let fingerprint = secret_hash(&[&expected.salt[..], password.as_bytes()].concat());
        let early_charge = {
            let mut state = self.lock();
            state.throttle.check(guesser, env.now())?;
            match state.remembered(&expected, env.now()) {
                Some(right) if right == fingerprint => {
                    state.throttle.trust(guesser);
                    return Ok(true);
                }
                // The lack of a quick response gives the result away, even if the client hangs up.
                Some(_) => Some(state.throttle.charge(guesser, env.now())?),
                // Charging now would reject a burst of requests with the right password.
                None => None,
            }
        };
        let slot = self.slot().await?;
        let charge = match early_charge {
            Some(charge) => charge,
            None => self.lock().throttle.charge(guesser, env.now())?,
        };
        let is_remembered = self.lock().remembered(&expected, env.now()) == Some(fingerprint);
        if !is_remembered {
            let digest = derive_in(env, slot, password, expected).await?;
            // Comparing hashes of the digests takes no time that depends on the stored one.
            if stored.is_none() || secret_hash(&digest) != secret_hash(&expected.digest) {
                return Ok(false);
            }
        }
        let mut state = self.lock();
        state.verified.put(expected.digest, (fingerprint, env.now().after(VERIFIED_LIFETIME)));
        state.throttle.refund(charge);
        state.throttle.trust(guesser);
        Ok(true)
    }

    async fn slot(&self) -> Result<OwnedSemaphorePermit, Fault> {
        let busy = || {
            Fault::busy("too many passwords are being checked; try again", Duration::from_secs(1))
        };
        let _waiting = self.waiting.try_acquire().map_err(|_| busy())?;
        Arc::clone(&self.slots).acquire_owned().await.map_err(|_| busy())
    }

    fn lock(&self) -> MutexGuard<'_, VerifierState> {
        self.state.lock()
    }
}

/// Runs [`derive()`] on a compute thread. The thread holds the slot, because it continues even if the
/// request is cancelled.
async fn derive_in(
    env: &RealEnv,
    slot: OwnedSemaphorePermit,
    password: String,
    costs: PasswordHash,
) -> Result<[u8; 32], Fault> {
    env.compute(move || {
        let _slot = slot;
        derive(&password, &costs)
    })
    .await
}

/// Computes the digest of a password with the costs and salt of `stored`.
fn derive(password: &str, stored: &PasswordHash) -> Result<[u8; 32], Fault> {
    let failed = |error: argon2::Error| {
        Fault::new(Kind::Internal, format!("cannot hash the password: {error}"))
    };
    if stored.memory_kib > MEMORY_KIB_MAX {
        return Err(failed(argon2::Error::MemoryTooMuch));
    }
    let params = Params::new(stored.memory_kib, stored.passes, 1, None).map_err(failed)?;
    let mut digest = [0; 32];
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(password.as_bytes(), &stored.salt, &mut digest)
        .map_err(failed)?;
    Ok(digest)
}

/// Returns whether text has the form of an API token, with or without its prefix.
pub(super) fn is_like_token(text: &str) -> bool {
    let digits = text.strip_prefix("shoal_").unwrap_or(text);
    digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Checks a password that a user has chosen.
pub(crate) fn check_new(password: &str) -> Result<(), Fault> {
    let detail = if password.chars().count() < PASSWORD_CHARS_MIN {
        format!("a password needs at least {PASSWORD_CHARS_MIN} characters")
    } else if password.chars().any(char::is_control) {
        "a password cannot contain control characters".to_owned()
    } else if is_like_token(password.trim()) {
        "a password cannot have the form of an API token; choose another".to_owned()
    } else {
        return Ok(());
    };
    Err(Fault::new(Kind::Invalid, detail))
}

#[cfg(test)]
mod tests {
    use super::{PasswordHash, check_new, derive};

    /// Stored hashes depend on this result. The expected value is that of the reference library.
    #[test]
    fn the_digest_is_that_of_argon2id() {
        let salt = *b"sixteen byte pad";
        let stored = PasswordHash { memory_kib: 64, passes: 2, salt, digest: [0; 32] };
        let digest = derive("pässword", &stored).unwrap();
        let text = hex::encode(digest);
        assert_eq!(text, "acd46fa837e2108c8f24a22f33823f5792164b60f9ed5cb835e946526c85231b");
        for memory_kib in [0, u32::MAX] {
            assert!(derive("pässword", &PasswordHash { memory_kib, ..stored }).is_err());
        }
    }

    #[test]
    fn rejects_passwords_that_are_short_or_cannot_be_sent() {
        let token = crate::token::text_of(&[7; 32]);
        for password in ["", "äääääää", "line one\nline two", token.as_str(), &token[6..]] {
            assert!(check_new(password).is_err(), "{password:?}");
        }
        assert!(check_new("ääääääää").is_ok() && check_new(" with: spaces ").is_ok());
    }
}
