//! Syncs a remote folder to a local directory.
//!
//! Keys are untrusted: only plain relative paths are written. A symlink below the directory is never
//! followed, and a special file is never replaced or deleted.

mod edits;
mod folders;
mod listing;
mod symlinks;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_base::platform;
use cli_base::target::{parents, split_cluster};
use cli_client::metadata::customer_key_fault;
use cli_plan::one_way::{Difference, PathOutcome, PathState, SyncState, Uncopyable};
use cli_plan::renames::{Likeness, Renames};
use cli_transfer::download::fetch::Fetch;
use cli_transfer::download::partial;
use cli_transfer::preserve::Restoration;
use cli_transfer::remote::{RemoteFile, RemoteFiles, has_children};
use cli_transfer::room::Room;
use cli_transfer::scan::{EntryKind, Role, Scan};
use cli_transfer::symlink::Signer;
use cli_transfer::trash::{STATE_DIRECTORY, Trash, is_state_path};
use cli_transfer::{blocking, is_transient, preserve};
use protocol_api::FileAttributes;
use protocol_base::dag::ByteRange;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Fault, Kind};
use tokio::sync::OnceCell;

use self::edits::EditCheck;
pub(crate) use self::listing::is_safe_key;
use super::baseline::{Baseline, Layout};
use super::execute::{Execution, Transport};
use super::ledger::Ledger;
use super::lineage::{Lineage, Place};
use super::{SyncContext, SyncOptions, compare, scoped_listing};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PullMode {
    /// `sync`, which puts what it replaces in the trash.
    Sync,
    /// `download -r`, which replaces files only on request, and then keeps no copy.
    Download { replace: bool },
}

/// Runs the sync. If the copy is complete, saves it as the baseline for later syncs in either
/// direction.
pub(crate) async fn run(sync: SyncContext<'_>) -> Result<(), Fault> {
    let filter = &sync.options.filter.excluding_state(sync.directory);
    let sync = SyncContext { options: SyncOptions { filter, ..sync.options }, ..sync };
    let mut lineage = lineage(sync);
    lineage.known_bucket = Baseline::load(sync).bucket_created;
    let remote = run_listed(sync, &lineage, list(sync).await?).await?;
    let is_complete = lineage.is_accepted() && sync.options.report.status().is_ok();
    if sync.options.scope().is_none() && has_files(&remote) && is_complete {
        let directories: BTreeSet<&str> = remote.keys().flat_map(|key| parents(key)).collect();
        let layout = Layout::of(sync.directory, directories).await?;
        let bucket_created = sync.folder.bucket_created(sync.endpoints).await;
        Baseline { bucket_created, layout }.save(sync);
    }
    Ok(())
}

/// Syncs the objects of a listing, and returns the writable ones.
pub(super) async fn run_listed(
    sync: SyncContext<'_>,
    lineage: &Lineage<'_>,
    remote: RemoteFiles,
) -> Result<RemoteFiles, Fault> {
    let remote = Box::pin(pull(sync, lineage, remote, PullMode::Sync)).await?;
    if sync.options.scope().is_none() && !sync.options.dry_run {
        let trash = Trash::new(sync.directory);
        let prune = move || {
            trash.prune().map_err(|error| io_fault("cannot prune", &trash.directory(), &error))
        };
        blocking(prune).await.unwrap_or_else(|fault| sync.options.report.warn(&fault.detail));
    }
    Ok(remote)
}

/// Runs `download -r`. Without `replace`, a local file with different content is reported as a failure.
pub async fn download(sync: SyncContext<'_>, replace: bool) -> Result<(), Fault> {
    let mut lineage = lineage(sync);
    lineage.checks_source = false;
    let remote = list(sync).await?;
    Box::pin(pull(sync, &lineage, remote, PullMode::Download { replace })).await.map(drop)
}

