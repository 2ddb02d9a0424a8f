//! The last check before a pass of `sync --watch` deletes.
//!
//! A single sync trusts any source that has files. A watch runs while a replaced source is being
//! refilled, so it also requires the identity that it recorded. It applies `--max-delete` across
//! passes, because a mass deletion reaches it in small batches.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

use protocol::{Fault, Kind};

use super::identity::{Identity, Locations};
use crate::transfer::report::Report;

/// The period to which `--max-delete` applies.
const WINDOW: Duration = Duration::from_secs(3600);

/// Says how to accept a source that a guard has refused.
pub(super) const fn remedy(is_watch: bool) -> &'static str {
    match is_watch {
        true => {
            "if that is intended, run the same sync once with --trust-source and without --watch"
        }
        false => "if that is intended, add --trust-source",
    }
}

/// The recent deletions of a watch.
#[derive(Debug)]
pub(super) struct Budget {
    limit: Option<usize>,
    /// Batches of deletions, oldest first. Their counts add up to at most `limit`.
    recent: RefCell<VecDeque<(Instant, usize)>>,
}

impl Budget {
    pub(super) fn new(limit: Option<usize>) -> Self {
        Self { limit, recent: RefCell::default() }
    }

    /// Takes all `count` deletions or none. The error is the reason.
    fn take(&self, count: usize, now: Instant) -> Result<(), String> {
        let Some(limit) = self.limit else { return Ok(()) };
        let mut recent = self.recent.borrow_mut();
        recent.retain(|(at, _)| now.duration_since(*at) < WINDOW);
        let used: usize = recent.iter().map(|(_, count)| count).sum();
        if used + count > limit {
            return Err(format!(
                "the limit is --max-delete {limit} an hour (already deleted: {used}, waiting: {count}); to delete them now, run the same sync once with a higher limit and without --watch"
            ));
        }
        recent.push_back((now, count));
        Ok(())
    }
}

/// Decides whether one pass may delete.
#[derive(Debug)]
pub(crate) struct Gate<'a> {
    pub(super) locations: Locations<'a>,
    /// The identity when the pass began.
    pub(super) identity: &'a Identity,
    /// Why that identity is not trusted, if it is not.
    pub(super) distrust: Option<String>,
    pub(super) budget: &'a Budget,
    pub(super) has_refused: Cell<bool>,
}

impl Gate<'_> {
    /// Returns whether the pass may delete `count` files now, and reports a failure if not.
    pub(crate) async fn allows(&self, report: &Report, count: usize) -> bool {
        if count == 0 {
            return true;
        }
        let Err(fault) = self.check(count).await else { return true };
        report.fail(Fault::new(fault.kind, format!("nothing was deleted: {}", fault.detail)));
        self.has_refused.set(true);
        false
    }

    #[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
    async fn check(&self, count: usize) -> Result<(), Fault> {
        let conflict = |reason: String| Fault::new(Kind::Conflict, reason);
        if let Some(reason) = &self.distrust {
            return Err(conflict(format!("{reason}; files kept: {count}; {}", remedy(true))));
        }
        let now = self.locations.identify().await?;
        if now != *self.identity {
            return Err(conflict(self.locations.describe_change(self.identity, &now)));
        }
        self.budget.take(count, Instant::now()).map_err(conflict)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::{Budget, WINDOW};

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
    fn the_limit_spans_passes_for_an_hour() {
        let (budget, start) = (Budget::new(Some(3)), Instant::now());
        assert!(budget.take(4, start).is_err());
        assert!(budget.take(2, start).is_ok());
        assert!(budget.take(2, start + WINDOW / 2).is_err());
        assert!(budget.take(1, start + WINDOW / 2).is_ok());
        assert!(budget.take(3, start + WINDOW).is_err());
        assert!(budget.take(2, start + WINDOW).is_ok());
    }
}
