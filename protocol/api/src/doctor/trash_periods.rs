//! Reports the buckets whose trash lasts only as long as the cluster's grace period.

use super::Severity::Warning;
use super::{Check, Facts};
use crate::Status;

pub(super) fn check(check: &mut Check, _: &Status, facts: &Facts) {
    for name in check.read(&facts.short_trash).into_iter().flatten() {
        let message = format!(
            "bucket {name} keeps deleted files only for the cluster's grace period, by default an hour"
        );
        let remedy = format!(
            "Run `shoal bucket set {name} --keep-deleted 30d`, or give another period there. Deleted \
             files take up space for that long."
        );
        check.report(Warning, message, &remedy).about(name.as_str());
    }
}
