//! The S3 attributes of an object version: its id, ETag, headers, user metadata and object lock.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeMap;

use protocol_base::limits::USER_METADATA_BYTES_MAX;
use protocol_base::{Cid, Fault, Kind, WallTime};
use serde::{Deserialize, Serialize};

use super::{Checksum, ChecksumType};
use crate::metadata::policy::Acl;
use crate::metadata::value::ObjectVersion;

/// Names and values that a client stores with an object, such as `mtime`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct UserMetadata(BTreeMap<String, String>);

impl UserMetadata {
    /// Validates user metadata.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if it is too large, a name is not a lower-case HTTP token, or a value
    /// contains a control character other than a tab.
    pub fn new(entries: BTreeMap<String, String>) -> Result<Self, Fault> {
        let invalid = |detail: String| Err(Fault::new(Kind::Invalid, detail));
        let size: usize = entries.iter().map(|(name, value)| name.len() + value.len()).sum();
        if size > USER_METADATA_BYTES_MAX {
            return invalid(format!(
                "the user metadata has {size} bytes; the limit is {USER_METADATA_BYTES_MAX}"
            ));
        }
        let is_token = |byte: u8| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&byte)
        };
        for (name, value) in &entries {
            if name.is_empty() || !name.bytes().all(is_token) {
                return invalid(format!("metadata name {name:?} is not a lower-case header name"));
            }
            if value.bytes().any(|byte| byte.is_ascii_control() && byte != b'\t') {
                return invalid(format!("the value of metadata {name:?} has a control character"));
            }
        }
        Ok(Self(entries))
    }

    /// Returns the entries, sorted by name.
    #[must_use]
    pub const fn as_map(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Returns whether there are no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl TryFrom<BTreeMap<String, String>> for UserMetadata {
    type Error = Fault;

    fn try_from(entries: BTreeMap<String, String>) -> Result<Self, Fault> {
        Self::new(entries)
    }
}

impl From<UserMetadata> for BTreeMap<String, String> {
    fn from(metadata: UserMetadata) -> Self {
        metadata.0
    }
}

/// The S3 id of a version: the log index that wrote its content, or [`Self::NULL`]. Tagging gives a
/// version a new number, but never a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionId(pub u64);

impl VersionId {
    /// The id of a version that was written while versioning was off or suspended.
    pub const NULL: Self = Self(0);
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::NULL { f.write_str("null") } else { self.0.fmt(f) }
    }
}

impl FromStr for VersionId {
    type Err = core::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "null" => Ok(Self::NULL),
            _ => text.parse::<core::num::NonZeroU64>().map(|number| Self(number.get())),
        }
    }
}

/// Who can lift a retention period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionMode {
    /// The bucket's owner or an administrator, on explicit request.
    Governance,
    /// Nobody can lift the retention period.
    Compliance,
}

/// A period during which a version cannot be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Who can lift it.
    pub mode: RetentionMode,
    /// Its end on the wall clock. From feature level 3, its length must also elapse in cluster
    /// time.
    pub until: WallTime,
}

impl Retention {
    /// Returns whether the period is in force for a request that may `bypass` governance mode.
    #[must_use]
    pub fn binds(self, now: WallTime, bypass: bool) -> bool {
        now < self.until && !(bypass && self.mode == RetentionMode::Governance)
    }
}

/// The multipart upload that produced an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assembly {
    /// The upload's id, by which a repeated completion is recognised.
    pub upload_id: u64,
    /// The number of parts.
    pub parts: u32,
    /// The block that holds the [`super::Manifest`]. The content's upload references it.
    pub manifest: Cid,
}

