//! Tells the user about each bucket that this process creates, whichever request created it.

use std::collections::BTreeSet;
use std::time::Duration;

use cli_base::{human, output};
use parking_lot::Mutex;
use protocol_api::doctor::text::shell_word;
use protocol_api::{CREATED_BUCKET_HEADER, CreatedBucket, NOT_HOME_HEADER};
use reqwest::header::HeaderMap;

const DAY_MS: u64 = 86_400_000;

/// Prints a notice if a response reports a new bucket, or one that could be taken for the home.
pub(crate) fn notice_in(headers: &HeaderMap) {
    let value = headers.get(CREATED_BUCKET_HEADER);
    if let Some(created) = value.and_then(|value| serde_json::from_slice(value.as_bytes()).ok()) {
        announce(&created);
    }
    if let Some(name) = headers.get(NOT_HOME_HEADER).and_then(|value| value.to_str().ok()) {
        let text = format!(
            "{name} is not your home, so other users may read it; `shoal home --create` names yours"
        );
        warn_once(name, &text);
    }
}

/// Prints the notice about a new bucket.
pub fn announce(bucket: &CreatedBucket) {
    warn_once(&bucket.name, &notice(bucket));
}

/// Prints one notice for each bucket, although many writes report it.
fn warn_once(bucket: &str, text: &str) {
    static ANNOUNCED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if ANNOUNCED.lock().insert(bucket.to_owned()) {
        output::warning(text);
    }
}

fn notice(bucket: &CreatedBucket) -> String {
    let CreatedBucket { name, trash_period_ms, .. } = bucket;
    let readers = match (&bucket.home_of, bucket.is_home) {
        (Some(user), _) => {
            format!("{name}, the home of {user}, which only they and the administrators can read")
        }
        (None, true) => format!("your home {name}, which only you and the administrators can read"),
        (None, false) if bucket.private => format!("private bucket {name}"),
        (None, false) => {
            format!("bucket {name}, which all unrestricted users can read, unlike a home")
        }
    };
    let days = trash_period_ms / DAY_MS;
    let period = match trash_period_ms.is_multiple_of(DAY_MS) {
        true => human::count(days, "day"),
        false => protocol_base::duration::format(Duration::from_millis(*trash_period_ms)),
    };
    let (unsearched, flag) = match bucket.index_contents {
        Some(false) => (". Search skips its text", "--index-contents true"),
        Some(true) | None if days == 30 => ("", "--keep-deleted 90d"),
        Some(true) | None => ("", "--keep-deleted 30d"),
    };
    let set = format!("shoal bucket set {}", shell_word(name));
    let privacy = match bucket.is_home || bucket.private {
        true => String::new(),
        false => format!(". To make it private, run `{set} --private`"),
    };
    format!(
        "created {readers}. It keeps deleted files for {period}{unsearched}; to change that, run \
         `{set} {flag}`{privacy}"
    )
}
