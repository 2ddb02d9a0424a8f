//! Checks an XML request body against the structure that the S3 reference gives it.
//!
//! The parser skips unknown elements, attributes and stray text, and reads `10GB` as 10. What is
//! left is often a valid request with a wider meaning, such as a lifecycle rule without its filter.

use super::xml::{Token, XmlError, is_xml_char, next_token, split_attribute};
use Content::{Elements, Integer, Key, Text, Unsupported};
use Occurs::{Optional, Repeated, Required};

/// Why a document does not have the required structure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// The markup is unusable.
    #[error(transparent)]
    Xml(#[from] XmlError),
    /// The document breaks the schema. The text says where.
    #[error("{0}")]
    Malformed(String),
    /// This element belongs to an S3 feature that Shoal lacks.
    #[error("<{0}> is not supported")]
    Unsupported(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occurs {
    Optional,
    Required,
    Repeated,
}

#[derive(Clone, Copy)]
enum Content {
    Elements(&'static [Element]),
    Integer,
    /// Text that a response can repeat.
    Text,
    /// An object key, which may contain any character.
    Key,
    Unsupported,
}

type Element = (&'static str, Occurs, Content);

const DOCUMENTS: &[(&str, &[Element])] = &[
    (
        "AccessControlPolicy",
        &[
            ("Owner", Optional, Elements(&[("ID", Optional, Text), DISPLAY_NAME])),
            ("AccessControlList", Required, Elements(&[("Grant", Repeated, Elements(GRANT))])),
        ],
    ),
    ("CORSConfiguration", &[("CORSRule", Repeated, Elements(CORS_RULE))]),
    ("CompleteMultipartUpload", &[("Part", Repeated, Elements(PART))]),
    (
        "CreateBucketConfiguration",
        &[
            ("LocationConstraint", Optional, Text),
            ("Location", Optional, Unsupported),
            ("Bucket", Optional, Unsupported),
            ("Tags", Optional, Elements(&[("Tag", Repeated, Elements(TAG))])),
        ],
    ),
    ("Delete", &[("Object", Repeated, Elements(DELETED_OBJECT)), ("Quiet", Optional, Text)]),
    ("NotificationConfiguration", NOTIFICATION),
    ("LegalHold", &[("Status", Required, Text)]),
    ("LifecycleConfiguration", &[("Rule", Repeated, Elements(LIFECYCLE_RULE))]),
    (
        "ObjectLockConfiguration",
        &[
            ("ObjectLockEnabled", Required, Text),
            ("Rule", Optional, Elements(&[("DefaultRetention", Required, Elements(RETENTION))])),
        ],
    ),
    ("OwnershipControls", &[("Rule", Required, Elements(&[("ObjectOwnership", Required, Text)]))]),
    (
        "PublicAccessBlockConfiguration",
        &[
            ("BlockPublicAcls", Optional, Text),
            ("IgnorePublicAcls", Optional, Text),
            ("BlockPublicPolicy", Optional, Text),
            ("RestrictPublicBuckets", Optional, Text),
        ],
    ),
    ("ServerSideEncryptionConfiguration", &[("Rule", Required, Elements(ENCRYPTION_RULE))]),
    ("WebsiteConfiguration", WEBSITE),
    (
        "Retention",
        &[
            ("Mode", Optional, Text),
            ("RetainUntilDate", Optional, Text),
            ("EventHold", Optional, Unsupported),
            ("EventHoldDuration", Optional, Unsupported),
        ],
    ),
    ("Tagging", &[("TagSet", Required, Elements(&[("Tag", Repeated, Elements(TAG))]))]),
    ("VersioningConfiguration", &[("Status", Required, Text), ("MfaDelete", Optional, Text)]),
];

/// Maximum number of XML tags in one document. A list of 10,000 parts with every checksum has 160,002.
const TAGS_MAX: usize = 170_000;

const DISPLAY_NAME: Element = ("DisplayName", Optional, Text);

const GRANT: &[Element] =
    &[("Grantee", Required, Elements(GRANTEE)), ("Permission", Required, Text)];

const GRANTEE: &[Element] = &[
    ("ID", Optional, Text),
    ("URI", Optional, Text),
    ("EmailAddress", Optional, Unsupported),
    DISPLAY_NAME,
];

const ENCRYPTION_RULE: &[Element] = &[
    (
        "ApplyServerSideEncryptionByDefault",
        Required,
        Elements(&[("SSEAlgorithm", Required, Text), ("KMSMasterKeyID", Optional, Text)]),
    ),
    ("BucketKeyEnabled", Optional, Text),
    ("BlockedEncryptionTypes", Optional, Unsupported),
];

const WEBSITE: &[Element] = &[
    ("IndexDocument", Optional, Elements(&[("Suffix", Required, Text)])),
    ("ErrorDocument", Optional, Elements(&[("Key", Required, Text)])),
    (
        "RedirectAllRequestsTo",
        Optional,
        Elements(&[("HostName", Required, Text), ("Protocol", Optional, Text)]),
    ),
    ("RoutingRules", Optional, Elements(&[("RoutingRule", Repeated, Elements(ROUTING_RULE))])),
];

const ROUTING_RULE: &[Element] = &[
    (
        "Condition",
        Optional,
        Elements(&[
            ("KeyPrefixEquals", Optional, Text),
            ("HttpErrorCodeReturnedEquals", Optional, Integer),
        ]),
    ),
    (
        "Redirect",
        Required,
        Elements(&[
            ("HostName", Optional, Text),
            ("Protocol", Optional, Text),
            ("ReplaceKeyWith", Optional, Text),
            ("ReplaceKeyPrefixWith", Optional, Text),
            ("HttpRedirectCode", Optional, Integer),
        ]),
    ),
];

const NOTIFICATION: &[Element] = &[
    ("QueueConfiguration", Repeated, Elements(QUEUE)),
    ("TopicConfiguration", Repeated, Unsupported),
    ("CloudFunctionConfiguration", Repeated, Unsupported),
    ("EventBridgeConfiguration", Optional, Unsupported),
];

const QUEUE: &[Element] = &[
    ("Id", Optional, Text),
    ("Queue", Required, Text),
    ("Event", Repeated, Text),
    ("Filter", Optional, Elements(&[("S3Key", Optional, Elements(KEY_FILTER))])),
];

const KEY_FILTER: &[Element] =
    &[("FilterRule", Repeated, Elements(&[("Name", Required, Text), ("Value", Required, Text)]))];

const CORS_RULE: &[Element] = &[
    ("ID", Optional, Text),
    ("AllowedOrigin", Repeated, Text),
    ("AllowedMethod", Repeated, Text),
    ("AllowedHeader", Repeated, Text),
    ("ExposeHeader", Repeated, Text),
    ("MaxAgeSeconds", Optional, Integer),
];

const PART: &[Element] = &[
    ("PartNumber", Required, Integer),
    ("ETag", Required, Text),
    ("ChecksumCRC32", Optional, Text),
    ("ChecksumCRC32C", Optional, Text),
    ("ChecksumCRC64NVME", Optional, Text),
    ("ChecksumSHA1", Optional, Text),
    ("ChecksumSHA256", Optional, Text),
    ("ChecksumSHA512", Optional, Unsupported),
    ("ChecksumMD5", Optional, Unsupported),
    ("ChecksumXXHASH3", Optional, Unsupported),
    ("ChecksumXXHASH64", Optional, Unsupported),
    ("ChecksumXXHASH128", Optional, Unsupported),
];

const DELETED_OBJECT: &[Element] = &[
    ("Key", Required, Key),
    ("VersionId", Optional, Text),
    ("ETag", Optional, Text),
    ("LastModifiedTime", Optional, Text),
    ("Size", Optional, Integer),
];

const LIFECYCLE_RULE: &[Element] = &[
    ("ID", Optional, Text),
    ("Status", Required, Text),
    ("Prefix", Optional, Text),
    ("Filter", Optional, Elements(FILTER)),
    (
        "Expiration",
        Optional,
        Elements(&[
            ("Days", Optional, Integer),
            ("Date", Optional, Text),
            ("ExpiredObjectDeleteMarker", Optional, Text),
        ]),
    ),
    (
        "NoncurrentVersionExpiration",
        Optional,
        Elements(&[
            ("NoncurrentDays", Required, Integer),
            ("NewerNoncurrentVersions", Optional, Integer),
        ]),
    ),
    (
        "AbortIncompleteMultipartUpload",
        Optional,
        Elements(&[("DaysAfterInitiation", Required, Integer)]),
    ),
    ("Transition", Repeated, Unsupported),
    ("NoncurrentVersionTransition", Repeated, Unsupported),
];

const FILTER: &[Element] = &[
    ("Prefix", Optional, Text),
    ("Tag", Optional, Elements(FILTER_TAG)),
    ("ObjectSizeGreaterThan", Optional, Integer),
    ("ObjectSizeLessThan", Optional, Integer),
    (
        "And",
        Optional,
        Elements(&[
            ("Prefix", Optional, Text),
            ("Tag", Repeated, Elements(FILTER_TAG)),
            ("ObjectSizeGreaterThan", Optional, Integer),
            ("ObjectSizeLessThan", Optional, Integer),
        ]),
    ),
];

/// Without a value, it matches only a tag whose value is empty.
const FILTER_TAG: &[Element] = &[("Key", Required, Text), ("Value", Optional, Text)];

const TAG: &[Element] = &[("Key", Required, Text), ("Value", Required, Text)];

const RETENTION: &[Element] = &[
    ("Mode", Required, Text),
    ("Days", Optional, Integer),
    ("Years", Optional, Integer),
    ("DefaultEventHold", Optional, Unsupported),
];

/// Runs [`super::check_xml`], and checks the document against the schema that its root names.
///
/// Any other body passes, because no supported operation accepts it.
pub fn check_schema(document: &[u8]) -> Result<(), SchemaError> {
    super::check_xml(document)?;
    if memchr::memchr_iter(b'<', document).count() > TAGS_MAX {
        return Err(SchemaError::Malformed(format!("the XML body has more than {TAGS_MAX} tags")));
    }
    let mut rest = document.strip_prefix("\u{feff}".as_bytes()).unwrap_or(document);
    let mut root = None;
    let mut has_stray_text = false;
    while let Some(token) = next_token(&mut rest)? {
        match (token, root) {
            (Token::Text(text), _) => has_stray_text |= !text.trim_ascii().is_empty(),
            (Token::Start { name, attributes, is_empty }, None) => {
                let found = DOCUMENTS.iter().find(|(known, _)| known.as_bytes() == name);
                let Some(&(name, children)) = found else { return Ok(()) };
                check_element(&mut rest, name, Elements(children), attributes, is_empty)?;
                root = Some(name);
            }
            (Token::End(_), None) => return Ok(()),
            (_, Some(root)) => return Err(malformed(root, "is followed by more markup")),
        }
    }
    match root.filter(|_| has_stray_text) {
        Some(root) => Err(malformed(root, "has text before or after it")),
        None => Ok(()),
    }
}

/// Checks an element whose start tag was just read. The schema bounds the recursion.
fn check_element(
    rest: &mut &[u8],
    name: &'static str,
    content: Content,
    attributes: &[u8],
    is_empty: bool,
) -> Result<(), SchemaError> {
    check_attributes(name, attributes)?;
    let children = match content {
        Elements(children) => children,
        Integer | Text | Key => &[],
        Unsupported => return Err(SchemaError::Unsupported(name)),
    };
    let mut text = Vec::new();
    let mut seen = vec![false; children.len()];
    let mut is_open = !is_empty;
    while is_open {
        match next_token(rest)?.ok_or(XmlError::Truncated)? {
            Token::Text(piece) => text.extend_from_slice(piece),
            Token::End(end) if end == name.as_bytes() => is_open = false,
            Token::End(_) => return Err(malformed(name, "is not closed")),
            Token::Start { name: found, attributes, is_empty } => {
                let mut candidates = children.iter().zip(&mut seen);
                let Some((&(child, occurs, content), seen)) =
                    candidates.find(|((child, ..), _)| child.as_bytes() == found)
                else {
                    return Err(malformed(name, &format!("cannot contain <{}>", excerpt(found))));
                };
                if core::mem::replace(seen, true) && occurs != Repeated {
                    return Err(malformed(name, &format!("can contain only one <{child}>")));
                }
                check_element(rest, child, content, attributes, is_empty)?;
            }
        }
    }
    check_text(name, content, &text)?;
    match children.iter().zip(seen).find(|((_, occurs, _), seen)| *occurs == Required && !seen) {
        Some(((child, ..), _)) => Err(malformed(name, &format!("needs <{child}>"))),
        None => Ok(()),
    }
}

fn check_text(name: &str, content: Content, text: &[u8]) -> Result<(), SchemaError> {
    let trimmed = text.trim_ascii();
    let problem = match (content, core::str::from_utf8(text)) {
        (_, Err(_)) => "is not UTF-8".to_owned(),
        (Elements(_), _) if !trimmed.is_empty() => {
            format!("can contain only elements, not the text {:?}", excerpt(trimmed))
        }
        (Integer, Ok(text)) if text.trim_ascii_end().parse::<i64>().is_err() => {
            format!("must be an integer, not {:?}", excerpt(text.as_bytes()))
        }
        (Text, Ok(text)) if !text.chars().all(is_xml_char) => {
            "contains a character that XML does not allow".to_owned()
        }
        _ => return Ok(()),
    };
    Err(malformed(name, &problem))
}

/// Allows only namespace declarations and the type of a grantee.
fn check_attributes(element: &str, mut rest: &[u8]) -> Result<(), SchemaError> {
    while !rest.trim_ascii().is_empty() {
        let (name, after) =
            split_attribute(rest).ok_or_else(|| malformed(element, "has a malformed attribute"))?;
        if !(name == b"xmlns" || name.starts_with(b"xmlns:") || name.starts_with(b"xsi:"))
            || name == b"xsi:nil"
        {
            return Err(malformed(element, &format!("has no attribute {:?}", excerpt(name))));
        }
        rest = after;
    }
    Ok(())
}

fn malformed(element: &str, problem: &str) -> SchemaError {
    SchemaError::Malformed(format!("<{element}> {problem}"))
}

fn excerpt(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(64)]).into_owned()
}
