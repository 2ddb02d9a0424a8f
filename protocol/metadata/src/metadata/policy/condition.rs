//! The conditions of a statement.

use core::ops::Range;
use std::borrow::Cow;

use protocol_base::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use super::action::Action;
use super::context::{Header, RequestContext};
use super::corrections::{equals_ignoring_case, tag_ignoring_case};
use super::network::Network;
use super::operation::{Fact, Operation};
use super::pattern::Pattern;
use crate::metadata::feature;
use crate::metadata::name::Tags;

/// The `aws:userid` of an anonymous client, which has no `aws:username`.
pub(super) const ANONYMOUS_ID: &str = "anonymous";

/// What a condition tests. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Key {
    SourceIp,
    SecureTransport,
    UserName,
    Prefix,
    Delimiter,
    CopySource,
    ExistingTag(String),
    RequestTag(String),
    Header(Header),
}

impl Key {
    /// Returns whether a request for an action can have this key.
    pub(super) fn exists_for(&self, action: Action) -> bool {
        use Action::{
            AbortMultipartUpload, ListBucket, ListBucketMultipartUploads, ListBucketVersions,
            ListMultipartUploadParts, PutBucketAcl, PutObject,
        };
        let is_put = action.name().starts_with("PutObject");
        match self {
            Self::Prefix | Self::Delimiter => {
                [ListBucket, ListBucketVersions, ListBucketMultipartUploads].contains(&action)
            }
            Self::ExistingTag(_) => {
                action.is_on_object()
                    && ![PutObject, AbortMultipartUpload, ListMultipartUploadParts]
                        .contains(&action)
            }
            Self::CopySource
            | Self::RequestTag(_)
            | Self::Header(Header::MetadataDirective | Header::StorageClass | Header::Encryption) => {
                is_put
            }
            Self::Header(Header::Acl) => is_put || action == PutBucketAcl,
            Self::Header(Header::CustomerAlgorithm) => action.is_on_object(),
            Self::SourceIp | Self::SecureTransport | Self::UserName | Self::Header(_) => true,
        }
    }
}

/// The values that satisfy a condition. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Test {
    Text(Vec<Pattern>),
    /// The patterns are in lower case.
    TextIgnoringCase(Vec<Pattern>),
    Address(Vec<Network>),
    /// Any value. Negated, it requires that there is none.
    Present,
    /// A number in one of the ranges. Needs feature level 4.
    Number(Vec<Range<u64>>),
}

