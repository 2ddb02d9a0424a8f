//! Puts in the local trash whatever a one-way download deletes or replaces.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use cli_base::failure::io_fault;
use cli_base::platform::FileFacts;
use cli_transfer::download::partial::{PartialFile, existing};
use cli_transfer::preserve;
use cli_transfer::trash::{STATE_DIRECTORY, Trash};
use protocol_api::FileAttributes;
use protocol_base::{Fault, Kind};

use crate::local::Stamp;
use crate::one_way::ledger::SyncedFile;

/// A local file that is about to be replaced or deleted.
#[derive(Debug)]
pub(super) struct EditCheck {
    pub(super) root: PathBuf,
    pub(super) relative: String,
    /// A file without a record counts as edited.
    pub(super) record: Option<SyncedFile>,
    /// Whether the source has its own `.shoal`, which would stop syncing if it held the trash.
    pub(super) is_trash_name_taken: bool,
    pub(super) dry_run: bool,
}

impl EditCheck {
    /// Puts a file that is about to be replaced in the trash, and returns the warning to print. Blocks.
    pub(super) fn keep(&self) -> Result<Option<String>, Fault> {
        if existing(&self.root.join(&self.relative))?.is_none_or(|found| found.is_dir()) {
            return Ok(None);
        }
        self.trash(true)
    }

    /// Moves the file or symlink to the trash. Returns a warning if it was edited after a sync. Blocks.
    pub(super) fn discard(&self) -> Result<Option<String>, Fault> {
        self.trash(false)
    }

    fn trash(&self, is_replaced: bool) -> Result<Option<String>, Fault> {
        let (path, trash) = (self.root.join(&self.relative), Trash::new(&self.root));
        self.check_trash()?;
        let stamp = Stamp::at(&path);
        let is_synced = self.record.is_some_and(|record| match stamp {
            Some(stamp) if !path.is_symlink() => {
                record.matches(&path, stamp) && stamp.is_current(&path)
            }
            Some(_) | None => record.matches_symlink(&path),
        });
        let is_edited = (is_replaced || self.record.is_some()) && !is_synced;
        if self.dry_run {
            return Ok(is_edited.then(|| self.warning("would be kept in", trash.directory())));
        }
        let take = if is_synced { Trash::take_synced } else { Trash::take };
        // A second name leaves no moment without the file, but exFAT and some others have none.
        let linked =
            is_replaced.then(|| trash.link(&path, &self.relative, is_synced).ok()).flatten();
        let kept = match linked.map_or_else(|| take(&trash, &path, &self.relative), Ok) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => trash
                .keep_copy(&path, &self.relative)
                .and_then(|kept| fs::remove_file(&path).map(|()| kept)),
            kept => kept,
        };
        let kept = kept.map_err(|error| io_fault("cannot move to the trash", &path, &error))?;
        Ok(is_edited.then(|| self.warning("is kept at", kept)))
    }

    fn check_trash(&self) -> Result<(), Fault> {
        if !self.is_trash_name_taken {
            return Ok(());
        }
        Err(self.refusal(&format!(
            "the trash needs the name {STATE_DIRECTORY}, which the source uses; add --exclude /{STATE_DIRECTORY} and move that directory away"
        )))
    }

    fn refusal(&self, reason: &str) -> Fault {
        let path = self.root.join(&self.relative);
        Fault::new(Kind::Conflict, format!("cannot keep a copy of {}: {reason}", path.display()))
    }

    fn warning(&self, outcome: &str, place: PathBuf) -> String {
        let reason = match self.record {
            Some(_) => "changed since the last sync",
            None => "differs from the source and has no record of a sync",
        };
        format!(
            "{} {reason}; the local version {outcome} {}; use --two-way to sync changes in both directions",
            self.root.join(&self.relative).display(),
            place.display()
        )
    }
}

/// Commits a download. Returns the file's stamp, unless a program has already written to it.
pub(super) fn commit(
    part: PartialFile,
    replace: bool,
    attributes: FileAttributes,
    check: impl FnOnce() -> Result<(), Fault>,
) -> Result<Option<Stamp>, Fault> {
    let file = part.handle()?;
    let written = file.metadata().ok().map(|found| FileFacts::of(&found).modified);
    part.commit_after(replace, check)?;
    let found = file.metadata().ok().filter(|found| match attributes.mtime() {
        Some(_) => attributes.matches(preserve::of_file(found)),
        None => written == Some(FileFacts::of(found).modified),
    });
    // The content is not read again after this stamp.
    Ok(found.map(|found| Stamp { is_conclusive: false, ..Stamp::of(&found) }))
}
