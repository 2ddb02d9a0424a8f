//! Refuses changes of the cluster that would break a coded class in use.
//!
//! Removing a member is never refused, because the peer may already be gone.

use protocol_base::erasure::{Coding, Layout, Point, StorageClass, UnmetClass};
use protocol_base::limits::BUCKETS_MAX;
use protocol_base::limits::cost::EXAMPLE_SEARCH_ROWS_MAX;

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::class::{BUCKET_PREFIX, BucketClass};
use crate::metadata::outcome::Outcome;
use crate::metadata::refusal::Refusal;
use crate::metadata::value::Member;
use crate::metadata::{query, table};

/// Maximum number of buckets listed in a refusal message.
const NAMED_BUCKETS_MAX: usize = 3;

impl Step<'_> {
    /// Makes a change, and refuses it if a class then does not fit and is worse off than before.
    pub(crate) fn keeping_classes(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<Outcome, Stop>,
    ) -> Result<Outcome, Stop> {
        let codings = query::codings(&self.draft)?;
        // A peer reports facts, such as a lost disk, which refusing would not undo.
        if codings.is_empty() || self.user().is_none() {
            return change(self);
        }
        let before = query::layout(&self.draft)?;
        let outcome = change(self)?;
        let after = query::layout(&self.draft)?;
        for coding in codings {
            let Err(unmet) = after.check(coding) else { continue };
            let zones = |layout: &Layout| layout.tolerance(StorageClass::Coded(coding)).zones;
            let (is_worse, remedy) = match unmet {
                UnmetClass::Peers { .. } => (after.peers() < before.peers(), "add a peer first"),
                UnmetClass::Replicas { .. } => (before.check(coding).is_ok(), "keep the count"),
                // Peers are given their zones one at a time, starting from a single zone.
                UnmetClass::Zones { .. } => (zones(&after) < zones(&before), "add a peer first"),
            };
            if is_worse {
                let buckets = self.buckets_in(coding)?;
                let detail = format!(
                    "this would break a storage class in use; after the change, {unmet}; {remedy}, or \
                     give the buckets of class {coding}{buckets} another class and wait until they \
                     are converted and their removed versions are purged"
                );
                return Err(Refusal::ClassConflict { detail }.into());
            }
        }
        Ok(outcome)
    }

    /// Names the first buckets of a class, in parentheses.
    fn buckets_in(&self, coding: Coding) -> Result<String, Stop> {
        let limit = match self.is_bounded()? {
            true => EXAMPLE_SEARCH_ROWS_MAX,
            false => usize::try_from(BUCKETS_MAX).unwrap_or(usize::MAX),
        };
        let mut names = Vec::new();
        for (key, row) in table::rows(&self.draft, BUCKET_PREFIX, None, limit)? {
            let stored: BucketClass = table::value(&key, &row)?;
            if stored.class.coding() == Some(coding) && names.len() < NAMED_BUCKETS_MAX {
                names.push(String::from_utf8_lossy(&key[BUCKET_PREFIX.len()..]).into_owned());
            }
        }
        Ok(if names.is_empty() {
            String::new()
        } else {
            format!(" (such as {})", names.join(", "))
        })
    }

    /// Refuses a new member whose fragments would equal those of another.
    pub(super) fn check_point(&self, new: &Member) -> Result<(), Stop> {
        if query::codings(&self.draft)?.is_empty() {
            return Ok(());
        }
        let point = Point::of(new.peer);
        let collides = |member: &Member| member.peer != new.peer && Point::of(member.peer) == point;
        let Some(other) = query::all_members(&self.draft)?.into_iter().find(collides) else {
            return Ok(());
        };
        let detail = format!(
            "this peer's key would give it the same fragments as peer {}; empty its data directory, \
             which creates a new key, and join again",
            other.name
        );
        Err(Refusal::ClassConflict { detail }.into())
    }
}
