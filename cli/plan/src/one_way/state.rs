//! The planner's input: the listings of both sides, and what the run has learned since.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::Cid;
use protocol_base::fault_injection::Bugs;

use crate::mass::changes_allowed;

/// What one side has at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed<'a> {
    Absent,
    /// The scan skipped or excluded the path, so it may hold anything.
    Ignored,
    File(ListedFile<'a>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedFile<'a> {
    pub size: u64,
    /// `None` for a local file, whose content is unknown until it is read.
    pub cid: Option<&'a Cid>,
    pub condition: Condition,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Readable,
    /// The destination lists the object, but cannot supply all of its blocks.
    Lost,
    /// A program is still writing the file.
    Unfinished,
    Uncopyable(Uncopyable),
}

/// Why no sync can bring a file to the other side. Its absence there is therefore not a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncopyable {
    CustomerKey,
    Tree,
    UnsafeKey,
    FolderName,
    NoPermission,
}

/// How the two files at a path differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    None,
    /// Only tags, the content type, user metadata, the mode or the modification time.
    Labels,
    Content,
}

/// How the work on a path ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathOutcome {
    Done,
    /// The source file is not ready, and a later pass will copy it.
    Postponed,
    Failed,
}

/// Everything that is known about one path.
#[derive(Clone, Copy, Debug)]
pub struct PathState<'a> {
    pub path: &'a str,
    pub source: Listed<'a>,
    pub destination: Listed<'a>,
    /// Whether the destination's file must go before another path can be written.
    pub is_obstacle: bool,
    pub difference: Option<Difference>,
    pub outcome: Option<PathOutcome>,
}

/// Why the source may lack changes that the destination has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// A peer without a quorum listed it.
    Stale,
    /// It is empty, and no earlier sync saw files in this bucket.
    Empty,
    /// It is not the bucket of the last sync.
    Replaced,
    /// Its cluster has been through a disaster recovery since the last sync.
    Recovered,
    /// It is a copy of the destination that was never completed.
    IncompleteCopy,
}

/// The result of [`super::Step::Inspect`].
#[derive(Clone, Debug)]
pub struct Inspection {
    /// The CIDs and sizes of the unstored objects that the source cannot read.
    pub lost: BTreeMap<Cid, u64>,
    pub doubt: Option<Doubt>,
}

/// The result of [`super::Step::Review`]. It is valid only until the next actions.
#[derive(Clone, Debug, Default)]
pub struct Review<'a> {
    /// The extraneous paths whose source directory looks unmounted.
    pub missing: BTreeSet<&'a str>,
    /// The extraneous paths that vanished after a change that a watch has not stored yet.
    pub premature: BTreeSet<&'a str>,
    /// Whether a side is not the one that the watch began with.
    pub is_side_replaced: bool,
    /// The most files that this run may delete.
    pub deletions_max: Option<usize>,
}

/// The state of one run.
#[derive(Clone, Debug)]
pub struct SyncState<'a> {
    pub paths: Vec<PathState<'a>>,
    /// `--delete`.
    pub delete: bool,
    /// Whether the user allows different content to be replaced.
    pub overwrite: bool,
    /// `--trust-source`.
    pub trust_source: bool,
    /// Whether the source has files that its listing lacks.
    pub has_unlisted_files: bool,
    pub inspection: Option<Inspection>,
    pub review: Option<Review<'a>>,
    pub bugs: Bugs,
}

impl Uncopyable {
    pub const fn describe(self) -> &'static str {
        match self {
            Self::CustomerKey => "it is encrypted with a customer key (SSE-C)",
            Self::Tree => "it is a tree object",
            Self::UnsafeKey => "its key is not a safe relative path",
            Self::FolderName => "a folder has the same name",
            Self::NoPermission => "this user may not read it",
        }
    }
}

impl Condition {
    pub const fn of_object(has_customer_key: bool, is_lost: bool) -> Self {
        match (has_customer_key, is_lost) {
            (true, _) => Self::Uncopyable(Uncopyable::CustomerKey),
            (false, true) => Self::Lost,
            (false, false) => Self::Readable,
        }
    }
}