pub(super) fn lineage(sync: SyncContext<'_>) -> Lineage<'_> {
    let source = Place::Remote { side: sync.side(), cluster: None };
    Lineage::new(source, Place::Local(sync.directory), sync.options)
}

async fn list(sync: SyncContext<'_>) -> Result<RemoteFiles, Fault> {
    let SyncContext { folder, options: SyncOptions { report, .. }, .. } = sync;
    let mut remote = match sync.list_remote().await? {
        Some(remote) => remote,
        None if folder.is_bucket() || folder.is_tree() => RemoteFiles::new(),
        // A watch waits for the first object, and outlasts the deletion of the last.
        None if sync.options.pass.is_some() => {
            report.warn(&format!("no object has the prefix {folder} (the watch keeps waiting)"));
            RemoteFiles::new()
        }
        // A mistyped prefix must not empty the destination.
        None => {
            let detail = format!("cannot download {folder}: no object has this prefix");
            return Err(Fault::new(Kind::NotFound, detail));
        }
    };
    if let Some(scope) = sync.options.scope().filter(|_| sync.options.delete) {
        remote.extend(scoped_listing::list_markers(scope, sync).await?);
    }
    Ok(remote)
}

/// Downloads the listed objects. Fails only if a side cannot be examined; other failures go to the
/// report.
async fn pull(
    sync: SyncContext<'_>,
    lineage: &Lineage<'_>,
    mut remote: RemoteFiles,
    mode: PullMode,
) -> Result<RemoteFiles, Fault> {
    let SyncContext { directory, folder, options, .. } = sync;
    let report = options.report;
    let root = folders::create_root(sync, &remote)?;
    let unwritable = listing::remove_unwritable(&mut remote);
    if sync.preserve {
        let files = remote.iter().filter(|(key, _)| !key.ends_with('/'));
        let count = files.filter(|(_, file)| file.attributes == FileAttributes::default()).count();
        if count > 0 {
            report.warn(&format!("objects in {folder} without a recorded mode or time: {count}"));
        }
    }
    let mut local = Scan::default();
    if sync.options.delete && directory.exists() {
        local = sync.scan(Role::Destination).await?;
        local.unreadable.drain(..).for_each(|fault| report.fail(fault));
        for path in &local.invalid_names {
            report.skip(&path.display(), "its name is not UTF-8");
        }
    }
    let bytes = remote.values().map(|file| file.size).sum();
    let progress = &report.start_progress(&folder.to_string(), Some(bytes));
    let ledger = &Ledger::open(directory, options.index(), options.dry_run);
    let mut state =
        SyncState::new(listing::paths(directory, &remote, &unwritable, &local, ledger).await);
    state.overwrite = !matches!(mode, PullMode::Download { replace: false });
    // Without --delete, the directory is listed only to find the old names of renamed files.
    let needs_scan = mode == PullMode::Sync
        && !options.delete
        && !options.dry_run
        && state.paths.iter().any(is_new_and_large);
    let scanned = if needs_scan { sync.scan(Role::Destination).await.ok() } else { None };
    let files = scanned.as_ref().unwrap_or(&local).files();
    let puller = Puller {
        sync,
        mode,
        remote: &remote,
        local: &local,
        progress,
        removed: RefCell::default(),
        room: Room::new(directory).with_neighbours(lineage.required_identity.is_some()),
        is_unfinished: Cell::new(false),
        ledger,
        signer: OnceCell::new(),
        is_archive: lineage.required_identity.is_some(),
        renames: Renames::by_size(files.filter(|(path, _)| !remote.contains_key(*path))),
    };
    puller.open_folders();
    Execution { transport: &puller, options, lineage }.run(&mut state).await?;
    if !puller.is_unfinished.get() && !report.is_stopped() {
        puller.mark_trash(Trash::end_mass_change)?;
    }
    report_case_collisions(sync, &remote);
    note_unrestored_times(sync, &remote, &state.paths);
    let is_refused =
        |path: &PathState<'_>| path.is_extraneous() && path.outcome == Some(PathOutcome::Failed);
    if !report.is_stopped() && !state.paths.iter().any(is_refused) {
        puller.tidy(local.entries.iter());
    }
    puller.finish_folders(root);
    Ok(remote)
}

/// Says that new files lack their stored times. A scheduled sync says so only on its first run.
fn note_unrestored_times(sync: SyncContext<'_>, remote: &RemoteFiles, paths: &[PathState<'_>]) {
    let options = sync.options;
    let is_new = |path: &PathState<'_>| path.destination.file().is_none();
    let is_wanted = options.pass.is_none() && (output::is_terminal() || paths.iter().all(is_new));
    let mut restored =
        paths.iter().filter(|it| is_new(it) && it.outcome == Some(PathOutcome::Done));
    if is_wanted
        && !sync.preserve
        && !options.dry_run
        && !options.report.is_stopped()
        && restored.any(|it| remote[it.path].attributes.mtime().is_some())
    {
        options.report.warn_once("the new files are dated today; --preserve restores their dates");
    }
}

fn is_new_and_large(path: &PathState<'_>) -> bool {
    path.destination.file().is_none()
        && path.source.file().is_some_and(|file| file.size > u64::from(CHUNK_BYTES))
}

