//! Syncs a local directory to a remote folder.
//!
//! Every write and deletion is conditional on the version that was read, so a concurrent change is
//! reported instead of overwritten.

mod file;
mod folders;
pub(super) mod leftovers;
mod shares;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::{Name, parents};
use cli_client::metadata::customer_key_fault;
use cli_plan::one_way::{
    Condition, Difference, Listed, PathOutcome, PathState, SyncState, Uncopyable,
};
use cli_plan::renames::{Likeness, Renames};
use cli_plan::two_way::ignore::is_ignore_file;
use cli_transfer::preserve;
use cli_transfer::remote::{RemoteFile, RemoteFiles, has_files_below};
use cli_transfer::scan::{EntryKind, Role, Scan, VANISHED};
use cli_transfer::symlink::Signer;
use cli_transfer::trash::is_state_path;
use cli_transfer::upload::options::Storage;
use cli_transfer::upload::store::Uploader;
use protocol_api::FileAttributes;
use protocol_base::{Cid, Fault};

use self::file::FileUpload;
use super::destination::{self, Listings};
use super::execute::{Execution, Transport};
use super::ledger::Ledger;
use super::lineage::{Lineage, Place};
use super::missing::SourceCheck;
use super::pull::is_safe_key;
use super::{SyncContext, SyncOptions, compare};
use crate::remote::compare::is_identical;
use crate::remote::deletion;
use crate::watch::OpenFile;

/// Runs the sync. Fails only if the local directory or the remote folder cannot be listed at all.
/// Other failures go to the report.
pub(crate) async fn run(
    sync: SyncContext<'_>,
    follow_symlinks: bool,
    is_backup: bool,
) -> Result<(), Fault> {
    let filter = &sync.options.filter.excluding_state(sync.directory);
    let sync = SyncContext { options: SyncOptions { filter, ..sync.options }, ..sync };
    let SyncContext { endpoints, directory, folder, options, .. } = sync;
    let scan = async {
        Ok((SourceCheck::start(sync).await?, sync.scan(Role::Source { follow_symlinks }).await?))
    };
    let Listings { source: (check, local), destination: remote, lost } =
        Box::pin(destination::list(sync.side(), options, sync.list_remote(), scan)).await?;
    local.report_omissions(directory, options.report);
    if options.scope().is_some_and(|scope| scope.paths.iter().any(|path| is_ignore_file(path))) {
        options.request_rescan();
    }
    if !options.dry_run {
        Box::pin(shares::end_for_reused_names(sync, &local, &remote)).await?;
    }
    let bytes = local.files().map(|(_, bytes)| bytes).sum();
    let progress = &options.report.start_progress(&folder.to_string(), Some(bytes));
    let is_file = |path: &str| matches!(local.entries.get(path), Some(EntryKind::File { .. }));
    let open_files = options.pass.map(|pass| pass.queue.open_files(is_file)).unwrap_or_default();
    let uploader = Uploader { endpoints, storage: Storage::default(), progress };
    let old_names = remote.iter().filter(|(key, object)| {
        !local.entries.contains_key(*key)
            && uncopyable(key, object).is_none()
            && !lost.contains_key(&object.cid)
    });
    let pusher = Pusher {
        sync,
        uploader,
        check,
        local: &local,
        remote: &remote,
        lost: &lost,
        open_files,
        ledger: Ledger::open(directory, options.index(), options.dry_run),
        signer: local.signer(endpoints).await?,
        looks_missing: Cell::new(false),
        renames: Renames::by_size(old_names.map(|(key, object)| (key.as_str(), object.size))),
    };

    let mut state = SyncState::new(pusher.paths());
    // Another sync may have created the state directory during the scan.
    state.paths.retain(|path| !is_state_path(directory, path.path));
    state.has_unlisted_files = !local.unreadable.is_empty() || !local.invalid_names.is_empty();
    if state.has_unlisted_files {
        // Only a full pass adds the inotify watch that an unreadable directory lacks, and finds out
        // when the listing is complete again.
        options.request_rescan();
    }
    let destination = Place::Remote { side: sync.side(), cluster: None };
    let lineage = &mut Lineage::new(Place::Local(directory), destination, options);
    lineage.known_bucket.clone_from(&pusher.check.baseline.bucket_created);
    // An interrupted run must not leave the files of a private folder without its mode.
    Box::pin(folders::create(sync, uploader, &local, &remote)).await;
    Execution { transport: &pusher, options, lineage }.run(&mut state).await?;
    // A bare mount point has another mode than the disk that belongs there.
    if !pusher.looks_missing.get() {
        Box::pin(folders::update(sync, &local, &remote)).await;
    }
    if is_backup {
        Box::pin(pusher.remove_repository_state()).await;
    }
    if !options.delete && options.pass.is_none() {
        pusher.report_clashes(is_backup);
    }
    if let Some(pass) = options.pass {
        // An interim version that equals the closed file is its final version.
        for path in state.paths.iter().filter(|path| !path.is_unstored()) {
            if !pusher.open_files.contains_key(path.path) {
                pass.interims.remove(path.path);
            }
        }
    }
    Ok(())
}

