//! Keeps a copy of a locally edited file before a one-way download replaces or deletes it.

use std::fs::Metadata;
use std::path::PathBuf;

use cli_base::failure::io_fault;
use cli_base::platform::FileFacts;
use cli_transfer::download::partial::{PartialFile, existing};
use cli_transfer::trash::{STATE_DIRECTORY, Trash};
use cli_transfer::{FILE_ATTEMPTS_MAX, preserve};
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
    /// Copies the file to the trash if it was edited, and returns the warning to print. Blocks.
    pub(super) fn run(&self) -> Result<Option<String>, Fault> {
        let path = self.root.join(&self.relative);
        let trash = Trash::new(&self.root);
        let refusal = |reason: &str| {
            Fault::new(
                Kind::Conflict,
                format!("cannot keep a copy of {}: {reason}", path.display()),
            )
        };
        let mut warning = None;
        for _ in 0..FILE_ATTEMPTS_MAX {
            let Some(before) = existing(&path)?.filter(Metadata::is_file) else {
                return Ok(warning);
            };
            let before = Stamp::of(&before);
            if !self.record.is_some_and(|record| record.matches(&path, before)) {
                if self.is_trash_name_taken {
                    return Err(refusal(&format!(
                        "the trash needs the name {STATE_DIRECTORY}, which the source uses; move the file away"
                    )));
                }
                if self.dry_run {
                    return Ok(Some(self.warning("would be kept in", trash.directory())));
                }
                let kept = trash
                    .keep_copy(&path, &self.relative)
                    .map_err(|error| io_fault("cannot keep a copy of", &path, &error))?;
                warning = Some(self.warning("is kept at", kept));
            }
            // The user may have saved the file while it was hashed or copied.
            if before.is_current(&path) {
                return Ok(warning);
            }
        }
        Err(refusal("it keeps changing; close it and run the command again"))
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
