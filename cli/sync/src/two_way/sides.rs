//! The operations that the engine needs from each side. The model test implements them in memory.
//!
//! Paths are relative to the synced folder. [`Kind::Precondition`] and [`Kind::NotFound`] mean that
//! something has changed since the round looked.

use std::cell::Ref;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use cli_base::platform::names::Folding;
use cli_plan::two_way::Target;
use cli_plan::two_way::base::{LocalFile, RemoteObject};
use cli_plan::two_way::ignore::IgnoreRules;
use cli_plan::two_way::late_edits::{LateEdit, Origin};
use cli_plan::two_way::ledger::{Ledger, Record};
use cli_transfer::scope::Scope;
use protocol_base::{Cid, Fault, Kind};

/// The directory of staged downloads and displaced files.
pub(super) const STAGING: &str = ".shoal/tmp";
pub(super) const DISPLACED_SUFFIX: &str = ".old";

#[derive(Clone, Debug)]
pub(super) enum LocalEntry {
    File(LocalFile),
    Folder { is_empty: bool },
    Ignored { is_folder: bool },
    Skipped(&'static str),
    Unreadable(Box<Fault>),
}

#[derive(Debug, Default)]
pub(super) struct LocalListing {
    /// The entries in the scope and above it.
    pub(super) entries: BTreeMap<String, LocalEntry>,
    /// Those of the files that are symlinks.
    pub(super) symlinks: BTreeSet<String>,
    /// What identifies each listed directory across renames, if the file system can.
    pub(super) folder_ids: BTreeMap<String, u64>,
    /// The listed files, and directories as `DIR/`, that only their owner may use.
    pub(super) private: BTreeSet<String>,
    pub(super) folding: Folding,
    /// Every path in the listed directories, if the file system folds names.
    pub(super) spellings: Vec<String>,
}

/// The local directory. A change is durable only after [`Self::flush`].
pub(super) trait LocalSide {
    /// Returns the same allocation for as long as the rules are unchanged.
    fn ignore_rules(&self) -> Result<Arc<IgnoreRules>, Fault>;

    async fn scan(
        &self,
        scope: Option<&Scope>,
        rules: &Arc<IgnoreRules>,
    ) -> Result<LocalListing, Fault>;

    /// Returns each file's CID, and its metadata while it had that content.
    async fn hash(&self, paths: &[String]) -> Result<Vec<Result<(LocalFile, Cid), Fault>>, Fault>;

    /// Returns `None` unless the path is a regular file or a symlink.
    fn stat(&self, path: &str) -> Result<Option<LocalFile>, Fault>;

    fn exists(&self, path: &str) -> Result<bool, Fault>;

    /// Returns whether a file has exactly this path. On a file system that folds names,
    /// [`Self::stat`] also finds a file whose name has changed only in case.
    fn has_file(&self, path: &str) -> Result<bool, Fault> {
        Ok(self.stat(path)?.is_some())
    }

    /// Returns those of the files that a program has open for writing.
    async fn open_for_writing(&self, paths: Vec<String>) -> Result<BTreeSet<String>, Fault>;

    /// Returns the time, or `None` if the engine must never wait for it to pass.
    #[expect(clippy::disallowed_methods, reason = "the model replaces this method")]
    fn now(&self) -> Option<Instant> {
        Some(Instant::now())
    }

    /// Makes these files, or their absence, durable.
    async fn flush(&self, paths: Vec<String>) -> Result<(), Fault>;

    /// Renames a file or a directory. Creates the parents of `to`, and never replaces anything.
    fn rename(&self, from: &str, to: &str) -> Result<(), Fault>;

    fn respell(&self, from: &str, to: &str) -> Result<(), Fault>;

    fn relabel(&self, path: &str, modified: Option<i64>, executable: bool) -> Result<(), Fault>;

    /// Moves a displaced file to the trash under its former name, and returns its path there.
    /// `is_synced` is false for content that was never uploaded.
    fn discard(&self, displaced: &str, name: &str, is_synced: bool) -> Result<String, Fault>;