/// Whether a listing contains any object that is not a folder marker.
fn has_files(remote: &RemoteFiles) -> bool {
    remote.keys().any(|key| !key.ends_with('/'))
}

/// Reports different objects that became one file because the file system ignores case.
fn report_case_collisions(sync: SyncContext<'_>, remote: &RemoteFiles) {
    let path = |key: &str| sync.directory.join(key);
    let mut by_folded_key = BTreeMap::new();
    for (key, file) in remote.iter().filter(|(key, _)| !key.ends_with('/')) {
        let (first, cid) = *by_folded_key.entry(key.to_lowercase()).or_insert((key, file.cid));
        if cid != file.cid && platform::is_same_file(&path(key), &path(first)) {
            let reason =
                format!("it and {first} are the same file on this file system; rename one");
            sync.options.report.omit(format!("{}{key}", sync.folder), &reason);
        }
    }
}

struct Puller<'a> {
    sync: SyncContext<'a>,
    mode: PullMode,
    remote: &'a RemoteFiles,
    /// Empty unless the sync deletes.
    local: &'a Scan,
    progress: &'a Progress,
    /// Paths that a dry run would have deleted by now.
    removed: RefCell<BTreeSet<String>>,
    room: Room,
    /// Whether a download has failed for a reason that may pass, such as a full disk.
    is_unfinished: Cell<bool>,
    ledger: &'a Ledger<'a>,
    renames: Renames<'a>,
    signer: OnceCell<Signer>,
    /// Whether this is a copy of every bucket, which holds the symlinks of all users.
    is_archive: bool,
}

impl Transport for Puller<'_> {
    async fn compare(&self, paths: &[&str]) -> Vec<Result<Difference, Fault>> {
        let has_other_labels = |path: &str| {
            if !self.sync.preserve {
                return Ok(false);
            }
            let RemoteFile { attributes, is_symlink, .. } = self.remote[path];
            let wanted = attributes.with_mode(attributes.mode().filter(|_| !is_symlink));
            Ok(self.existing(path)?.is_some_and(|file| !wanted.matches(preserve::of_file(&file))))
        };
        let is_symlink = |path: &str| {
            self.remote[path].is_symlink || self.sync.directory.join(path).is_symlink()
        };
        compare::files(
            self.sync,
            self.remote,
            self.ledger,
            paths,
            self.progress,
            is_symlink,
            has_other_labels,
        )
        .await
    }

    async fn copy(&self, path: &PathState<'_>) -> Result<PathOutcome, Fault> {
        let SyncContext { folder, options, .. } = self.sync;
        let relative = path.path;
        if self.is_state(relative) {
            return Ok(PathOutcome::Done);
        }
        // A file that has appeared since the listing was not checked by the planner.
        let replace = path.destination.file().is_some();
        // The obstacle may be outside the scope of a partial pass.
        self.make_way(relative, replace).inspect_err(|_| options.request_rescan())?;
        if !options.dry_run {
            let download = async |_| match self.remote[relative].is_symlink {
                true => Box::pin(self.download_symlink(relative, replace)).await,
                false => self.download(relative, replace).await,
            };
            self.sync.retrying(download).await.map_err(|fault| {
                self.is_unfinished
                    .update(|it| it || fault.kind == Kind::Full || is_transient(&fault));
                Fault::new(fault.kind, format!("{folder}{relative}: {}", fault.detail))
            })?;
        } else if replace {
            self.keep_edits(relative).await?;
        }
        options.report.transferred("download", relative, self.remote[relative].size);
        Ok(PathOutcome::Done)
    }

    async fn relabel(&self, path: &PathState<'_>) -> Result<(), Fault> {
        let attributes = self.remote[path.path].attributes;
        let target = self.sync.directory.join(path.path);
        if !self.sync.options.dry_run {
            let applied = match self.remote[path.path].is_symlink {
                true => symlinks::set_time(&target, attributes),
                false => platform::open_for_attributes(&target)
                    .and_then(|file| preserve::apply(attributes, &file)),
            };
            applied
                .map_err(|error| io_fault("cannot set the mode and time of", &target, &error))?;
        }
        self.sync.options.report.transferred("update", path.path, 0);
        Ok(())
    }

    async fn delete(&self, relative: &str) -> Result<(), Fault> {
        // Lets Ctrl-C interrupt a long run of deletions.
        tokio::task::yield_now().await;
        if self.is_state(relative) {
            return Ok(());
        }
        let (check, report) = (self.edit_check(relative), self.sync.options.report);
        let is_unrecorded = check.record.is_none();
        match blocking(move || check.discard()).await {
            Err(fault) if fault.kind == Kind::NotFound => return Ok(()),
            warning => warning?.iter().for_each(|warning| report.warn(warning)),
        }
        if self.sync.options.dry_run {
            self.removed.borrow_mut().insert(relative.to_owned());
        } else if is_unrecorded {
            report.warn_once("some deleted files were never synced; they stay in the directory's .shoal/trash for 30 days");
        }
        self.ledger.deleted(relative);
        report.deleted(relative);
        Ok(())
    }

    fn begin_mass_change(&self) -> Result<(), Fault> {
        self.mark_trash(Trash::begin_mass_change)
    }

    fn report_uncopyable(&self, path: &str, why: Uncopyable) {
        let SyncContext { folder, options, .. } = self.sync;
        if why == Uncopyable::CustomerKey {
            options.report.fail(customer_key_fault("download", &folder.listed_name(path)));
        } else {
            let remedy = match split_cluster(&folder.location().bucket) {
                Some(_) => "download it separately with -o",
                None => "rename it with `shoal mv`",
            };
            let reason = format!("{}; {remedy}", why.describe());
            options.report.omit(format!("{folder}{path}"), &reason);
        }
    }
}

