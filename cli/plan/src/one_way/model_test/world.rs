//! The two sides of a modelled sync, and what users and faults do to them.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::{Cid, Codec, Prng};

use crate::backlog::Backlog;
use crate::one_way::Doubt;

pub(super) const PATHS: [&str; 7] = ["a", "b", "c", "d", "d/x", "e", "f"];

pub(super) type Files = BTreeMap<&'static str, ModelFile>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ModelFile {
    /// Stays the same across edits and renames.
    pub(super) id: u64,
    pub(super) renames: u64,
    pub(super) cid: Cid,
    pub(super) size: u64,
    pub(super) labels: u64,
    pub(super) has_customer_key: bool,
    pub(super) is_open: bool,
}

#[derive(Debug, Default)]
pub(super) struct ModelSide {
    pub(super) is_remote: bool,
    pub(super) files: Files,
    /// Lost objects, or local files whose reads fail.
    pub(super) unreadable: BTreeSet<Cid>,
}

pub(super) struct World {
    pub(super) random: Prng,
    pub(super) source: ModelSide,
    pub(super) destination: ModelSide,
    /// What the user last put in the source, which has something older while there is a `doubt`.
    pub(super) intended: Files,
    pub(super) doubt: Option<Doubt>,
    backup: Files,
    pub(super) trust_source: bool,
    pub(super) quota: Option<u64>,
    pub(super) has_faults: bool,
    /// For each file id, the latest rename that has reached the destination.
    pub(super) stored_renames: BTreeMap<u64, u64>,
    pub(super) is_watch: bool,
    pub(super) backlog: Backlog,
    pub(super) pending: BTreeSet<String>,
    pub(super) needs_rescan: bool,
    /// A watch begins with a full pass.
    pub(super) is_starting: bool,
}

/// Returns the path that a file system cannot have together with `path`.
pub(super) fn rival(path: &str) -> &'static str {
    match path {
        "d" => "d/x",
        "d/x" => "d",
        _ => "",
    }
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: Prng::new(seed),
            source: ModelSide { is_remote: seed % 3 != 1, ..ModelSide::default() },
            destination: ModelSide { is_remote: seed % 3 != 2, ..ModelSide::default() },
            intended: Files::new(),
            doubt: None,
            backup: Files::new(),
            trust_source: false,
            quota: None,
            has_faults: true,
            stored_renames: BTreeMap::new(),
            is_watch: seed % 2 == 1,
            backlog: Backlog::default(),
            pending: BTreeSet::new(),
            needs_rescan: false,
            is_starting: true,
        }
    }

    fn path(&mut self) -> &'static str {
        PATHS[self.random.index(PATHS.len()).unwrap()]
    }

    fn new_file(&mut self) -> ModelFile {
        let id = self.random.next_u64();
        ModelFile {
            id,
            renames: 0,
            cid: Cid::of(Codec::Raw, &id.to_be_bytes()),
            size: 1 + self.random.below(4),
            labels: 0,
            has_customer_key: self.source.is_remote && self.random.chance(1, 30),
            is_open: self.is_watch && !self.source.is_remote && self.random.chance(1, 5),
        }
    }

    fn notify(&mut self, path: &str) {
        self.backlog.change(path);
        self.pending.insert(path.to_owned());
    }

    fn put(&mut self, path: &'static str, file: ModelFile) {
        if self.source.files.remove(rival(path)).is_some() {
            self.notify(rival(path));
        }
        self.source.files.insert(path, file);
        self.notify(path);
    }

    /// Creates, edits, relabels, closes, renames or deletes a file of the source.
    pub(super) fn edit(&mut self) {
        if self.doubt.is_some() {
            return;
        }
        let path = self.path();
        let new = self.new_file();
        match (self.source.files.remove(path), self.random.below(6)) {
            (None, _) => self.put(path, new),
            (Some(old), 0 | 1) => {
                self.put(path, ModelFile { id: old.id, renames: old.renames, ..new })
            }
            (Some(old), 2) => self.put(path, ModelFile { labels: new.id, is_open: false, ..old }),
            (Some(old), 3 | 4) => {
                let to = self.path();
                self.backlog.moves(&[path], &[to]);
                self.notify(path);
                self.put(to, ModelFile { renames: old.renames + 1, ..old });
            }
            (Some(_), _) => self.notify(path),
        }
        self.intended = self.source.files.clone();
    }

    /// Starts or ends a fault.
    pub(super) fn disturb(&mut self) {
        let path = self.path();
        match self.random.below(16) {
            0 => self.source.unreadable.extend(self.source.files.get(path).map(|it| it.cid)),
            1 | 2 => {
                self.destination
                    .unreadable
                    .extend(self.destination.files.get(path).map(|it| it.cid));
                self.needs_rescan = true;
            }
            3 => self.quota = Some(self.random.below(16)),
            4 | 5 => self.quota = None,
            6 | 7 => self.backup = self.source.files.clone(),
            8 if self.source.is_remote && self.doubt.is_none() => {
                let doubts = [Doubt::Stale, Doubt::Recovered, Doubt::Replaced];
                self.doubt = Some(doubts[self.random.index(doubts.len()).unwrap()]);
                self.source.files = self.backup.clone();
                self.backlog.lose_track();
            }
            9..12 => self.end_doubt(),
            12 if self.destination.is_remote && self.random.chance(1, 4) => {
                let file = ModelFile { has_customer_key: true, ..self.new_file() };
                self.destination.files.entry(path).or_insert(file);
            }
            _ => {}
        }
    }

    /// The quorum returns, or the user accepts the older source.
    fn end_doubt(&mut self) {
        match self.doubt {
            None => return,
            Some(Doubt::Stale) => {
                self.source.files = self.intended.clone();
                self.doubt = None;
            }
            Some(_) => {
                self.intended = self.source.files.clone();
                self.trust_source = true;
            }
        }
        self.backlog.lose_track();
        self.needs_rescan = true;
    }

    pub(super) fn end_faults(&mut self) {
        self.end_doubt();
        self.has_faults = false;
        self.quota = None;
        self.source.unreadable.clear();
        self.destination.files.retain(|_, file| !file.has_customer_key);
        for (path, file) in self.source.files.clone() {
            if file.has_customer_key || file.is_open {
                self.put(path, ModelFile { has_customer_key: false, is_open: false, ..file });
            }
        }
    }

    /// Returns the paths of the next run, or `None` for all. A watch may split them in any way.
    pub(super) fn next_scope(&mut self) -> Option<BTreeSet<String>> {
        let is_starting = std::mem::take(&mut self.is_starting);
        if !self.is_watch
            || is_starting
            || self.trust_source
            || (self.needs_rescan && !self.fails(2))
        {
            self.needs_rescan = false;
            self.pending.clear();
            return None;
        }
        let (later, now) =
            std::mem::take(&mut self.pending).into_iter().partition(|_| self.fails(2));
        self.pending = later;
        Some(now)
    }

    pub(super) fn fails(&mut self, one_in: u64) -> bool {
        self.has_faults && self.random.chance(1, one_in)
    }
}
