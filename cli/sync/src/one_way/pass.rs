//! Gathers what the planner must know just before a pass of `sync --watch` deletes.
//!
//! A single sync trusts any local source that has files. A watch runs while a replaced source is being
//! refilled, so it also requires the identity that it recorded. It applies `--max-delete` across
//! passes, because a mass deletion reaches it in small batches.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

use cli_plan::backlog::Tick;
use cli_plan::one_way::SyncState;
use cli_transfer::scope::Scope;
use protocol_base::Fault;

use super::Route;
use super::identity::Identity;
use super::interim::Interims;
use super::ledger::Index;
use crate::watch::Queue;

/// The period to which `--max-delete` applies.
const WINDOW: Duration = Duration::from_secs(3600);

/// Says how to accept a source that a guard has refused.
pub(crate) const fn remedy(is_watch: bool) -> &'static str {
    match is_watch {
        true => {
            "if that is intended, run the same sync once with --trust-source and without --watch"
        }
        false => "if that is intended, add --trust-source",
    }
}

/// The recent deletions of a watch.
#[derive(Debug)]
pub(crate) struct Budget {
    limit: Option<usize>,
    /// Batches of deletions, oldest first. Their counts add up to at most `limit`.
    recent: RefCell<VecDeque<(Instant, usize)>>,
}

impl Budget {
    pub(crate) fn new(limit: Option<usize>) -> Self {
        Self { limit, recent: RefCell::default() }
    }

    /// Returns the number of deletions in the last hour.
    fn used(&self, now: Instant) -> usize {
        let mut recent = self.recent.borrow_mut();
        recent.retain(|(at, _)| now.duration_since(*at) < WINDOW);
        recent.iter().map(|(_, count)| count).sum()
    }

    fn charge(&self, count: usize, now: Instant) {
        if self.limit.is_some() && count > 0 {
            self.recent.borrow_mut().push_back((now, count));
        }
    }
}

/// What `--watch` adds to one run of a sync.
#[derive(Debug)]
pub struct Pass<'a> {
    pub(crate) route: Route<'a>,
    pub(crate) queue: &'a Queue,
    pub(crate) interims: &'a Interims,
    pub(crate) index: Option<&'a Index>,
    pub(crate) started: Tick,
    /// The paths to sync, or `None` for all.
    pub(crate) scope: Option<&'a Scope>,
    /// Set by a partial pass that leaves a decision to a full one.
    pub(crate) needs_rescan: Cell<bool>,
    /// The identity when the pass began.
    pub(crate) identity: &'a Identity,
    /// Why the sides are not trusted, if they are not.
    pub(crate) distrust: RefCell<Option<String>>,
    pub(crate) budget: &'a Budget,
    /// The deletions of this pass so far.
    pub(crate) charged: Cell<usize>,
}

#[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
impl Pass<'_> {
    /// Records what the pass has stored, and returns the deletions that must wait for other passes.
    pub(crate) fn settle<'a>(&self, state: &SyncState<'a>, with_descendants: bool) -> Vec<&'a str> {
        let Some(scope) = self.scope else { return self.queue.settle(state, None, self.started) };
        let covers = |path: &str| match with_descendants {
            true => scope.contains(path),
            false => scope.paths.contains(path),
        };
        self.queue.settle(state, Some(&covers), self.started)
    }

    pub(crate) async fn is_side_replaced(&self) -> Result<bool, Fault> {
        let now = self.route.identify().await?;
        let mut distrust = self.distrust.borrow_mut();
        if now != *self.identity {
            distrust.get_or_insert_with(|| self.route.describe_change(self.identity, &now));
        }
        Ok(distrust.is_some())
    }

    pub(crate) fn describe_replacement(&self) -> String {
        self.distrust.borrow().clone().unwrap_or_default()
    }

    /// Returns how many files the whole pass may delete.
    pub(crate) fn deletions_max(&self) -> Option<usize> {
        let by_others = self.budget.used(Instant::now()).saturating_sub(self.charged.get());
        Some(self.budget.limit?.saturating_sub(by_others))
    }

    pub(crate) fn charge(&self, count: usize) {
        self.charged.update(|charged| charged + count);
        self.budget.charge(count, Instant::now());
    }

    pub(crate) fn describe_limit(&self, waiting: usize) -> String {
        let limit = self.budget.limit.unwrap_or_default();
        let used = self.budget.used(Instant::now());
        format!(
            "the limit is --max-delete {limit} an hour (already deleted: {used}, waiting: {waiting}); to delete them now, run the same sync once with a higher limit and without --watch"
        )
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
        budget.charge(2, start);
        budget.charge(1, start + WINDOW / 2);
        assert_eq!(budget.used(start + WINDOW / 2), 3);
        assert_eq!(budget.used(start + WINDOW), 1);
        assert_eq!(budget.used(start + WINDOW * 2), 0);
    }
}