impl Puller<'_> {
    /// Whether a path is in a state directory, which may have been created since the listing.
    fn is_state(&self, relative: &str) -> bool {
        self.mode == PullMode::Sync && is_state_path(self.sync.directory, relative)
    }

    fn mark_trash(&self, mark: fn(&Trash) -> std::io::Result<()>) -> Result<(), Fault> {
        if self.mode != PullMode::Sync || self.sync.options.dry_run {
            return Ok(());
        }
        let trash = Trash::new(self.sync.directory);
        mark(&trash).map_err(|error| io_fault("cannot write to", &trash.directory(), &error))
    }

    fn edit_check(&self, relative: &str) -> EditCheck {
        EditCheck {
            root: self.sync.directory.to_owned(),
            relative: relative.to_owned(),
            record: self.ledger.get(relative),
            is_trash_name_taken: has_children(self.remote, STATE_DIRECTORY)
                || self.remote.contains_key(STATE_DIRECTORY),
            dry_run: self.sync.options.dry_run,
        }
    }

    async fn keep_edits(&self, relative: &str) -> Result<(), Fault> {
        let check = self.edit_check(relative);
        if let Some(warning) = blocking(move || check.keep()).await? {
            self.sync.options.report.warn(&warning);
        }
        Ok(())
    }

    /// Creates a file's directory, and removes an emptied directory that has the file's name.
    fn make_way(&self, relative: &str, replace: bool) -> Result<(), Fault> {
        let path = self.sync.directory.join(relative);
        if let Some(own @ (_, EntryKind::Directory)) = self.local.entries.get_key_value(relative) {
            self.tidy([own].into_iter().chain(self.below(relative)));
        }
        if self.create_parents(relative, &path)?
            && let Some(existing) = self
                .existing(relative)?
                .filter(|found| !(found.is_file() || (replace && found.is_symlink())))
        {
            return Err(obstructed(&path, &path, &existing));
        }
        Ok(())
    }

    fn below(&self, directory: &str) -> std::collections::btree_map::Range<'_, String, EntryKind> {
        self.local.entries.range(format!("{directory}/")..format!("{directory}0"))
    }

    /// Removes the abandoned partial downloads and the extraneous empty directories among sorted entries.
    fn tidy<'e>(&self, entries: impl DoubleEndedIterator<Item = (&'e String, &'e EntryKind)>) {
        let report = self.sync.options.report;
        for (path, kind) in entries.rev().filter(|(path, _)| !self.is_state(path)) {
            let removed = if *kind == EntryKind::Directory
                && !has_children(self.remote, path)
                && self.is_empty(path)
            {
                self.remove(path, |path| fs::remove_dir(path))
            // After a failure, keep the partial file so that the next run can resume from it.
            } else if *kind == EntryKind::Partial
                && !self.remote.contains_key(path)
                && report.first_failure().is_none()
            {
                self.remove(path, partial::remove_abandoned)
            } else {
                continue;
            };
            if let Err(fault) = removed {
                report.fail(fault);
            }
        }
    }

    fn is_empty(&self, directory: &str) -> bool {
        if self.sync.options.dry_run {
            return self.below(directory).all(|(path, _)| self.removed.borrow().contains(path));
        }
        fs::read_dir(self.sync.directory.join(directory)).is_ok_and(|mut it| it.next().is_none())
    }

    /// Returns false if the entry was gone already, or is a directory that has been filled again.
    fn remove(
        &self,
        relative: &str,
        unlink: fn(&Path) -> std::io::Result<()>,
    ) -> Result<bool, Fault> {
        const HARMLESS: [ErrorKind; 3] =
            [ErrorKind::NotFound, ErrorKind::NotADirectory, ErrorKind::DirectoryNotEmpty];
        if self.sync.options.dry_run {
            return Ok(self.removed.borrow_mut().insert(relative.to_owned()));
        }
        let path = self.sync.directory.join(relative);
        match unlink(&path) {
            Ok(()) => Ok(true),
            Err(error) if HARMLESS.contains(&error.kind()) => Ok(false),
            Err(error) => Err(io_fault("cannot delete", &path, &error)),
        }
    }

    fn restoration(&self, key: &str) -> Restoration {
        let stored = self.remote.get(key).map(|file| file.attributes).unwrap_or_default();
        Restoration { stored, is_exact: self.sync.preserve }
    }

    async fn download(&self, relative: &str, replace: bool) -> Result<(), Fault> {
        let attributes = self.restoration(relative);
        let SyncContext { endpoints, directory, folder, .. } = self.sync;
        let remote = &self.remote[relative];
        let name = folder.listed_name(relative);
        let target = directory.join(relative);
        let room = self.room.claim_unattended(endpoints, folder, &target, remote.size);
        let _claim = match self.mode {
            PullMode::Sync => Some(Box::pin(room).await?),
            PullMode::Download { .. } => None,
        };
        let origin = remote.origin(&name);
        let fetch = Fetch {
            endpoints,
            origin,
            cid: remote.cid,
            root: endpoints.block(origin, remote.cid).await?,
            ancestors: &[],
            range: ByteRange::default(),
            progress: self.progress,
        };
        let old_name = || self.renames.closest(Likeness::Size(remote.size), relative);
        let similar = if replace { Some(relative) } else { old_name() };
        let seed = similar.map(|path| directory.join(path));
        let (part, _) = fetch.stage(&target, attributes, seed.as_deref()).await?;
        let check = (replace && self.mode == PullMode::Sync).then(|| self.edit_check(relative));
        let finish = move || {
            let mut warning = None;
            let keep_edit =
                || check.map_or(Ok(None), |check| check.keep()).map(|text| warning = text);
            let committed = edits::commit(part, replace, attributes.exact(), keep_edit);
            Ok((warning, committed))
        };
        let (warning, committed) = blocking(finish).await?;
        if let Some(warning) = warning {
            self.sync.options.report.warn(&warning);
        }
        self.ledger.transferred(relative, remote.cid, committed?);
        Ok(())
    }

    /// Creates the parent directories of a file. Returns false if one is missing and this is a dry
    /// run, which creates nothing.
    fn create_parents(&self, relative: &str, target: &Path) -> Result<bool, Fault> {
        for parent in parents(relative) {
            let path = self.sync.directory.join(parent);
            match self.existing(parent)? {
                Some(existing) if existing.is_dir() => {}
                Some(existing) => return Err(obstructed(target, &path, &existing)),
                None if self.sync.options.dry_run => return Ok(false),
                None => {
                    platform::create_directory(
                        &path,
                        folders::creation_mode(self.remote, &format!("{parent}/")),
                    )
                    .map_err(|error| io_fault("cannot create", &path, &error))?;
                    partial::sync_parent(&path)?;
                }
            }
        }
        Ok(true)
    }

    fn existing(&self, relative: &str) -> Result<Option<fs::Metadata>, Fault> {
        if self.removed.borrow().contains(relative) {
            return Ok(None);
        }
        partial::existing(&self.sync.directory.join(relative))
    }
}

fn obstructed(target: &Path, obstacle: &Path, existing: &fs::Metadata) -> Fault {
    let what = match existing.file_type() {
        kind if kind.is_symlink() => "a symlink, which downloads do not follow",
        kind if kind.is_dir() => "a directory",
        kind if kind.is_file() => "a file",
        _ => "a special file",
    };
    let (target, obstacle) = (target.display(), obstacle.display());
    Fault::new(
        Kind::Conflict,
        format!("cannot write {target}: {obstacle} is {what}; move or remove it"),
    )
}
