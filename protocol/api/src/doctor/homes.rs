//! Reports buckets that people would take for a home, although other users can read them.

use super::Severity::Warning;
use super::{Check, Facts};
use crate::Status;

/// Buckets that are reported at a time. Fixing one brings up the next.
const REPORTED_MAX: usize = 10;

pub(super) fn check(check: &mut Check, _: &Status, facts: &Facts) {
    for (bucket, user) in check.read(&facts.false_homes).into_iter().flatten().take(REPORTED_MAX) {
        let (name, owner) = (&bucket.name, &bucket.owner);
        let hide = format!("shoal bucket set {name} --private");
        let (problem, remedy) = if owner == user {
            ("every unrestricted user can read it".to_owned(), format!("Run `{hide}`."))
        } else {
            let remedy = format!(
                "If its files are meant for {user}, run `{hide} --owner={user} --home`. Otherwise run \
                 `{hide}`, and ask {owner} to move them and to remove the bucket."
            );
            (format!("it belongs to {owner}, who can read what is put there"), remedy)
        };
        let message = format!("bucket {name} looks like the home of {user}, but {problem}");
        check.report(Warning, message, &remedy).about(name.as_str());
    }
}
