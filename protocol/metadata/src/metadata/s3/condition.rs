//! Preconditions on S3 ETags (RFC 9110, section 13).

use serde::{Deserialize, Serialize};

use super::{S3Refusal, Version};
use crate::metadata::name::ObjectName;
use crate::metadata::refusal::Refusal;

/// The value of `If-Match` or `If-None-Match`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtagMatch {
    /// Any existing object.
    Any,
    /// One of these unquoted ETags.
    OneOf(Vec<String>),
}

impl EtagMatch {
    /// Parses a header value. Quotes are optional. Weak tags count only if `allow_weak` is set.
    #[must_use]
    pub fn parse(text: &str, allow_weak: bool) -> Self {
        // Some clients quote the `*` of `If-None-Match`. As an ETag, it would allow any overwrite.
        if text.trim() == "*" || (allow_weak && text.trim() == "\"*\"") {
            return Self::Any;
        }
        let tags = text.split(',').map(str::trim).filter_map(|tag| match tag.strip_prefix("W/") {
            Some(weak) => allow_weak.then_some(weak),
            None => Some(tag),
        });
        Self::OneOf(tags.map(|tag| tag.trim_matches('"').to_owned()).collect())
    }

    pub(in crate::metadata) fn matches(&self, version: &Version) -> bool {
        match self {
            Self::Any => true,
            Self::OneOf(tags) => version.etag().is_some_and(|etag| tags.contains(&etag)),
        }
    }
}

/// The precondition of a write or a delete. The state machine evaluates it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The object must match.
    pub if_match: Option<EtagMatch>,
    /// The object must not match.
    pub if_none_match: Option<EtagMatch>,
    /// The object must have this size.
    pub size: Option<u64>,
    /// The object must have this modification time, in Unix seconds.
    pub modified_s: Option<u64>,
}

impl Condition {
    /// Checks the condition against the version that a request would replace or remove.
    ///
    /// # Errors
    /// [`S3Refusal::PreconditionFailed`], or [`Refusal::NoObject`] if `If-Match` finds no object.
    pub fn check(&self, name: &ObjectName, found: Option<&Version>) -> Result<(), Refusal> {
        let Some(found) = found else {
            let ObjectName { bucket, key } = name;
            return match self.if_match {
                Some(_) => Err(Refusal::NoObject { bucket: bucket.clone(), key: key.clone() }),
                None => Ok(()),
            };
        };
        let holds = self.if_match.as_ref().is_none_or(|tags| tags.matches(found))
            && self.if_none_match.as_ref().is_none_or(|tags| !tags.matches(found))
            && self.size.is_none_or(|size| size == found.object.size())
            && self.modified_s.is_none_or(|time| time == found.modified_s());
        if holds { Ok(()) } else { Err(S3Refusal::PreconditionFailed.into()) }
    }
}

/// The precondition of a read, or of the source of a copy. Times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadCondition {
    /// The object must match.
    pub if_match: Option<EtagMatch>,
    /// The object must not match.
    pub if_none_match: Option<EtagMatch>,
    /// The object must be newer. Ignored with `if_none_match`.
    pub modified_since_s: Option<u64>,
    /// The object must not be newer. Ignored with `if_match`.
    pub unmodified_since_s: Option<u64>,
}

/// The result of evaluating a [`ReadCondition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadVerdict {
    /// The condition holds.
    Proceed,
    /// The client already has this version.
    NotModified,
    /// The object is not the one that the client expects.
    Failed,
}

impl ReadCondition {
    /// Evaluates the condition.
    #[must_use]
    pub fn evaluate(&self, found: &Version) -> ReadVerdict {
        let etag = found.etag();
        self.evaluate_with(|tag| etag.as_deref() == Some(tag), Some(found.modified_s()))
    }

    /// Evaluates the condition for any existing resource. `is_current` gets unquoted ETags. Date
    /// conditions do not apply to a resource without a modification time.
    #[must_use]
    pub fn evaluate_with(
        &self,
        is_current: impl Fn(&str) -> bool,
        modified_s: Option<u64>,
    ) -> ReadVerdict {
        let matches = |tags: &EtagMatch| match tags {
            EtagMatch::Any => true,
            EtagMatch::OneOf(tags) => tags.iter().any(|tag| is_current(tag)),
        };
        let is_unmodified = |since_s: Option<u64>| Some(modified_s? <= since_s?);
        let is_expected = match &self.if_match {
            Some(tags) => matches(tags),
            None => is_unmodified(self.unmodified_since_s).unwrap_or(true),
        };
        let is_known = match &self.if_none_match {
            Some(tags) => matches(tags),
            None => is_unmodified(self.modified_since_s).unwrap_or(false),
        };
        match (is_expected, is_known) {
            (false, _) => ReadVerdict::Failed,
            (true, true) => ReadVerdict::NotModified,
            (true, false) => ReadVerdict::Proceed,
        }
    }
}
