//! Shows a desktop notification when a folder needs its user, once for each cause.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use cli_base::notification::show;
use cli_base::output;
use cli_sync::two_way::status::{Activity, FolderStatus};
use cli_transfer::is_transient;
use protocol_base::Fault;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// For how many checks a cause must last. Even a stop may pass by itself.
const CHECKS_URGENT: u32 = 2;
/// The same for a cause that usually passes by itself: a quarter of an hour.
const CHECKS_PATIENT: u32 = 300;
/// The delay after a failure. The service may have started before the desktop.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The most conflict copies to tell apart.
const COPIES_MAX: u64 = 10_000;

/// A kind of problem and its subject, such as a path. An empty subject stands for the kind as a
/// whole, which can last while its subjects change.
type Cause = (String, String);

/// Follows a folder's status until it is dropped. `error` is why its sync cannot start.
pub(super) async fn notify_forever(directory: &Path, error: &RefCell<Option<Fault>>) {
    let mut ages = BTreeMap::<Cause, u32>::new();
    let mut shown = BTreeSet::<Cause>::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let status = FolderStatus::read(directory);
        let causes = causes(&status, error.borrow().as_ref());
        ages.retain(|cause, _| causes.contains_key(cause));
        // An outage, a restart or a retry hides a cause without ending it.
        let is_settled = matches!(status.activity, Activity::UpToDate | Activity::Incomplete);
        if status.is_running && (is_settled || status.is_partly_stopped()) {
            shown.retain(|cause| causes.contains_key(cause));
        }
        let mut due = Vec::new();
        for (cause, (checks, text)) in causes {
            let age = ages.entry(cause.clone()).or_default();
            *age = age.saturating_add(1);
            if *age >= checks && !shown.contains(&cause) {
                due.push((cause, text));
            }
        }
        // Causes of one kind that arise together share a notification.
        for batch in due.chunk_by(|(one, _), (other, _)| one.0 == other.0) {
            let mut body = format!("{}: {}", directory.display(), batch[0].1);
            let subjects = batch.iter().filter(|((_, subject), _)| !subject.is_empty()).count();
            if subjects > 1 {
                body += &format!(" (and {} more; run `shoal folder ls`)", subjects - 1);
            }
            if !show(&output::plain(&body)).await {
                sleep(RETRY_DELAY).await;
                break;
            }
            shown.extend(batch.iter().map(|(cause, _)| cause.clone()));
        }
    }
}

/// Returns each cause, with the number of checks for which it must last and its text.
fn causes(status: &FolderStatus, error: Option<&Fault>) -> BTreeMap<Cause, (u32, String)> {
    let is_stopped = status.activity == Activity::Stopped && !status.is_partly_stopped();
    let error = error.filter(|fault| !status.is_running && !is_transient(fault));
    let stop = error.map(|it| &it.detail).or(status.problem.as_ref().filter(|_| is_stopped));
    let lacks_room = status.waiting.iter().any(|it| it.reason.starts_with("no-room"));
    let mut causes = BTreeMap::new();
    let mut add = |kind: &str, subject: &str, checks: u32, text: &str| {
        causes.entry((kind.to_owned(), subject.to_owned())).or_insert((checks, text.to_owned()));
    };
    if let Some(text) = stop {
        add("stop", "", CHECKS_URGENT, text);
    }
    for text in status.errors.iter().filter(|_| !lacks_room) {
        add("error", "", CHECKS_PATIENT, text);
        add("error", text, CHECKS_PATIENT, text);
    }
    let conflict = "edits conflicted, and both were kept";
    for copy in &status.conflicts {
        add("conflict", copy, CHECKS_URGENT, &format!("{conflict}; see {copy}"));
    }
    // The status names only the first copies, so a number stands for each further one.
    for number in status.conflicts.len() as u64..status.conflict_count.min(COPIES_MAX) {
        add("conflict", &format!("~{number}"), CHECKS_URGENT, conflict);
    }
    // The status keeps a move for days, and each start of the service would show it again.
    for notice in status.moves.iter().filter(|it| it.is_within(Duration::from_hours(1))) {
        add("move", &notice.message, CHECKS_URGENT, &notice.message);
    }
    for group in &status.waiting {
        let checks = if group.needs_person { CHECKS_URGENT } else { CHECKS_PATIENT };
        add(&group.reason, "", checks, &group.message);
        // A group's id changes with every path that joins it, but its first path rarely does.
        if let Some(path) = group.paths.first() {
            add(&group.reason, path, checks, &group.message);
        }
    }
    causes
}
