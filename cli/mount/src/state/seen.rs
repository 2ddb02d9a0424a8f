//! The content that each program last read or wrote at a path. An editor's save is based on it.

use std::num::NonZeroUsize;

use lru::LruCache;
use protocol_base::Cid;

/// A process id.
pub(crate) type Program = u32;

/// Stands for all programs of this computer.
const ANY: Program = 0;
const ENTRIES_MAX: NonZeroUsize = NonZeroUsize::new(16_384).expect("it is not zero");

#[derive(Debug)]
pub(crate) struct Seen {
    contents: LruCache<(Program, String), Cid>,
    deleted_by: LruCache<String, Program>,
}

impl Default for Seen {
    fn default() -> Self {
        Self { contents: LruCache::sparse(ENTRIES_MAX), deleted_by: LruCache::sparse(ENTRIES_MAX) }
    }
}

impl Seen {
    pub(crate) fn note_read(&mut self, program: Program, path: &str, cid: Cid) {
        if program != ANY {
            self.contents.put((program, path.to_owned()), cid);
        }
    }

    pub(crate) fn note_write(&mut self, program: Program, path: &str, cid: Cid) {
        self.note_read(program, path, cid);
        self.contents.put((ANY, path.to_owned()), cid);
    }

    /// Returns whether another computer has written `current` since the program saw that path.
    pub(crate) fn has_missed(&self, program: Program, path: &str, current: Cid) -> bool {
        let seen = |program| self.contents.peek(&(program, path.to_owned())).copied();
        seen(program).is_some_and(|seen| seen != current) && seen(ANY) != Some(current)
    }

    pub(crate) fn has_opened(&self, program: Program, path: &str) -> bool {
        program != ANY && self.contents.contains(&(program, path.to_owned()))
    }

    pub(crate) fn note_deletion(&mut self, program: Program, path: &str) {
        self.deleted_by.put(path.to_owned(), program);
    }

    /// Notes that a program gives a file this path. Returns whether another one has deleted its last file, so that this is no save.
    pub(crate) fn take_name(&mut self, program: Program, path: &str) -> bool {
        self.deleted_by.pop(path).is_some_and(|other| other != program)
    }

    pub(crate) fn forget(&mut self, program: Program) {
        let keys = self.contents.iter().map(|(key, _)| key).filter(|key| key.0 == program);
        for key in Vec::from_iter(keys.cloned()) {
            self.contents.pop(&key);
        }
    }

    pub(crate) fn copy_folder(&mut self, from: &str, to: &str) {
        let copies = self.contents.iter().rev().filter_map(|((program, path), cid)| {
            Some(((*program, format!("{to}{}", path.strip_prefix(from)?)), *cid))
        });
        for (key, cid) in Vec::from_iter(copies) {
            self.contents.put(key, cid);
        }
    }
}