    fn create_folder(&self, path: &str) -> Result<(), Fault>;

    /// Keeps `git add` and `git clean` away from a directory in a working tree.
    fn hide_from_git(&self, _directory: &str) -> Result<(), Fault> {
        Ok(())
    }

    /// Returns false if the directory is not empty.
    fn remove_folder(&self, path: &str) -> Result<bool, Fault>;

    /// Stores the records durably. `ledger` is the state before them.
    fn append(&self, ledger: &Ledger, records: &[Record]) -> Result<(), Fault>;

    /// Returns this computer's name and today's date, for the name of a conflict copy.
    fn conflict_label(&self) -> String;
}

/// Whether the bucket continues the history that a cursor belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Continuity {
    Intact,
    /// The cluster was recovered or restored, so it may have lost changes.
    RolledBack,
    /// The bucket is gone, or is another one of the same name.
    Replaced,
}

#[derive(Debug)]
pub(super) struct Refreshed {
    pub(super) continuity: Continuity,
    pub(super) cursor: String,
    /// The keys that changed since the last refresh, or `None` if any may have.
    pub(super) changed: Option<BTreeSet<String>>,
}

#[derive(Debug)]
pub(super) struct Upload<'a> {
    pub(super) path: &'a str,
    /// The upload stores exactly this content, or fails.
    pub(super) cid: Cid,
    /// Becomes [`RemoteObject::seal`].
    pub(super) seal: Option<u64>,
    /// The file's metadata while it had that content.
    pub(super) local: LocalFile,
    pub(super) executable: bool,
    pub(super) is_symlink: bool,
    /// The upload fails unless this is the current version.
    pub(super) replaces: Option<RemoteObject>,
    /// The upload fails if this late edit would gain readers.
    pub(super) origin: Option<&'a Origin>,
    /// An object whose blocks need not be sent.
    pub(super) basis: Option<(&'a str, RemoteObject)>,
}

#[derive(Debug)]
pub(super) struct Download<'a> {
    pub(super) path: &'a str,
    pub(super) object: RemoteObject,
    /// The file to write. It may hold the start of the content.
    pub(super) staged: &'a str,
    /// A local file whose blocks need not be fetched.
    pub(super) seed: Option<&'a str>,
}

/// What the cluster's history says about one file, after a burst.
#[derive(Clone, Debug)]
pub(super) enum Remedy {
    /// Its last good version. `caveat` says why a later one may be good too.
    Restore { cid: Cid, version: u64, moved_to: Option<String>, caveat: Option<String> },
    /// Its last good version is no longer retained.
    Lost { version: u64 },
    /// The burst has created it.
    Delete,
    /// Its last change is a colleague's, and no part of the burst.
    Keep,
    /// Its last change is no part of the burst, but may be damage for this reason.
    Doubt(String),
}

/// The remedy for each path, with the current version to which it applies.
pub(super) type Remedies = BTreeMap<String, (Option<u64>, Remedy)>;

pub(super) type RemoteListing = BTreeMap<String, Box<RemoteObject>>;

/// The remote folder, and the transfers between it and the directory.
pub(super) trait RemoteSide {
    /// Returns `BUCKET/PREFIX`, or for a share a name that does not change when it moves.
    fn location(&self) -> String;

    /// Returns whether the folder is in a share that allows no changes.
    fn is_read_only(&self) -> bool;

    /// Fails if the folder is in a share that was revoked or has begun to move.
    async fn check_share(&self) -> Result<(), Fault>;

    /// Updates the listing to include every acknowledged write. `cursor` is empty at the first sync.
    async fn refresh(&self, cursor: &str) -> Result<Refreshed, Fault>;

    /// Returns where the folder is now, if it is empty because it was renamed.
    async fn moved_to(&self) -> Result<Option<String>, Fault> {
        Ok(None)
    }

    fn listing(&self) -> Ref<'_, RemoteListing>;

