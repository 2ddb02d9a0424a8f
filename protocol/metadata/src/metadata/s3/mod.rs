//! The replicated data model of the S3 API. It needs feature level 2.
//!
//! S3 objects are ordinary object versions. What S3 adds to a bucket or a version is stored in side
//! tables, so a bucket or version without such a row behaves as it does at level 1.

mod acl;
mod attributes;
mod checksum;
mod command;
mod condition;
mod config;
mod cors;
pub(super) mod keys;
mod lifecycle;
mod listing;
mod multipart;
mod packed;
pub mod query;
mod refusal;
mod schema;
mod uri;
mod website;
mod xml;

pub use acl::{is_public_read, version_acl};
pub use attributes::{
    Assembly, Attributes, Retention, RetentionMode, UserMetadata, Version, VersionId,
};
pub use checksum::{Algorithm, Checksum, ChecksumType};
pub use command::{
    BucketChange, Expiry, NativePut, NewObject, Origin, PutObject, S3Op, S3Outcome, VersionChange,
    VersionInfo,
};
pub use condition::{Condition, EtagMatch, ReadCondition, ReadVerdict};
pub use config::{BucketConfig, DefaultRetention, Period, Versioning};
pub use cors::CorsRule;
pub use lifecycle::{Expiration, LifecycleRule, LifecycleScan, RuleFilter};
pub use listing::{Page, PageQuery};
pub use multipart::{ListedPart, Manifest, Multipart, Part, PartSummary, select_parts};
pub use refusal::S3Refusal;
pub use schema::{SchemaError, check_schema};
pub use uri::RESERVED;
pub use uri::encode_path;
pub use website::{RoutingRule, Scheme, Website};
pub use xml::Token as XmlToken;
pub use xml::next_token;
pub use xml::split_attribute;
pub use xml::{XmlError, check_xml, is_xml_char};

pub(super) use acl::keeps_acl;
pub(super) use multipart::Pending;
pub(super) use packed::PackedAttributes;

/// The region that peers report. They accept signatures for any region.
pub const S3_REGION: &str = "us-east-1";

const DAY_MS: u64 = 86_400_000;
