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
pub(crate) struct Seen(LruCache<(Program, String), Cid>);

impl Default for Seen {
    fn default() -> Self {
        Self(LruCache::sparse(ENTRIES_MAX))
    }
}

impl Seen {
    pub(crate) fn note_read(&mut self, program: Program, path: &str, cid: Cid) {
        if program != ANY {
            self.0.put((program, path.to_owned()), cid);
        }
    }

    pub(crate) fn note_write(&mut self, program: Program, path: &str, cid: Cid) {
        self.note_read(program, path, cid);
        self.0.put((ANY, path.to_owned()), cid);
    }

    /// Returns whether another computer has written `current` since the program saw that path.
    pub(crate) fn has_missed(&self, program: Program, path: &str, current: Cid) -> bool {
        let seen = |program| self.0.peek(&(program, path.to_owned())).copied();
        seen(program).is_some_and(|seen| seen != current) && seen(ANY) != Some(current)
    }

    pub(crate) fn copy_folder(&mut self, from: &str, to: &str) {
        let copies = self.0.iter().rev().filter_map(|((program, path), cid)| {
            Some(((*program, format!("{to}{}", path.strip_prefix(from)?)), *cid))
        });
        for (key, cid) in Vec::from_iter(copies) {
            self.0.put(key, cid);
        }
    }
}
