//! The content that each program last read or wrote at a path. An editor's save is based on it.

use std::num::NonZeroUsize;

use lru::LruCache;
use protocol_base::Cid;
use protocol_metadata::metadata::files::is_scratch_for;

use super::{BaseName, Entry, NANOS_PER_SECOND, parent};

/// A process id.
pub(crate) type Program = u32;

/// Stands for all programs of this computer.
const ANY: Program = 0;
const ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(16_384).expect("it is not zero");
/// A program knows a changed file only this long after it has read it. Editors read a file for a backup just before they replace it.
const READ_DELAY_NANOS: i64 = 10 * NANOS_PER_SECOND;
/// How long after a deletion or a lock a program's write still belongs to it.
const SAVE_NANOS_MAX: i64 = 120 * NANOS_PER_SECOND;
/// How many of a program's latest files a temporary file may belong to.
const RECENT_FILES_MAX: usize = 64;

#[derive(Clone, Copy, Debug)]
struct View {
    content: Cid,
    /// The time from which the program knows that content.
    known_from: i64,
}

#[derive(Clone, Copy, Debug)]
struct Deletion {
    program: Program,
    at: i64,
    /// The deleted version, if the program had seen only an earlier one.
    unseen: Option<Entry>,
}

#[derive(Debug)]
pub(crate) struct Seen {
    contents: LruCache<(Program, String), View>,
    deletions: LruCache<String, Deletion>,
    locked_at: LruCache<Program, i64>,
    /// The version that any program last opened or wrote at a path, unless this mount has removed that name.
    versions: LruCache<String, u64>,
}

impl Default for Seen {
    fn default() -> Self {
        Self {
            contents: LruCache::sparse(ENTRIES_MAX),
            deletions: LruCache::sparse(ENTRIES_MAX),
            locked_at: LruCache::sparse(ENTRIES_MAX),
            versions: LruCache::sparse(ENTRIES_MAX),
        }
    }
}

impl Seen {
    pub(crate) fn note_read(&mut self, program: Program, path: &str, content: Cid, now: i64) {
        let has_locked = self.locked_at.peek(&program).is_some_and(|at| now - at < SAVE_NANOS_MAX);
        if has_locked || !self.has_missed(program, path, content, now) {
            self.note_known(program, path, content);
        } else if let Some(view) = self.contents.get_mut(&(program, path.to_owned()))
            && view.content != content
        {
            *view = View { content, known_from: now.saturating_add(READ_DELAY_NANOS) };
        }
    }

    pub(crate) fn note_known(&mut self, program: Program, path: &str, content: Cid) {
        if program != ANY {
            self.contents.put((program, path.to_owned()), View { content, known_from: i64::MIN });
        }
    }

    pub(crate) fn note_write(&mut self, program: Program, path: &str, entry: Entry) {
        let content = entry.cid;
        self.note_version(path, Some(entry));
        self.note_known(program, path, content);
        self.contents.put((ANY, path.to_owned()), View { content, known_from: i64::MIN });
    }

    pub(crate) fn note_version(&mut self, path: &str, entry: Option<Entry>) {
        match entry {
            Some(entry) => self.versions.put(path.to_owned(), entry.version),
            None => self.versions.pop(path),
        };
    }

    /// Returns the files that a program has seen, and may be saving by writing to `path`.
    pub(crate) fn bases_of(&self, program: Program, path: &str) -> Vec<BaseName> {
        let own = self.contents.iter().filter(|((reader, _), _)| *reader == program);
        let recent = own.take(RECENT_FILES_MAX).map(|((_, file), _)| file.as_str());
        let beside =
            recent.filter(|file| parent(file) == parent(path) && is_scratch_for(path, file));
        let base = |file: &str| {
            Some(BaseName { version: *self.versions.peek(file)?, path: file.to_owned() })
        };
        std::iter::once(path)
            .chain(beside)
            .filter(|file| self.has_opened(program, file))
            .filter_map(base)
            .collect()
    }

    /// A program that takes a lock expects other writers, so its next reads count at once.
    pub(crate) fn note_lock(&mut self, program: Program, now: i64) {
        self.locked_at.put(program, now);
    }

    /// Returns whether another computer has written `current` since the program saw that path.
    pub(crate) fn has_missed(&self, program: Program, path: &str, current: Cid, now: i64) -> bool {
        let knows = |program| {
            let view = self.contents.peek(&(program, path.to_owned()))?;
            Some(view.content == current && view.known_from <= now)
        };
        knows(program) == Some(false) && knows(ANY) != Some(true)
    }

    pub(crate) fn has_opened(&self, program: Program, path: &str) -> bool {
        program != ANY && self.contents.contains(&(program, path.to_owned()))
    }

    pub(crate) fn note_deletion(
        &mut self,
        program: Program,
        path: &str,
        unseen: Option<Entry>,
        at: i64,
    ) {
        self.note_version(path, None);
        self.deletions.put(path.to_owned(), Deletion { program, at, unseen });
    }

    /// Returns the version that a program has just deleted without having seen it.
    pub(crate) fn deleted_unseen(&self, program: Program, path: &str, now: i64) -> Option<Entry> {
        self.deletions
            .peek(path)
            .filter(|it| it.program == program && now - it.at < SAVE_NANOS_MAX)?
            .unseen
    }

    /// Notes that a program gives a file this path. Returns whether another one has deleted its last file, so that this is no save.
    pub(crate) fn take_name(&mut self, program: Program, path: &str) -> bool {
        self.deletions.pop(path).is_some_and(|deletion| deletion.program != program)
    }

    pub(crate) fn forget(&mut self, program: Program) {
        let keys = self.contents.iter().map(|(key, _)| key).filter(|key| key.0 == program);
        for key in Vec::from_iter(keys.cloned()) {
            self.contents.pop(&key);
        }
    }

    pub(crate) fn copy_folder(&mut self, from: &str, to: &str) {
        let copies = self.contents.iter().rev().filter_map(|((program, path), view)| {
            Some(((*program, format!("{to}{}", path.strip_prefix(from)?)), *view))
        });
        for (key, view) in Vec::from_iter(copies) {
            self.contents.put(key, view);
        }
    }
}