impl Test {
    /// Returns the values of a test of text.
    pub(super) fn patterns(&self) -> &[Pattern] {
        match self {
            Self::Text(patterns) | Self::TextIgnoringCase(patterns) => patterns,
            Self::Address(_) | Self::Present | Self::Number(_) => &[],
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Condition {
    pub(super) key: Key,
    pub(super) test: Test,
    pub(super) is_negated: bool,
    /// Whether the condition also holds for a request that lacks the condition key.
    pub(super) if_exists: bool,
}

/// A request as conditions see it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) level: FeatureLevel,
    pub(super) bucket: &'a str,
    pub(super) user: Option<&'a str>,
    /// `None` for any client at all.
    pub(super) context: Option<&'a RequestContext>,
    pub(super) operation: &'a Operation<'a>,
}

impl Condition {
    /// Returns whether the condition holds for `request`. The result is never [`Fact::Absent`].
    pub(super) fn evaluate(&self, request: &Request<'_>) -> Fact<bool> {
        let is_match = if let Test::Address(networks) = &self.test {
            source(request)
                .and_then(|address| Some(networks.iter().any(|each| each.contains(address))))
        } else {
            let text = self.text(request);
            if request.level >= feature::FILES
                && let Some(result) = self.special_case(request, text.as_deref())
            {
                return result;
            }
            text.and_then(|text| Some(self.matches(&text, request)))
        };
        match is_match {
            Fact::Is(is_match) => Fact::Is(is_match != self.is_negated),
            Fact::Absent => Fact::Is(self.is_negated || self.if_exists),
            open @ (Fact::Unknown | Fact::Waived) => open,
        }
    }

    /// Returns whether `text` passes the test, before any negation.
    pub(super) fn matches(&self, text: &str, request: &Request<'_>) -> bool {
        let matches = |patterns: &[Pattern], text: &str| {
            patterns.iter().any(|pattern| pattern.matches(text, request.user))
        };
        match &self.test {
            Test::Text(patterns) => matches(patterns, text),
            Test::TextIgnoringCase(patterns) if request.level >= feature::FILES => {
                patterns.iter().any(|pattern| equals_ignoring_case(pattern, text, request.user))
            }
            Test::TextIgnoringCase(patterns) => matches(patterns, &text.to_ascii_lowercase()),
            Test::Number(ranges) => {
                text.parse().is_ok_and(|number: u64| ranges.iter().any(|it| it.contains(&number)))
            }
            Test::Present => true,
            Test::Address(_) => false,
        }
    }

    fn text<'a>(&self, request: &Request<'a>) -> Fact<Cow<'a, str>> {
        let Request { user, context, operation, .. } = *request;
        let tag = |tags: Fact<&'a Tags>, name: &str| {
            if let Fact::Is(tags) = tags
                && request.level >= feature::FILES
            {
                return tag_ignoring_case(tags, name);
            }
            tags.and_then(|tags| tags.as_map().get(name).map(String::as_str))
        };
        let context = context.map_or(Fact::Unknown, Fact::Is);
        let text = match &self.key {
            Key::SourceIp => return source(request).and_then(|it| Some(it.to_string().into())),
            Key::CopySource => {
                let source = operation.copy_source;
                return source
                    .and_then(|name| Some(format!("{}/{}", name.bucket, name.key).into()));
            }
            Key::SecureTransport => {
                context.and_then(|it| Some(if it.is_secure { "true" } else { "false" }))
            }
            Key::UserName => Fact::of(user),
            Key::Prefix => operation.prefix,
            Key::Delimiter => operation.delimiter,
            Key::ExistingTag(name) => tag(operation.existing_tags, name),
            Key::RequestTag(name) => tag(operation.request_tags, name),
            Key::Header(header) => match (context.and_then(|it| it.header(*header)), header) {
                (Fact::Absent, _) if !Header::S3.contains(header) => Fact::Absent,
                (Fact::Absent, _) if operation.is_continuation => Fact::Waived,
                (Fact::Absent, Header::Acl) => Fact::of(operation.implied_acl),
                (value, _) => value,
            },
        };
        text.and_then(|text| Some(text.into()))
    }

    /// Returns whether the condition can hold for an action. Most actions lack most condition keys.
    pub(super) fn can_hold(&self, action: Action) -> bool {
        match (&self.key, &self.test) {
            (Key::SecureTransport, Test::Present) => !self.is_negated,
            (key, _) => key.exists_for(action) || self.is_negated || self.if_exists,
        }
    }

    /// Returns whether the condition tests who the client is, rather than what the client asks for.
    pub(super) const fn is_about_client(&self) -> bool {
        matches!(self.key, Key::UserName | Key::SourceIp)
    }

    pub(super) fn uses_user_name(&self) -> bool {
        self.key == Key::UserName
            || matches!(&self.test, Test::Text(patterns) | Test::TextIgnoringCase(patterns)
                if patterns.iter().any(Pattern::has_user))
    }

    /// Returns whether only a fixed set of users, a narrow network or a user's own prefix satisfies it.
    pub(super) fn limits_audience(&self) -> bool {
        let is_fixed = match (&self.key, &self.test) {
            (Key::SourceIp, Test::Address(networks)) => !networks.iter().any(|it| it.is_broad()),
            (Key::UserName, Test::Text(names) | Test::TextIgnoringCase(names)) => {
                !names.iter().any(|name| name.has_wildcard() || name.has_user())
            }
            (Key::Prefix, Test::Text(prefixes)) => prefixes.iter().all(Pattern::has_user),
            _ => false,
        };
        is_fixed && !self.is_negated && !self.if_exists
    }

    /// Returns the patterns that the condition accepts as the prefix of a listing.
    pub(super) fn prefixes(&self) -> &[Pattern] {
        match (&self.key, &self.test) {
            (Key::Prefix, Test::Text(patterns)) if !self.is_negated => patterns,
            _ => &[],
        }
    }
}

fn source(request: &Request<'_>) -> Fact<core::net::IpAddr> {
    request.context.and_then(|context| context.source).map_or(Fact::Unknown, Fact::Is)
}
