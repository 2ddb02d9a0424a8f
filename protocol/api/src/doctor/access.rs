//! Reports the access that accounts and keys still have from the defaults of earlier versions.

use super::Severity::Warning;
use super::{Check, Facts};
use crate::Status;

/// Buckets that one finding names.
const NAMED_MAX: usize = 5;

pub(super) fn check(check: &mut Check, _: &Status, facts: &Facts) {
    let Some(access) = check.read(&facts.wide_access) else { return };
    for (user, buckets) in &access.readers {
        let mut names: Vec<_> = buckets.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        names.extend((buckets.len() > NAMED_MAX).then(|| "and more".to_owned()));
        let message = format!("{user} can read buckets without a grant: {}", names.join(", "));
        let remedy = format!(
            "Run `shoal user set {user} --restricted`. To keep a bucket readable, first run \
             `shoal grant BUCKET --user {user} --read`."
        );
        check.report(Warning, message, &remedy).about(user.as_str());
    }
    for key in &access.keys {
        let (id, label) = (key.id, key.label.as_str());
        let message = format!("key {id} {label:?} of {} has an administrator's powers", key.user);
        let remedy = format!(
            "Give the device or application a new key, and then run `shoal key revoke {id}`."
        );
        check.report(Warning, message, &remedy).about(&id.to_string());
    }
}
