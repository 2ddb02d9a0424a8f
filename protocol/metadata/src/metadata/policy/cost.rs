//! Computes the most that one permission check can cost under a policy, and limits repeated checks.
//!
//! `limits::cost` defines the unit. Commands depend on these weights, so changing one needs a new
//! feature level.

use std::collections::BTreeSet;

use protocol_base::limits::cost::PAGE_COST_MAX;
use protocol_base::limits::{BUCKET_NAME_BYTES_MAX, KEY_BYTES_MAX, TAGS_MAX};

use super::condition::{Condition, Key, Test};
use super::pattern::{Pattern, Piece};
use super::positions::words_for;
use super::rights::Rights;
use super::statement::{Policy, Statement};
use crate::metadata::value::ObjectVersion;

/// The longest text of an object that a pattern is tested against: `BUCKET/KEY`.
const TEXT_BYTES_MAX: usize = BUCKET_NAME_BYTES_MAX + 1 + KEY_BYTES_MAX;

/// Cost of a statement or a condition, without its lists.
const CLAUSE_COST: usize = 32;

/// Cost of a principal, a network, a pattern or a piece of a pattern.
const ITEM_COST: usize = 2;

/// Cost of copying a pattern or one of its pieces, to compare it without regard to case.
const COPY_COST: usize = 16;

/// The most checks that describe one object in a listing.
const CHECKS_PER_ROW: usize = 6;

impl Rights {
    /// Lowers the size of a page whose objects are each checked, if the policy is expensive.
    #[must_use]
    pub fn page_rows(&self, limit: usize) -> usize {
        limit.min((PAGE_COST_MAX / self.row_cost()).max(1))
    }

    /// Returns the cost of the checks for one object in a listing.
    pub(in crate::metadata) fn row_cost(&self) -> usize {
        CHECKS_PER_ROW * self.check_cost()
    }

    /// Returns the cost of one check, which is never zero.
    pub(in crate::metadata) fn check_cost(&self) -> usize {
        CLAUSE_COST + self.policy_passes() * self.settings().policy().map_or(0, policy_cost)
    }

    /// Returns whether a check can depend on the names and values of a version's tags.
    pub(in crate::metadata) fn tests_tags(&self) -> bool {
        let statements = self.settings().policy().into_iter().flat_map(|it| &it.statements);
        statements.flat_map(|it| &it.conditions).any(|it| matches!(it.key, Key::ExistingTag(_)))
    }

    /// Returns the versions of one object, without those whose checks must give the same result as
    /// those of an earlier one.
    pub(in crate::metadata) fn distinct<'a>(
        &self,
        versions: &'a [ObjectVersion],
    ) -> impl Iterator<Item = &'a ObjectVersion> {
        let tests_tags = self.tests_tags();
        let mut seen = BTreeSet::new();
        versions.iter().filter(move |&version| {
            let tags = version.tags.as_map();
            seen.insert((tags.is_empty(), tests_tags.then_some(tags)))
        })
    }
}

fn policy_cost(policy: &Policy) -> usize {
    ITEM_COST * policy.users().count() + policy.statements.iter().map(statement_cost).sum::<usize>()
}

fn statement_cost(statement: &Statement) -> usize {
    let conditions: usize = statement.conditions.iter().map(condition_cost).sum();
    CLAUSE_COST + list_cost(&statement.objects) + conditions
}

fn condition_cost(condition: &Condition) -> usize {
    let values = match &condition.test {
        Test::Text(patterns) => list_cost(patterns),
        Test::TextIgnoringCase(patterns) => patterns
            .iter()
            .map(|it| COPY_COST * (1 + it.pieces().len()) + it.literal_prefix("").len())
            .sum(),
        Test::Address(networks) => ITEM_COST * networks.len(),
        Test::Number(ranges) => ITEM_COST * ranges.len(),
        Test::Present => 0,
    };
    // A tag's name is compared with that of every tag.
    let lookup = if let Key::ExistingTag(name) | Key::RequestTag(name) = &condition.key {
        TAGS_MAX * name.len()
    } else {
        0
    };
    CLAUSE_COST + lookup + values
}

/// The patterns of one list are tested against the same text, so they share its index.
fn list_cost(patterns: &[Pattern]) -> usize {
    let needs_index = patterns.iter().any(|pattern| !pattern.searched().is_empty());
    usize::from(needs_index) * 2 * TEXT_BYTES_MAX + patterns.iter().map(pattern_cost).sum::<usize>()
}

fn pattern_cost(pattern: &Pattern) -> usize {
    let passes = pattern.searched().iter().map(|piece| match piece {
        Piece::Text(literal) => literal.len(),
        Piece::Any | Piece::One | Piece::User => 1,
    });
    ITEM_COST * (1 + pattern.pieces().len()) + passes.sum::<usize>() * words_for(TEXT_BYTES_MAX)
}
