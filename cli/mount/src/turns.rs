//! Lets one task at a time work on a path. The turn of a folder includes everything in it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use tokio::sync::Notify;

use crate::state::{covers, is_folder};

#[derive(Debug, Default)]
pub(crate) struct Turns {
    taken: RefCell<BTreeSet<String>>,
    returned: Notify,
}

/// Dropping it ends the turn.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    turns: &'a Turns,
    paths: Vec<String>,
}

impl Turns {
    /// Waits until all paths are free at once, so that no order of them can deadlock.
    pub(crate) async fn take(&self, paths: &[&str]) -> Turn<'_> {
        loop {
            if let Some(turn) = self.try_take(paths) {
                return turn;
            }
            self.returned.notified().await;
        }
    }

    pub(crate) fn try_take(&self, paths: &[&str]) -> Option<Turn<'_>> {
        let mut taken = self.taken.borrow_mut();
        let is_busy = |path: &&str| {
            covers(&taken, path) || (is_folder(path) && taken.iter().any(|it| it.starts_with(path)))
        };
        if paths.iter().any(is_busy) {
            return None;
        }
        let paths = Vec::from_iter(paths.iter().map(|path| (*path).to_owned()));
        taken.extend(paths.iter().cloned());
        Some(Turn { turns: self, paths })
    }

    pub(crate) fn taken(&self) -> BTreeSet<String> {
        self.taken.borrow().clone()
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.turns.taken.borrow_mut().retain(|path| !self.paths.contains(path));
        self.turns.returned.notify_waiters();
    }
}
