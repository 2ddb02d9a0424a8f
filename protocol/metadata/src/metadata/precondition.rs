//! The conditions that a command can set on the current version of an object.

use core::str::FromStr;

use protocol_base::Cid;
use serde::{Deserialize, Serialize};

/// An entity tag, which identifies a state of an object in a precondition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tag {
    /// The root CID of the content, which is the `ETag`.
    Root(Cid),
    /// A version number.
    Version(u64),
}

/// The text is not a [`Tag`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a quoted CID or an object version")]
pub struct NoTag;

impl FromStr for Tag {
    type Err = NoTag;

    /// Parses a root CID or a version number. Quotes and the weak prefix `W/` are optional.
    fn from_str(text: &str) -> Result<Self, NoTag> {
        let text = text.strip_prefix("W/").unwrap_or(text);
        let bare = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
        match bare.parse::<u64>() {
            Ok(version) => Ok(Self::Version(version)),
            Err(_) => bare.parse().map(Self::Root).map_err(|_| NoTag),
        }
    }
}

/// The value of an `If-Match` or `If-None-Match` condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Match {
    /// `*`, which matches any existing object.
    Any,
    /// Matches any of at most [`protocol_base::limits::MATCH_TAGS_MAX`] tags.
    OneOf(Vec<Tag>),
}

/// A condition that the current version must meet for a command to apply (RFC 9110, section 13).
///
/// A deleted object counts as absent. If the command names a version, the condition applies to that
/// version instead. A delete marker then counts as present, without content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Precondition {
    /// The object must match.
    pub if_match: Option<Match>,
    /// The object must not match.
    pub if_none_match: Option<Match>,
}

impl Precondition {
    /// Requires that the object does not exist.
    #[must_use]
    pub const fn absent() -> Self {
        Self { if_match: None, if_none_match: Some(Match::Any) }
    }

    /// Requires that the object matches `tag`.
    #[must_use]
    pub fn is(tag: Tag) -> Self {
        Self { if_match: Some(Match::OneOf(vec![tag])), if_none_match: None }
    }
}
