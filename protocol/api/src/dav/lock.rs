//! Represents a WebDAV lock as a replicated lock.
//!
//! Its owner is `UUID USER XML`: the token, the user who took it, and the client's description of
//! itself.

use protocol_base::Fault;
use protocol_base::limits::LOCK_NAME_BYTES_MAX;
use protocol_metadata::metadata::files;
pub use protocol_metadata::metadata::files::is_lock_name;
use protocol_metadata::metadata::{LockName, ObjectName, UserName};

use super::request::LockRequest;
use super::{invalid, xml};

/// The longest lease, and the default. It bounds how long a crashed client blocks a file.
const SECONDS_MAX: u64 = 3600;

/// Returns the name of an object's lock.
///
/// # Errors
/// None in practice: a bucket name and a hash always fit.
pub fn lock_name(name: &ObjectName) -> Result<LockName, Fault> {
    files::lock_name(name).map_err(|error| invalid(error.to_string()))
}

/// Returns the lease to grant for a `Timeout` header, which is only a suggestion.
#[must_use]
pub fn lock_seconds(header: &str) -> u64 {
    let first = header.split(',').next().unwrap_or_default().trim().to_ascii_lowercase();
    let seconds = first.strip_prefix("second-").and_then(|digits| digits.parse::<u64>().ok());
    seconds.unwrap_or(SECONDS_MAX).clamp(1, SECONDS_MAX)
}

/// The holder of a WebDAV lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    uuid: String,
    user: UserName,
    /// Well-formed XML content.
    owner: String,
}

impl Holder {
    /// Describes a new holder. A description that does not fit is replaced by the user's name.
    #[must_use]
    pub fn new(mut random: [u8; 16], user: UserName, request: &LockRequest) -> Self {
        // The version and variant bits of a random UUID.
        random[6] = (random[6] & 0x0f) | 0x40;
        random[8] = (random[8] & 0x3f) | 0x80;
        let uuid =
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&random[part])).join("-");
        let fits =
            uuid.len() + user.as_str().len() + request.owner.len() + 2 <= LOCK_NAME_BYTES_MAX;
        let owner = if fits { request.owner.clone() } else { user.to_string() };
        Self { uuid, user, owner }
    }

    /// Returns the owner to store.
    ///
    /// # Errors
    /// None in practice: [`Self::new`] makes it fit.
    pub fn encode(&self) -> Result<LockName, Fault> {
        let Self { uuid, user, owner } = self;
        LockName::new(&format!("{uuid} {user} {owner}")).map_err(|error| invalid(error.to_string()))
    }

    /// Parses a stored owner. Returns `None` if WebDAV did not write it.
    #[must_use]
    pub fn decode(stored: &LockName) -> Option<Self> {
        let (uuid, rest) = stored.as_str().split_once(' ')?;
        let (user, description) = rest.split_once(' ')?;
        let wrapped = format!("<owner>{description}</owner>");
        let mut owner = String::new();
        xml::write_content(xml::parse(wrapped.as_bytes()).ok()?.root_element(), &mut owner);
        let user = UserName::new(user).ok()?;
        let is_uuid = uuid.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        is_uuid.then(|| Self { uuid: uuid.to_owned(), user, owner })
    }

    /// Returns the lock token, which needs no escaping in XML or in a header.
    #[must_use]
    pub fn token(&self) -> String {
        format!("urn:uuid:{}", self.uuid)
    }

    /// Returns the only user who may submit the token.
    #[must_use]
    pub const fn user(&self) -> &UserName {
        &self.user
    }

    /// Returns the XML content of the `owner` element.
    #[must_use]
    pub fn owner(&self) -> &str {
        &self.owner
    }
}

#[cfg(test)]
mod tests {
    use super::{Holder, LockRequest, ObjectName, UserName, is_lock_name, lock_name, lock_seconds};

    /// Peers of different versions must agree on both forms.
    #[test]
    fn names_and_holders_have_a_fixed_form() {
        let object = ObjectName { bucket: "box".parse().unwrap(), key: "a".parse().unwrap() };
        let name = lock_name(&object).unwrap();
        assert_eq!(name.as_str(), "box/dav:ca978112ca1bbdcafac231b39a23dc4d");
        assert!(is_lock_name(name.as_str()) && !is_lock_name("box/dav:nightly"));

        let holder = |owner: String| {
            Holder::new([0; 16], UserName::admin(), &LockRequest { is_exclusive: true, owner })
        };
        let short = holder("a &amp; b".to_owned());
        let stored = short.encode().unwrap();
        assert_eq!(stored.as_str(), "00000000-0000-4000-8000-000000000000 admin a &amp; b");
        assert_eq!(Holder::decode(&stored), Some(short));
        assert_eq!(holder("x".repeat(300)).owner(), "admin");
        assert_eq!(Holder::decode(&"0 admin </owner>".parse().unwrap()), None);
    }

    #[test]
    fn a_timeout_is_capped() {
        let headers = ["Second-600", "Infinite, Second-5", "second-0", "Second-4100000000", ""];
        assert_eq!(headers.map(lock_seconds), [600, 3600, 1, 3600, 3600]);
    }
}
