//! Keeps `--delete` from removing the old name of a file whose new name could not be transferred.
//!
//! A sync sees a rename as a new file and an extraneous one. It cannot prove that they belong
//! together without reading both, so it goes by their size.

use std::cell::RefCell;
use std::collections::BTreeSet;

use protocol::Fault;

use crate::transfer::report::Report;

/// The sizes of the files that one pass failed to transfer.
#[derive(Debug, Default)]
pub(super) struct FailedSizes(RefCell<BTreeSet<u64>>);

impl FailedSizes {
    pub(super) fn insert(&self, size: u64) {
        // An empty file has no content to lose.
        if size > 0 {
            self.0.borrow_mut().insert(size);
        }
    }

    /// Records the size of a transfer if it failed, and returns its outcome.
    pub(super) fn record(&self, size: u64, outcome: Result<(), Fault>) -> Result<(), Fault> {
        outcome.inspect_err(|_| self.insert(size))
    }

    /// Returns whether an extraneous file may be deleted, and reports it as skipped if not.
    pub(super) fn allows_deleting(&self, report: &Report, path: &str, size: u64) -> bool {
        let is_kept = self.0.borrow().contains(&size);
        if is_kept {
            let reason = "a file of the same size failed to transfer, and this may be its old name";
            report.skip(&format_args!("deleting {path}"), reason);
        }
        !is_kept
    }
}