struct Pusher<'a> {
    sync: SyncContext<'a>,
    uploader: Uploader<'a>,
    check: SourceCheck,
    local: &'a Scan,
    remote: &'a RemoteFiles,
    lost: &'a BTreeMap<Cid, u64>,
    open_files: BTreeMap<String, OpenFile>,
    ledger: Ledger<'a>,
    renames: Renames<'a>,
    signer: Option<Signer>,
    /// Whether a source directory looks unmounted or could not be listed.
    looks_missing: Cell<bool>,
}

impl<'a> Pusher<'a> {
    fn paths(&self) -> Vec<PathState<'a>> {
        let mut paths = Vec::with_capacity(self.remote.len());
        let mut objects = self.remote.iter().peekable();
        let without_file = |(key, object): (&'a String, &'a RemoteFile)| {
            let source = if self.is_absent(key) { Listed::Absent } else { Listed::Ignored };
            let why = uncopyable(key, object);
            let condition = why.map_or(Condition::Readable, Condition::Uncopyable);
            PathState::new(key, source, Listed::object(object.size, &object.cid, condition))
        };
        for (path, size) in self.local.files() {
            while let Some(earlier) = objects.next_if(|(key, _)| key.as_str() < path) {
                paths.push(without_file(earlier));
            }
            let destination = objects.next_if(|(key, _)| *key == path).map(|(_, object)| {
                let condition =
                    Condition::of_object(object.customer_key, self.lost.contains_key(&object.cid));
                Listed::object(object.size, &object.cid, condition)
            });
            let condition = match self.open_files.get(path) {
                _ if self.hides_folder(path) => Condition::Uncopyable(Uncopyable::FolderName),
                Some(OpenFile::Waiting) => Condition::Unfinished,
                Some(OpenFile::Due | OpenFile::Overdue) | None => Condition::Readable,
            };
            let source = Listed::local(size, condition);
            paths.push(PathState::new(path, source, destination.unwrap_or(Listed::Absent)));
        }
        paths.extend(objects.map(without_file));
        paths
    }

    /// Returns the object that most likely shares blocks with a file.
    fn similar(&self, path: &PathState<'_>) -> Option<(Name, &'a RemoteFile)> {
        let key = match path.destination.condition() {
            Some(Condition::Readable) => path.path,
            Some(_) => return None,
            None => self.renames.closest(Likeness::Size(path.source.file()?.size), path.path)?,
        };
        Some((self.sync.folder.listed_name(key), self.remote.get(key)?))
    }

    /// Returns the attributes of a file, if its object lacks them.
    fn changed_attributes(&self, path: &str) -> Option<FileAttributes> {
        let file = self.sync.directory.join(path);
        let metadata =
            if self.local.is_symlink(path) { file.symlink_metadata() } else { file.metadata() };
        preserve::changed(self.remote[path].attributes, &metadata.ok()?, self.sync.preserve)
    }

    /// Whether a symlink has the name of a stored folder. People move a directory to another disk
    /// and leave a link, so its files are not known to be deleted.
    fn hides_folder(&self, path: &str) -> bool {
        let SyncOptions { delete, trust_source, .. } = self.sync.options;
        self.local.is_symlink(path)
            && has_files_below(self.remote, path)
            && !(delete && trust_source)
    }

    /// Whether the local directory definitely has no file for this key. Returns false if the scan
    /// skipped the key's path or one of its parents, or would skip it.
    fn is_absent(&self, key: &str) -> bool {
        let kind = |path: &str| self.local.entries.get(path).copied();
        let is_opaque = |path: &str| {
            let is_listed = matches!(
                kind(path),
                None | Some(
                    EntryKind::Directory | EntryKind::File { .. } | EntryKind::Symlink { .. }
                )
            );
            !is_listed || self.hides_folder(path)
        };
        let is_folder_marker =
            key.is_empty() || key.strip_suffix('/').and_then(kind) == Some(EntryKind::Directory);
        matches!(kind(key), None | Some(EntryKind::Directory))
            && !is_folder_marker
            && !parents(key).any(is_opaque)
            && !self.local.ignores_key(key)
    }
}

