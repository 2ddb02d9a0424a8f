//! Reports buckets that people would take for a home, although other users can read them.

use super::Severity::Warning;
use super::{Check, Facts};
use crate::Status;

/// Buckets that are reported at a time. Fixing one brings up the next.
const REPORTED_MAX: usize = 10;

pub(super) fn check(check: &mut Check, _: &Status, facts: &Facts) {
    for (bucket, user) in check.read(&facts.false_homes).into_iter().flatten().take(REPORTED_MAX) {
        let (name, owner) = (&bucket.name, &bucket.owner);
        let mut message = format!(
            "bucket {name} looks like the home of {user}, but every unrestricted user can read it"
        );
        let mut remedy = format!("Run `shoal bucket set {name} --private`.");
        if owner != user {
            message.push_str(&format!(", and it belongs to {owner}"));
            remedy.push_str(&format!(
                " If its files are meant for {user}, run `shoal bucket set {name} --private --owner={user}` instead."
            ));
        }
        check.report(Warning, message, &remedy).about(name.as_str());
    }
}
