//! Describes one use of a bucket for the permission check.

use super::action::Action;
use crate::metadata::name::{ObjectKey, ObjectName, Tags};
use crate::metadata::s3::Attributes;

/// A value that a condition may test.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fact<T> {
    Absent,
    Is(T),
    /// The value could be anything, so a condition on it can deny but never allow.
    Unknown,
    /// The value is checked in another step, so a condition on it can allow but never deny.
    Waived,
}

impl<T> Fact<T> {
    pub(super) fn of(value: Option<T>) -> Self {
        value.map_or(Self::Absent, Self::Is)
    }

    pub(super) fn and_then<U>(self, part: impl FnOnce(T) -> Option<U>) -> Fact<U> {
        match self {
            Self::Is(value) => Fact::of(part(value)),
            Self::Absent => Fact::Absent,
            Self::Unknown => Fact::Unknown,
            Self::Waived => Fact::Waived,
        }
    }

    pub(super) fn as_deref(&self) -> Fact<&T::Target>
    where
        T: core::ops::Deref,
    {
        match self {
            Self::Is(value) => Fact::Is(&**value),
            Self::Absent => Fact::Absent,
            Self::Unknown => Fact::Unknown,
            Self::Waived => Fact::Waived,
        }
    }

    fn or_waived(self) -> Self {
        if matches!(self, Self::Absent) { Self::Waived } else { self }
    }
}

/// An action with its object or its listing parameters.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Operation<'a> {
    pub(super) action: Action,
    /// Absent for an action on the bucket.
    pub(super) key: Fact<&'a str>,
    pub(super) prefix: Fact<&'a str>,
    pub(super) delimiter: Fact<&'a str>,
    pub(super) existing_tags: Fact<&'a Tags>,
    pub(super) request_tags: Fact<&'a Tags>,
    pub(super) copy_source: Fact<&'a ObjectName>,
    /// Stands in for a missing `x-amz-acl` header.
    pub(super) implied_acl: Option<&'static str>,
    /// Whether S3 headers that the request lacks were checked earlier.
    pub(super) is_continuation: bool,
}

impl<'a> Operation<'a> {
    /// Describes an action on the bucket.
    pub const fn on_bucket(action: Action) -> Self {
        Self {
            action,
            key: Fact::Absent,
            prefix: Fact::Absent,
            delimiter: Fact::Absent,
            existing_tags: Fact::Absent,
            request_tags: Fact::Absent,
            copy_source: Fact::Absent,
            implied_acl: None,
            is_continuation: false,
        }
    }

    /// Describes an action on an object.
    pub const fn on_object(action: Action, key: &'a str) -> Self {
        Self { key: Fact::Is(key), ..Self::on_bucket(action) }
    }

    /// Describes a listing. An absent prefix equals an empty one.
    pub fn listing(action: Action, prefix: &'a str, delimiter: Option<&'a str>) -> Self {
        let delimiter = Fact::of(delimiter.filter(|text| !text.is_empty()));
        Self { prefix: Fact::Is(prefix), delimiter, ..Self::on_bucket(action) }
    }

    /// Describes an action on any object, or a listing of any prefix.
    pub(super) const fn on_anything(action: Action) -> Self {
        match action.is_on_object() {
            true => {
                Self { key: Fact::Unknown, existing_tags: Fact::Unknown, ..Self::on_bucket(action) }
            }
            false => Self { prefix: Fact::Unknown, ..Self::on_bucket(action) },
        }
    }

    /// Adds the tags of the version that the action applies to, if there is one.
    pub fn with_existing_tags(self, tags: Option<&'a Tags>) -> Self {
        Self { existing_tags: Fact::of(tags), ..self }
    }

    /// Adds the tags that the request sets.
    pub const fn with_request_tags(self, tags: &'a Tags) -> Self {
        Self { request_tags: Fact::Is(tags), ..self }
    }

    /// Adds the source of a copy, if it is one.
    pub fn with_copy_source(self, source: Option<&'a ObjectName>) -> Self {
        Self { copy_source: Fact::of(source), ..self }
    }

    /// Adds the canned ACL that the request amounts to.
    pub const fn with_acl(self, acl: &'static str) -> Self {
        Self { implied_acl: Some(acl), ..self }
    }

    /// Marks a part or the completion of a multipart upload. Conditions on its headers and tags are
    /// left to [`super::Rights::check_upload`].
    pub fn continuing(self) -> Self {
        Self { is_continuation: true, ..self.preliminary() }
    }

    /// Marks a check before the commit, which checks the tags and the source.
    pub fn preliminary(self) -> Self {
        Self {
            existing_tags: self.existing_tags.or_waived(),
            request_tags: self.request_tags.or_waived(),
            copy_source: self.copy_source.or_waived(),
            ..self
        }
    }
}

/// A version that a request would write.
#[derive(Clone, Copy, Debug)]
pub struct NewVersion<'a> {
    pub key: &'a ObjectKey,
    pub tags: &'a Tags,
    pub attributes: &'a Attributes,
    /// Whether it is published to other clusters.
    pub is_published: bool,
    /// The object that it is copied or moved from.
    pub source: Option<&'a ObjectName>,
}