    async fn is_available(&self) -> bool;

    async fn has_same_bytes(&self, path: &str, object: &RemoteObject) -> Result<bool, Fault>;

    /// Returns those of the paths that had this content earlier, before an edit, deletion or move.
    async fn had_content(&self, files: &BTreeMap<String, Cid>) -> Result<BTreeSet<String>, Fault>;

    /// Says why the stored symlink at `path` must become a regular file here, if it must.
    async fn symlink_refusal(
        &self,
        path: &str,
        object: &RemoteObject,
    ) -> Result<Option<String>, Fault>;

    /// Judges the late edit at `path`.
    async fn judge_edit(&self, origin: &Origin, path: &str) -> Result<LateEdit, Fault>;

    /// Returns the new path of the folder that held this version of `member`, if the cluster has
    /// recorded its rename.
    async fn recorded_rename(
        &self,
        folder: &str,
        member: &str,
        version: u64,
    ) -> Result<Option<String>, Fault>;

    /// Returns when each file in the bucket's trash was deleted.
    async fn deletion_times(&self) -> Result<BTreeMap<String, i64>, Fault> {
        Ok(BTreeMap::new())
    }

    /// Returns the paths in the Git index that one side has at `path`.
    async fn read_git_index(&self, _side: Target, _path: &str) -> Result<Vec<String>, Fault> {
        Ok(Vec::new())
    }

    /// Finds the burst that has damaged these files, in the history of the folder with this prefix.
    async fn undo_plan(&self, folder: &str, damaged: &[&str]) -> Result<Remedies, Fault>;

    /// Returns the content of those of these objects that are lost, and not merely offline.
    async fn lost_among(&self, _paths: &[String]) -> Result<BTreeSet<Cid>, Fault> {
        Ok(BTreeSet::new())
    }

    /// Makes the latest version of `path` with this content current again, with its metadata. A
    /// move may have taken that version to `renamed`.
    async fn restore(&self, path: &str, cid: Cid, renamed: Option<&str>) -> Result<(), Fault>;

    /// Fails with [`Kind::Full`] unless a transfer of `bytes` to `path` on that side fits.
    async fn check_room(&self, target: Target, path: &str, bytes: u64) -> Result<(), Fault>;

    /// Returns the CID and the version of what was stored.
    async fn upload(&self, upload: Upload<'_>) -> Result<(Cid, u64), Fault>;

    async fn download(&self, download: Download<'_>) -> Result<(), Fault>;

    /// Keeps the seal.
    async fn relabel(
        &self,
        path: &str,
        object: &RemoteObject,
        modified: i64,
        executable: bool,
    ) -> Result<(), Fault>;

    /// Moves `from` with its history, unless it has another version, `to` exists, or the late edit
    /// of `origin` would gain readers.
    async fn rename(
        &self,
        from: &str,
        version: u64,
        to: &str,
        origin: Option<&Origin>,
    ) -> Result<(), Fault>;

    /// Says where the earlier versions of a file stay once it is deleted, if it has any. Fails if they
    /// would soon be lost.
    async fn place_of_history(&self, _path: &str) -> Result<Option<String>, Fault> {
        Ok(None)
    }

    /// Ends the shares and links of a file, or those at and below a key that ends in a slash.
    async fn end_sharing(&self, key: &str) -> Result<(), Fault>;

    /// Announces that the files of a folder will be moved, so that its shares follow them.
    async fn begin_folder_move(&self, from: &str, to: &str) -> Result<(), Fault>;

    async fn delete(&self, key: &str, version: u64) -> Result<(), Fault>;

    async fn create_marker(&self, key: &str) -> Result<(), Fault>;
}

/// Returns the error for a path that is no longer what the round saw.
pub(super) fn changed(path: &str) -> Fault {
    Fault::new(Kind::Precondition, format!("cannot sync {path} while it keeps changing"))
}

pub(super) fn is_race(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Precondition | Kind::NotFound)
}
