//! A bucket's settings as documents, in the JSON shapes of the AWS CLI.
//!
//! The native API reads and writes them directly, and the S3 API fills them from XML. Both therefore
//! validate a document in the same way. The state machine checks the resulting values.

mod access;
mod cors;
mod lifecycle;
mod lock;
mod notification;
mod website;

use protocol_metadata::metadata::s3::is_xml_char;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::s3::Rejection;

pub use access::{PolicySummary, PublicAccessBlockDocument};
pub use cors::{CorsDocument, CorsRuleDocument};
pub use lifecycle::{
    AbortUploads, AllConditions, ExpireCurrent, ExpireNoncurrent, LifecycleDocument,
    LifecycleFilter, LifecycleRuleDocument, TagCondition,
};
pub use lock::{DefaultRetentionDocument, ObjectLockDocument, ObjectLockRule, VersioningDocument};
pub use notification::{
    KeyFilter, KeyFilterRule, NotificationDocument, NotificationFilter, NotificationRuleDocument,
};
pub use website::{
    RedirectAll, RedirectCondition, RedirectTarget, RoutingRuleDocument, WebsiteDocument,
    WebsiteError, WebsiteIndex,
};

type Result<T> = core::result::Result<T, Rejection>;

/// Parses a JSON document, which may start with a byte order mark.
///
/// # Errors
/// [`Rejection`] if it is not a `T`, has a null, or has text that S3 could not return.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    let text = text.trim_start_matches('\u{feff}');
    let invalid = |error: serde_json::Error| malformed(format!("invalid document: {error}"));
    let tree: Value = serde_json::from_str(text).map_err(invalid)?;
    if !tree.is_object() {
        return Err(malformed("the document must be a JSON object"));
    }
    check_values("the document", &tree)?;
    // Parsed from the text again, because the tree hides a repeated field.
    serde_json::from_str(text).map_err(invalid)
}

/// A null prefix, as a script writes for an unset variable, must not select the whole bucket.
/// `serde_json` bounds the depth.
fn check_values(name: &str, value: &Value) -> Result<()> {
    match value {
        Value::Null => Err(malformed(format!("{name} is null; give a value or leave it out"))),
        Value::String(text) if !text.chars().all(is_xml_char) => {
            Err(malformed(format!("{name} contains a control character")))
        }
        Value::Array(items) => items.iter().try_for_each(|item| check_values(name, item)),
        Value::Object(fields) => fields.iter().try_for_each(|(name, it)| check_values(name, it)),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

fn rejection(code: &'static str, message: impl Into<String>) -> Rejection {
    Rejection { code, message: message.into() }
}

fn malformed(message: impl Into<String>) -> Rejection {
    rejection("MalformedXML", message)
}

fn invalid(message: impl Into<String>) -> Rejection {
    rejection("InvalidArgument", message)
}

fn unsigned<S, U: TryFrom<S>>(number: Option<S>, name: &str) -> Result<Option<U>> {
    number.map(U::try_from).transpose().map_err(|_| invalid(format!("{name} must not be negative")))
}

fn int(count: u32) -> i32 {
    count.try_into().unwrap_or(i32::MAX)
}