/// The side record of a version. A version without one has the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The S3 id, if it differs from the version's number.
    pub id: Option<VersionId>,
    /// The MD5 of the content, or of its parts' MD5s. Native writes have none.
    pub md5: Option<[u8; 16]>,
    /// The checksum that the client asked for.
    pub checksum: Option<Checksum>,
    /// What that checksum covers.
    pub checksum_type: ChecksumType,
    /// Present for the result of a multipart upload.
    pub assembly: Option<Assembly>,
    /// Content headers other than the type, by lower-case name. From feature level 3 it also holds
    /// the entries that the constants of this type name.
    pub headers: BTreeMap<String, String>,
    /// User metadata.
    pub metadata: UserMetadata,
    /// Whether the version has an ACL other than `private`; see [`Self::acl`].
    pub public_read: bool,
    /// The retention period.
    pub retention: Option<Retention>,
    /// Whether a legal hold prevents removal.
    pub legal_hold: bool,
}

impl Attributes {
    /// The storage class that the client named, unless it is `STANDARD`.
    pub const STORAGE_CLASS: &str = "x-amz-storage-class";
    /// Where a website redirects a request for the object.
    pub const REDIRECT: &str = "x-amz-website-redirect-location";
    /// The key of the content, encrypted with the customer's key.
    pub const SEALED_KEY: &str = "x-shoal-sealed-key";
    /// Limits `public_read` to users.
    const USERS_ONLY: &str = "x-shoal-users-only";

    /// Returns the stored ACL.
    #[must_use]
    pub fn acl(&self) -> Acl {
        match self.public_read {
            true if self.headers.contains_key(Self::USERS_ONLY) => Acl::AuthenticatedRead,
            true => Acl::PublicRead,
            false => Acl::Private,
        }
    }

    /// Sets the ACL. Write access has no meaning for an object.
    pub fn set_acl(&mut self, acl: Acl) {
        self.public_read = acl != Acl::Private;
        self.headers.remove(Self::USERS_ONLY);
        if acl == Acl::AuthenticatedRead {
            self.headers.insert(Self::USERS_ONLY.to_owned(), String::new());
        }
    }

    /// Returns [`Self::SEALED_KEY`], if the content is encrypted with a customer key.
    #[must_use]
    pub fn sealed_key(&self) -> Option<&str> {
        self.headers.get(Self::SEALED_KEY).map(String::as_str)
    }

    /// Returns the storage class to report.
    #[must_use]
    pub fn storage_class(&self) -> &str {
        self.headers.get(Self::STORAGE_CLASS).map_or("STANDARD", String::as_str)
    }

    /// Returns what a copy of the version inherits: everything but its id, ACL and lock.
    #[must_use]
    pub fn inherited(mut self) -> Self {
        self.set_acl(Acl::Private);
        Self { id: None, retention: None, legal_hold: false, ..self }
    }

    /// Returns whether object lock prevents the version's removal.
    #[must_use]
    pub fn is_locked(&self, now: WallTime, bypass: bool) -> bool {
        self.legal_hold || self.retention.is_some_and(|retention| retention.binds(now, bypass))
    }

    /// Returns the unquoted ETag of the content `root`. Clients take an ETag without a hyphen for
    /// an MD5, so one that is derived from the CID has a suffix.
    #[must_use]
    pub fn etag(&self, root: &Cid) -> String {
        match (&self.md5, &self.assembly) {
            (Some(md5), None) => hex::encode(md5),
            (Some(md5), Some(assembly)) => format!("{}-{}", hex::encode(md5), assembly.parts),
            (None, _) => format!("{root}-1"),
        }
    }
}

/// A version together with its attributes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The version as the native API reports it.
    pub object: ObjectVersion,
    /// Its S3 attributes.
    pub attributes: Attributes,
}

impl Version {
    /// Returns the S3 id.
    #[must_use]
    pub fn id(&self) -> VersionId {
        self.attributes.id.unwrap_or(VersionId(self.object.version))
    }

    /// Returns the unquoted ETag, or `None` for a delete marker.
    #[must_use]
    pub fn etag(&self) -> Option<String> {
        self.object.content.as_ref().map(|content| self.attributes.etag(&content.root))
    }

    /// Returns the modification time in whole seconds, which is the precision of HTTP dates.
    #[must_use]
    pub const fn modified_s(&self) -> u64 {
        self.object.modified.as_unix_millis() / 1000
    }
}
