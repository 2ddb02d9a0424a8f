//! Says how much of a short space the trash and old versions hold, and how to free it.

use protocol_base::byte_count::format as bytes;
use protocol_metadata::metadata::query::{HistoryBytes, HistoryCount};

use super::Severity::Warning;
use super::text::{duration_text, shell_word};
use super::{Check, Concern, Facts, Finding};
use crate::Status;

/// Less is not worth deleting.
const WORTHWHILE_BYTES_MIN: u64 = 1 << 20;

/// A longer wait for space deserves the way to shorten it.
const GRACE_MS_MAX: u64 = 60_000;

/// The advice unless the trash is known to hold enough already.
const DELETE_FILES: &str = "delete files, and then remove those from the trash";

/// The space that the cluster's history takes.
#[derive(Clone, Debug, Default)]
pub struct Reclaimable {
    pub count: HistoryCount,
    pub grace_ms: u64,
}

/// Returns whether an assessed status has a shortage of space that deleting files would ease. The finding for any
/// other shortage has its disk as the subject.
#[must_use]
pub fn lacks_space(status: &Status) -> bool {
    let topics = status.findings.iter().flatten().filter_map(Finding::topic);
    topics.into_iter().any(|topic| topic.concern == Concern::Space && topic.item.is_empty())
}

/// Returns each kind of history that is worth deleting, with its size, and the command that deletes it.
fn parts(held: HistoryBytes, bucket: &str) -> Vec<(String, String)> {
    let kinds = [
        ("the trash", held.trash, "--deleted"),
        ("old versions", held.old_versions, "--old-versions"),
    ];
    let kinds = kinds.into_iter().filter(|(_, size, _)| *size >= WORTHWHILE_BYTES_MIN);
    let describe = |(kind, size, option)| {
        (format!("{kind} ({})", bytes(size)), format!("`shoal rm {option} -r {bucket}`"))
    };
    kinds.map(describe).collect()
}

/// Returns `delete the trash (2 GiB) for good with COMMAND`, unless there is too little history.
fn deletion(held: HistoryBytes, bucket: &str) -> Option<String> {
    let (kinds, commands): (Vec<_>, Vec<_>) = parts(held, bucket).into_iter().unzip();
    let (kinds, commands) = (kinds.join(" and "), commands.join(" and "));
    (!kinds.is_empty()).then(|| format!("delete {kinds} for good with {commands}"))
}

impl Reclaimable {
    pub(super) fn of(facts: &Facts) -> Option<&Self> {
        facts.reclaimable.as_ref()?.as_ref().ok()
    }

    /// Returns the clause for the status sentence.
    pub(super) fn deletion(&self) -> Option<String> {
        deletion(self.count.total, "BUCKET")
    }

    /// Returns how to free space, in a clause that names no bucket and that every user may read.
    #[must_use]
    pub fn advice(&self) -> String {
        let wait =
            format!("space returns after the grace period of {}", duration_text(self.grace_ms));
        let Some(deletion) = self.deletion() else {
            return format!("{DELETE_FILES}; {wait}");
        };
        let partial = if self.count.is_complete() { "" } else { ", and more may be found" };
        format!("{deletion} (`shoal doctor` shows an administrator the buckets{partial}); {wait}")
    }
}

/// Returns the last step of a remedy for a shortage of space.
pub(super) fn advice(facts: &Facts) -> String {
    Reclaimable::of(facts).map_or(DELETE_FILES.into(), Reclaimable::advice)
}

/// Names the buckets whose history takes the most space.
pub(super) fn check(check: &mut Check, status: &Status, facts: &Facts) {
    let Some(Reclaimable { count, grace_ms }) = check.read(&facts.reclaimable) else { return };
    let mut wait = format!("The space returns {} later", duration_text(*grace_ms));
    if *grace_ms > GRACE_MS_MAX {
        wait += &format!(
            ". To get it sooner, run `shoal cluster config --grace 1m` first and `shoal cluster config --grace {}s` afterwards; files that are deleted in between may be gone for good after a minute",
            grace_ms.div_ceil(1000)
        );
    }
    if status.gc_paused {
        wait += ". Nothing is freed while garbage collection is paused";
    }
    for (bucket, held) in &count.largest {
        let Some(deletion) = deletion(*held, &shell_word(bucket.as_str())) else { continue };
        let size = bytes(held.total());
        let message = format!("bucket {bucket} holds up to {size} in its trash and old versions");
        let remedy = format!("Add space, or {deletion}. {wait}.");
        check.report(Warning, message, &remedy).about(bucket.as_str());
    }
}