impl<'a> Listed<'a> {
    pub const fn local(size: u64, condition: Condition) -> Self {
        Self::File(ListedFile { size, cid: None, condition })
    }

    pub const fn object(size: u64, cid: &'a Cid, condition: Condition) -> Self {
        Self::File(ListedFile { size, cid: Some(cid), condition })
    }

    pub const fn file(self) -> Option<ListedFile<'a>> {
        match self {
            Self::File(file) => Some(file),
            Self::Absent | Self::Ignored => None,
        }
    }

    pub fn condition(self) -> Option<Condition> {
        self.file().map(|file| file.condition)
    }
}

impl<'a> PathState<'a> {
    pub const fn new(path: &'a str, source: Listed<'a>, destination: Listed<'a>) -> Self {
        Self { path, source, destination, is_obstacle: false, difference: None, outcome: None }
    }

    /// Whether only the destination has a file.
    pub fn is_extraneous(&self) -> bool {
        self.source == Listed::Absent && self.destination.file().is_some()
    }

    /// Whether the destination has something that the source may lack.
    pub fn is_at_risk(&self) -> bool {
        matches!(self.destination.condition(), Some(Condition::Readable | Condition::Lost))
            && self.source != Listed::Ignored
            && self.difference != Some(Difference::None)
    }

    /// Whether the source has content that cannot be read from the destination yet.
    pub fn is_unstored(&self) -> bool {
        let was_stored = matches!(self.difference, Some(Difference::None | Difference::Labels))
            && self.destination.condition() == Some(Condition::Readable);
        self.source.file().is_some() && !was_stored && self.outcome != Some(PathOutcome::Done)
    }
}

impl<'a> SyncState<'a> {
    pub fn new(paths: Vec<PathState<'a>>) -> Self {
        Self {
            paths,
            delete: false,
            overwrite: true,
            trust_source: false,
            has_unlisted_files: false,
            inspection: None,
            review: None,
            bugs: Bugs::injected(),
        }
    }

    /// Yields the paths that only the destination has and that have no outcome yet.
    pub fn extraneous(&self) -> impl Iterator<Item = &'a str> {
        let paths = self.paths.iter().filter(|it| it.is_extraneous() && it.outcome.is_none());
        paths.map(|it| it.path)
    }

    /// Whether the run may destroy a file before it knows that its other transfers succeed.
    pub fn destroys_early(&self) -> bool {
        self.paths.iter().any(|path| path.is_obstacle || (path.is_at_risk() && path.is_unstored()))
    }

    fn destination_files(&self) -> impl Iterator<Item = &PathState<'a>> + Clone {
        self.paths.iter().filter(|it| it.destination.file().is_some() && !it.path.ends_with('/'))
    }

    /// Whether the run would replace or delete so many files that ransomware or an accident may be the cause.
    pub fn is_mass_change(&self) -> bool {
        let files = self.destination_files();
        let deleted = files.clone().filter(|it| self.delete && it.is_extraneous()).count();
        let replaced = files.clone().filter(|it| it.is_at_risk() && it.is_unstored()).count();
        deleted + replaced > changes_allowed(replaced == 0, files.count())
    }

    /// Whether the run would delete files, although the sides have no file with equal name and content.
    /// An empty source has a [`Doubt`] of its own.
    pub fn deletes_from_stranger(&self) -> bool {
        let is_common = |path: &PathState<'_>| {
            matches!(path.difference, Some(Difference::None | Difference::Labels))
                && path.source.file().is_some_and(|file| file.size > 0)
        };
        self.delete
            && self.destination_files().any(PathState::is_extraneous)
            && self.paths.iter().any(|it| it.source.file().is_some() && !it.path.ends_with('/'))
            && !self.paths.iter().any(is_common)
    }

    /// Whether every file of the source has an outcome.
    pub fn has_finished_transfers(&self) -> bool {
        self.paths.iter().all(|it| it.source.file().is_none() || it.outcome.is_some())
    }
}
