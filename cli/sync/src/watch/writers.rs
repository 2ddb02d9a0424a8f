//! Tracks which files of a watched directory are open for writing, and when to upload them anyway.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli_plan::two_way::ignore::download_name;

use super::schedule::SETTLE_TIMES_MAX;

/// The most open files to track. Others are uploaded once they have settled.
const FILES_MAX: usize = 10_000;
/// After this many upload intervals, an hour by default, a file is not expected to close any more.
const OVERDUE_INTERVALS: u32 = 120;

/// The state of a file that is open for writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenFile {
    Waiting,
    /// It is time for an interim version.
    Due,
    /// The same, even if that replaces the only finished version.
    Overdue,
}

#[derive(Clone, Copy, Debug)]
struct Writer {
    opened: Instant,
    next_upload: Instant,
}

#[derive(Debug)]
pub(super) struct Writers {
    /// The time between uploads of an open file.
    interval: Duration,
    files: BTreeMap<String, Writer>,
}

impl Writers {
    pub(super) fn new(settle: Duration) -> Self {
        Self { interval: settle * SETTLE_TIMES_MAX, files: BTreeMap::new() }
    }

    pub(super) fn open(&mut self, path: &str, now: Instant) {
        if self.files.len() < FILES_MAX {
            let writer = Writer { opened: now, next_upload: now + self.interval };
            self.files.entry(path.to_owned()).or_insert(writer);
        }
    }

    pub(super) fn close(&mut self, path: &str) {
        self.files.remove(path);
    }

    /// Moves the writers of a file, or of the files in a directory.
    pub(super) fn rename(&mut self, from: &str, to: &str) {
        self.close(to);
        let below = self.files.range(format!("{from}/")..format!("{from}0"));
        let moved: Vec<String> = below.map(|(path, _)| path.clone()).collect();
        for path in moved.iter().map(String::as_str).chain([from]) {
            if let Some(writer) = self.files.remove(path) {
                self.files.insert(format!("{to}{}", &path[from.len()..]), writer);
            }
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.files.retain(|path, _| keep(path));
    }

    /// Returns `None` unless the file is open.
    pub(super) fn next_upload(&self, path: &str) -> Option<Instant> {
        self.files.get(path).map(|writer| writer.next_upload)
    }

    /// Returns the open files of a pass, and starts a new interval for those that are due.
    pub(super) fn take(
        &mut self,
        is_in_pass: impl Fn(&str) -> bool,
        now: Instant,
    ) -> BTreeMap<String, OpenFile> {
        let mut states = BTreeMap::new();
        for (path, writer) in self.files.iter_mut().filter(|(path, _)| is_in_pass(path)) {
            let mut state = OpenFile::Waiting;
            if writer.next_upload <= now {
                writer.next_upload = now + self.interval;
                let is_overdue = writer.opened + self.interval * OVERDUE_INTERVALS <= now;
                // A part of a download is of no use, however long the rest takes.
                if download_name(path).is_none() {
                    state = if is_overdue { OpenFile::Overdue } else { OpenFile::Due };
                }
            }
            states.insert(path.clone(), state);
        }
        states
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{OpenFile, Writers};

    #[test]
    fn an_open_file_is_due_once_per_interval_under_its_latest_name() {
        let start = Instant::now();
        let mut writers = Writers::new(Duration::from_secs(1));
        writers.open("old/log", start);
        writers.rename("old", "new");
        for (seconds, expected) in [
            (59, OpenFile::Waiting),
            (60, OpenFile::Due),
            (119, OpenFile::Waiting),
            (7200, OpenFile::Overdue),
        ] {
            let states = writers.take(|_| true, start + Duration::from_secs(seconds));
            assert_eq!(states, [("new/log".to_owned(), expected)].into());
        }
        writers.rename("finished", "new/log");
        assert_eq!(writers.next_upload("new/log"), None);
    }

    #[test]
    fn an_open_download_is_never_due() {
        let start = Instant::now();
        let mut writers = Writers::new(Duration::from_secs(1));
        writers.open("film.part", start);
        let states = writers.take(|_| true, start + Duration::from_secs(7200));
        assert_eq!(states["film.part"], OpenFile::Waiting);
    }
}