impl Transport for Pusher<'_> {
    async fn compare(&self, paths: &[&str]) -> Vec<Result<Difference, Fault>> {
        let has_other_labels = |path: &str| Ok(self.changed_attributes(path).is_some());
        compare::files(
            self.sync,
            self.remote,
            &self.ledger,
            paths,
            self.uploader.progress,
            |path| self.local.is_symlink(path),
            has_other_labels,
        )
        .await
    }

    async fn copy(&self, path: &PathState<'_>) -> Result<PathOutcome, Fault> {
        let upload = FileUpload {
            sync: self.sync,
            uploader: self.uploader,
            relative: path.path,
            path: self.sync.directory.join(path.path),
            name: self.sync.folder.name(path.path)?,
            listed_object: self.remote.get(path.path),
            similar: self.similar(path),
            ledger: &self.ledger,
            signer: self.signer.as_ref().filter(|_| self.local.is_symlink(path.path)),
            open: self.open_files.get(path.path).copied(),
        };
        self.sync.retrying(async |is_retry| upload.run(is_retry).await).await
    }

    async fn relabel(&self, path: &PathState<'_>) -> Result<(), Fault> {
        let SyncContext { endpoints, directory, folder, options, .. } = self.sync;
        let file = directory.join(path.path);
        let Some(attributes) = self.changed_attributes(path.path) else {
            options.report.skip(&file.display(), VANISHED);
            return Ok(());
        };
        if !options.dry_run {
            let name = folder.name(path.path)?;
            let object = &self.remote[path.path];
            // The file may have changed since it was compared, and a newer modification time must
            // not be recorded for older content.
            let is_same = match self.local.is_symlink(path.path) {
                true => compare::is_same_symlink(&file, object),
                false => is_identical(endpoints, &file, &name, object).await?,
            };
            if !is_same {
                return Box::pin(self.copy(path)).await.map(drop);
            }
            let update =
                async |_| preserve::update_object(endpoints, &name, object.cid, attributes).await;
            self.sync.retrying(update).await?;
        }
        options.report.transferred("update", path.path, 0);
        Ok(())
    }

    async fn delete(&self, path: &str) -> Result<(), Fault> {
        let request = deletion(self.sync.side(), path, &self.remote[path].version)?;
        if !self.sync.options.dry_run {
            self.sync.retrying(async |_| request.execute(self.sync.endpoints).await).await?;
        }
        self.ledger.deleted(path);
        self.sync.options.report.deleted(path);
        Ok(())
    }

    fn report_uncopyable(&self, path: &str, why: Uncopyable) {
        let (name, report) = (self.sync.folder.listed_name(path), self.sync.options.report);
        if why == Uncopyable::CustomerKey {
            return report.fail(customer_key_fault("sync", &name));
        }
        let reason = format!(
            "it is a symlink, but {name} is a folder; add --follow-symlinks to copy its target, or --delete --trust-source to replace the folder"
        );
        report.omit(self.sync.directory.join(path).display().to_string(), &reason);
    }

    async fn missing<'a>(&self, state: &SyncState<'a>) -> Result<BTreeSet<&'a str>, Fault> {
        if !self.local.unreadable.is_empty() {
            if state.delete {
                let path = self.sync.directory.display();
                let warning = format!("nothing was deleted: {path} could not be listed completely");
                self.sync.options.report.warn(&warning);
            }
            self.looks_missing.set(true);
            return Ok(state.extraneous().collect());
        }
        let missing =
            self.check.finish(self.sync, self.local, state.extraneous().collect()).await?;
        self.looks_missing.update(|before| before || !missing.is_empty());
        Ok(missing)
    }
}

/// Says why an object cannot become a local file.
fn uncopyable(key: &str, object: &RemoteFile) -> Option<Uncopyable> {
    if object.customer_key {
        Some(Uncopyable::CustomerKey)
    } else if object.is_tree {
        Some(Uncopyable::Tree)
    } else {
        (!is_safe_key(key, object.size)).then_some(Uncopyable::UnsafeKey)
    }
}
