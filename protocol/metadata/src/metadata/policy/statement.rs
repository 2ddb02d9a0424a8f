//! A policy in its stored form, and which of its statements apply to a request.

use protocol_base::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use super::action::Action;
use super::condition::{Condition, Key, Request};
use super::operation::Fact;
use super::pattern::Pattern;
use crate::metadata::feature;
use crate::metadata::name::UserName;

/// A parsed bucket policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub(super) statements: Vec<Statement>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Principals {
    /// Every user and every anonymous client.
    Everyone,
    Users(Vec<UserName>),
    AllExcept(Vec<UserName>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Statement {
    pub(super) is_deny: bool,
    pub(super) principals: Principals,
    /// A bit for each [`Action`].
    pub(super) actions: u64,
    /// Whether the statement covers the bucket itself.
    pub(super) covers_bucket: bool,
    /// The objects that the statement covers, as patterns of `BUCKET/KEY`.
    pub(super) objects: Vec<Pattern>,
    /// Whether the statement instead covers the objects that do not match `objects`.
    pub(super) inverts_objects: bool,
    pub(super) conditions: Vec<Condition>,
}

/// How far a statement applies to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Applies {
    No,
    /// It depends on something unknown.
    Possibly,
    Yes,
}

impl Policy {
    /// Returns whether the policy allows something to an audience that is not fixed.
    #[must_use]
    pub fn is_public(&self) -> bool {
        self.statements.iter().any(Statement::is_public)
    }

    /// Returns whether a public statement allows writing or deleting objects.
    #[must_use]
    pub fn is_publicly_writable(&self) -> bool {
        let writes = [Action::PutObject, Action::DeleteObject, Action::DeleteObjectVersion];
        self.statements.iter().any(|it| it.is_public() && writes.iter().any(|write| it.has(*write)))
    }

    /// Returns the lowest level at which every member can decode the policy.
    pub(in crate::metadata) const fn required_level(&self) -> FeatureLevel {
        let mut statements = self.statements.as_slice();
        while let [statement, rest @ ..] = statements {
            let mut conditions = statement.conditions.as_slice();
            while let [condition, rest @ ..] = conditions {
                if matches!(condition.key, Key::Header(header) if header.needs_level_4()) {
                    return feature::FILES;
                }
                conditions = rest;
            }
            statements = rest;
        }
        feature::DATA_SAFETY
    }

    pub(in crate::metadata) fn users(&self) -> impl Iterator<Item = &UserName> {
        self.statements.iter().flat_map(|statement| match &statement.principals {
            Principals::Everyone => &[][..],
            Principals::Users(users) | Principals::AllExcept(users) => users,
        })
    }

    /// Returns whether a statement forbids someone to remove versions.
    pub(in crate::metadata) fn keeps_versions(&self) -> bool {
        self.statements.iter().any(|it| it.is_deny && it.has(Action::DeleteObjectVersion))
    }

    /// Returns whether a statement can hide the content or the name of an object.
    pub(in crate::metadata) fn denies_reading(&self) -> bool {
        self.statements.iter().any(|it| it.is_deny && READS.iter().any(|read| it.has(*read)))
    }
}

/// The actions that reveal an object's content, tags or name.
pub(super) const READS: [Action; 4] =
    [Action::GetObject, Action::GetObjectVersion, Action::GetObjectTagging, Action::ListBucket];

impl Statement {
    pub(super) const fn has(&self, action: Action) -> bool {
        self.actions & action.bit() != 0
    }

    pub(super) fn is_public(&self) -> bool {
        let covers_own_objects_only = !self.covers_bucket
            && !self.inverts_objects
            && self.objects.iter().all(Pattern::has_user);
        !self.is_deny
            && self.principals == Principals::Everyone
            && !covers_own_objects_only
            && !self.conditions.iter().any(Condition::limits_audience)
    }

    /// Returns whether the statement is meant for particular users, or gives each user a place of their own.
    pub(super) fn is_personal(&self) -> bool {
        let prefixes = self.conditions.iter().flat_map(Condition::prefixes);
        self.principals != Principals::Everyone
            || self.objects.iter().chain(prefixes).any(Pattern::has_user)
    }

    /// Returns whether its resources or conditions depend on the user's name.
    pub(super) fn uses_user_name(&self) -> bool {
        self.objects.iter().any(Pattern::has_user)
            || self.conditions.iter().any(Condition::uses_user_name)
    }

    /// Returns whether its conditions list the users whom it is meant for.
    pub(super) fn names_users_in_condition(&self) -> bool {
        self.conditions.iter().any(|it| it.key == Key::UserName && it.limits_audience())
    }

    /// Returns whether the statement is for everyone, but its conditions rule out this user or address.
    pub(super) fn excludes_client(&self, request: &Request<'_>) -> bool {
        let mut conditions = self.conditions.iter().filter(|it| it.is_about_client());
        self.principals == Principals::Everyone
            && conditions.any(|it| matches!(it.evaluate(request), Fact::Is(false)))
    }

    pub(super) fn is_for(&self, user: Option<&str>) -> bool {
        let is_among = |users: &[UserName]| users.iter().any(|each| Some(each.as_str()) == user);
        match &self.principals {
            Principals::Everyone => true,
            Principals::Users(users) => is_among(users),
            Principals::AllExcept(users) => !is_among(users),
        }
    }

    /// Tests everything but the principals.
    pub(super) fn applies(&self, request: &Request<'_>) -> Applies {
        if !self.has(request.operation.action) {
            return Applies::No;
        }
        let mut applies = self.covers(request);
        for condition in &self.conditions {
            if applies == Applies::No {
                break;
            }
            applies = applies.min(match condition.evaluate(request) {
                Fact::Is(true) => Applies::Yes,
                Fact::Waived if !self.is_deny => Applies::Yes,
                Fact::Unknown => Applies::Possibly,
                Fact::Is(false) | Fact::Waived | Fact::Absent => Applies::No,
            });
        }
        applies
    }

    fn covers(&self, request: &Request<'_>) -> Applies {
        let is_covered = match request.operation.key {
            Fact::Absent => self.covers_bucket,
            Fact::Is(key) => {
                let name = [request.bucket, "/", key].concat();
                let is_match = self.objects.iter().any(|it| it.matches(&name, request.user));
                is_match != self.inverts_objects
            }
            Fact::Unknown | Fact::Waived if self.objects.is_empty() => self.inverts_objects,
            Fact::Unknown | Fact::Waived => return Applies::Possibly,
        };
        if is_covered { Applies::Yes } else { Applies::No }
    }
}
