//! The cases in which feature level 4 evaluates a condition differently from level 3, whose results
//! are frozen because the state machine replays them.
//!
//! Where a request has two readings in S3, the result is [`Fact::Unknown`], so that the condition
//! can deny but never allow.

use super::condition::{ANONYMOUS_ID, Condition, Key, Request, Test};
use super::operation::Fact;
use super::pattern::Pattern;
use crate::metadata::name::Tags;

impl Condition {
    /// Returns whether the condition holds, if comparing it with `value` would give the wrong result.
    pub(super) fn special_case(
        &self,
        request: &Request<'_>,
        value: Fact<&str>,
    ) -> Option<Fact<bool>> {
        let operation = request.operation;
        let if_absent = Fact::Is(self.is_negated || self.if_exists);
        match (&self.key, value) {
            // No later step can check a key that the action does not have.
            (key, Fact::Waived) if !key.exists_for(operation.action) => Some(if_absent),
            // A listing without a prefix and one with an empty prefix are the same operation.
            (Key::Prefix, Fact::Is("")) if self.test == Test::Present => Some(if_absent),
            (Key::Prefix, Fact::Is("")) if self.if_exists => {
                (self.matches("", request) == self.is_negated).then_some(Fact::Unknown)
            }
            (Key::Delimiter, Fact::Absent) if self.key.exists_for(operation.action) => {
                (!self.is_negated && !self.if_exists && self.names("")).then_some(Fact::Unknown)
            }
            // Earlier builds stored a condition on `aws:userid` as one on `aws:username`.
            (Key::UserName, Fact::Absent) if self.is_negated || !self.if_exists => {
                self.names(ANONYMOUS_ID).then_some(Fact::Unknown)
            }
            _ => None,
        }
    }

    /// Returns whether one of the condition's values is exactly `text`.
    fn names(&self, text: &str) -> bool {
        self.test.patterns().iter().any(|it| !it.has_wildcard() && it.matches(text, None))
    }
}

/// Returns the value of a tag. As in IAM, the case of its name does not matter, so several tags
/// can have the name.
pub(super) fn tag_ignoring_case<'a>(tags: &'a Tags, name: &str) -> Fact<&'a str> {
    let namesakes = tags.as_map().iter().filter(|(other, _)| is_same_ignoring_case(name, other));
    let mut values = namesakes.map(|(_, value)| value.as_str());
    match values.next() {
        Some(first) if values.any(|other| other != first) => Fact::Unknown,
        first => Fact::of(first),
    }
}

/// Compares text with a pattern that has no wildcards.
pub(super) fn equals_ignoring_case(pattern: &Pattern, text: &str, user: Option<&str>) -> bool {
    (user.is_some() || !pattern.has_user())
        && is_same_ignoring_case(&pattern.literal_prefix(user.unwrap_or_default()), text)
}

fn is_same_ignoring_case(one: &str, other: &str) -> bool {
    one.len() == other.len() && one.chars().map(lower_case).eq(other.chars().map(lower_case))
}

/// Covers the common Latin, Greek and Cyrillic letters. The standard library's tables change with
/// its Unicode version, and peers of different builds must agree.
const fn lower_case(letter: char) -> u32 {
    let code = letter as u32;
    match code {
        0x41..=0x5a | 0xc0..=0xd6 | 0xd8..=0xde | 0x391..=0x3a1 | 0x3a3..=0x3ab | 0x410..=0x42f => {
            code + 0x20
        }
        0x400..=0x40f => code + 0x50,
        // In these ranges, each capital directly precedes its small letter.
        0x100..=0x12f | 0x132..=0x137 | 0x14a..=0x177 => code | 1,
        0x139..=0x148 | 0x179..=0x17e => code + (code & 1),
        _ => code,
    }
}
