//! The remote side of a two-way sync, through the HTTP API.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Seek, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_base::platform::{self, FileFacts};
use cli_base::target::{BucketPrefix, Name};
use cli_client::metadata::read_object;
use cli_client::moves;
use cli_client::origin::Origin;
use cli_client::request::{ApiRequest, Preconditions};
use cli_plan::two_way::base::{ObjectKind, RemoteObject};
use cli_plan::two_way::late_edits::{self, LateEdit};
use cli_plan::two_way::{Target, git_index};
use cli_transfer::download::fetch::{Fetch, FetchError};
use cli_transfer::remote::RemoteFile;
use cli_transfer::room::Room;
use cli_transfer::share_binding::ShareBinding;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::{Basis, Uploader};
use cli_transfer::{JOBS_DEFAULT, blocking, is_transient, preserve};
use protocol_api::FileAttributes;
use protocol_base::dag::ByteRange;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::Method;

use super::directory::{Directory, resolve, with_executable};
use super::ignore_files::{self, IgnoreFiles, is_absence};
use super::listing::{LiveListing, SEAL_ENTRY};
use super::privacy::{OTHERS_BITS, Privacy, is_in_private_folder, is_private};
use super::sides::{Download, Refreshed, Remedies, RemoteListing, RemoteSide, Upload, changed};
use super::symlinks::Symlinks;
use super::versions;
use crate::local::{NANOS_PER_SECOND, local_file};
use crate::remote::{Side, compare, deletion, replacing, unreadable};
use crate::snapshot;

const DEFAULT_MODE: u32 = 0o644;
/// The change feed does not cover the ignore files above the folder, so they are read this often.
const ABOVE_INTERVAL: Duration = Duration::from_secs(10);
/// The most files to remember as changing during their uploads.
const BUSY_FILES_MAX: usize = 1000;
/// The largest Git index to download into a temporary file.
const GIT_INDEX_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct Bucket<'a> {
    pub(super) side: Side<'a>,
    pub(super) root: PathBuf,
    pub(super) listing: LiveListing<'a>,
    /// The old and new prefix of each renamed folder whose shares have not followed it yet.
    pub(super) folder_moves: RefCell<BTreeMap<String, String>>,
    pub(super) progress: Progress,
    pub(super) symlinks: Symlinks,
    room: Rc<Room>,
    ignore_files: Rc<RefCell<IgnoreFiles>>,
    above_read_at: Cell<Option<Instant>>,
    privacy: Rc<RefCell<Privacy>>,
    /// The files that have changed during an upload. They are now sent from a snapshot.
    busy_files: RefCell<BTreeSet<String>>,
    /// Whether a quota has refused an upload, so that small files are checked first too.
    was_full: Cell<bool>,
}

pub(super) fn attributes(mode: Option<u32>, executable: bool, modified: i64) -> FileAttributes {
    let mode = with_executable(mode.unwrap_or(DEFAULT_MODE), executable);
    FileAttributes::of_stat(
        mode,
        modified.div_euclid(NANOS_PER_SECOND),
        modified.rem_euclid(NANOS_PER_SECOND),
    )
}

fn warn(sentences: Vec<String>) {
    sentences.iter().for_each(|sentence| output::warning(sentence));
}

impl<'a> Bucket<'a> {
    pub(super) fn new(
        side: Side<'a>,
        local: &Directory<'_>,
        symlinks: Symlinks,
        is_dry_run: bool,
        progress: Progress,
    ) -> Self {
        Self {
            side,
            root: local.root.clone(),
            listing: LiveListing::new(side, is_dry_run),
            folder_moves: RefCell::default(),
            progress,
            symlinks,
            room: Rc::clone(&local.room),
            ignore_files: Rc::clone(&local.ignore_files),
            above_read_at: Cell::default(),
            privacy: Rc::clone(&local.privacy),
            busy_files: RefCell::default(),
            was_full: Cell::default(),
        }
    }

    /// Stores a private mode in an object, or in the marker of a folder that has been synced.
    pub(super) async fn make_private(
        &self,
        key: &str,
        object: Option<RemoteObject>,
        local_mode: u32,
    ) -> Result<(), Fault> {
        let Side { endpoints, folder } = self.side;
        let Some(object) = object else {
            if !key.ends_with('/') || !self.has_objects(key) {
                return Ok(());
            }
            return self.marker(key)?.parameter("metadata", "mode=700").execute(endpoints).await;
        };
        // The file of a confined symlink has no mode to store.
        if object.kind != ObjectKind::File {
            return Ok(());
        }
        let mode = object.mode.unwrap_or(local_mode) & 0o700;
        let attributes = FileAttributes::default().with_mode(Some(mode));
        let name = folder.name(key)?;
        preserve::update_object(endpoints, &name, object.cid, attributes).await
    }

    /// Whether a new local file must be private. A web page or a drive saves without a mode, so the
    /// last version that has one decides.
    async fn arrives_private(&self, path: &str, mut mode: Option<u32>) -> Result<bool, Fault> {
        if mode.is_none() {
            let versions = self.side.folder.versions(self.side.endpoints, path).await?;
            let mut versions = versions.iter().take_while(|version| !version.deleted);
            mode = versions.find_map(|it| FileAttributes::parse(&it.metadata).mode());
        }
        Ok(is_private(mode) || self.privacy.borrow().recorded.contains(path))
    }

    fn marker(&self, key: &str) -> Result<ApiRequest, Fault> {
        let name = self.side.folder.name(key)?;
        let request = ApiRequest::write(
            Method::PUT,
            name.path("objects"),
            format!("create the folder {name}"),
        );
        Ok(request.header("content-length", "0").conditions(&replacing(None)))
    }

    #[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
    async fn read_ignore_files_above(&self) -> Result<(), Fault> {
        if self.above_read_at.get().is_some_and(|at| at.elapsed() < ABOVE_INTERVAL) {
            return Ok(());
        }
        let above = ignore_files::read_above(self.side).await?;
        let mut files = self.ignore_files.borrow_mut();
        if above != files.above && !above.is_empty() {
            output::warning(&format!("a .shoalignore above {} also applies", self.side.folder));
        }
        files.above = above;
        self.above_read_at.set(Some(Instant::now()));
        Ok(())
    }

    /// Fails if a quota would refuse the upload, so that a retry does not send it again.
    async fn check_quota(&self, name: &Name, size: u64) -> Result<(), Fault> {
        let request = ApiRequest::get(name.path("room"), format!("upload {name}"));
        match request.parameter("size", size).execute(self.side.endpoints).await {
            Err(fault) if fault.kind == Kind::Full || is_transient(&fault) => Err(fault),
            // The upload itself reports any other refusal.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Opens the content that the round planned to upload.
    async fn open(&self, upload: &Upload<'_>) -> Result<Source, Fault> {
        let Upload { path, local, cid, .. } = *upload;
        let full = resolve(&self.root, path)?;
        let source = Source::file(&full)?;
        let is_unchanged =
            source.metadata().is_some_and(|it| local_file(it, false).stamp == local.stamp);
        if is_unchanged && !self.busy_files.borrow().contains(path) {
            return Ok(source);
        }
        let copy = blocking(move || {
            let copy = snapshot::copy_start(&full, local.size)?;
            Ok((copy.root()?.cid == cid).then_some(copy))
        });
        // The cache may have no room for a snapshot.
        copy.await.unwrap_or(is_unchanged.then_some(source)).ok_or_else(|| changed(path))
    }

    /// Returns the conditions for replacing `version`, or for creating the object.
    pub(super) async fn conditions(
        &self,
        path: &str,
        version: Option<u64>,
        origin: Option<&late_edits::Origin>,
    ) -> Result<Preconditions, Fault> {
        let mut conditions = replacing(version.map(|it| it.to_string()).as_deref());
        if let Some(origin) = origin {
            let (_, base) = Box::pin(versions::judge_edit(self.side, origin, path)).await?;
            conditions.edit_of = Some(base);
        }
        Ok(conditions)
    }

    fn has_objects(&self, prefix: &str) -> bool {
        let objects = self.listing.objects();
        objects.range(prefix.to_owned()..).next().is_some_and(|(key, _)| key.starts_with(prefix))
    }

    /// Moves the shares of the renamed folders whose files have all been moved.
    async fn finish_folder_moves(&self) {
        let Side { endpoints, folder } = self.side;
        let moves = self.folder_moves.borrow().clone();
        // Subfolders go first, because a folder's move ends the shares of those that went elsewhere.
        for (from, to) in moves.iter().rev().filter(|(from, _)| !self.has_objects(from)) {
            let old = folder.listed_name(from);
            let old = BucketPrefix { bucket: old.bucket, prefix: old.key };
            let new = folder.listed_name(to).key;
            if let Err(fault) =
                moves::follow_folder(endpoints, &old, Some(new.as_str())).await.map(warn)
            {
                output::warning(&fault.detail);
                if is_transient(&fault) {
                    return;
                }
            }
            self.folder_moves.borrow_mut().remove(from);
        }
    }

    async fn fetch(&self, download: &Download<'_>, mut file: File) -> Result<(), FetchError> {
        let Side { endpoints, folder } = self.side;
        let object = download.object;
        let name = folder.listed_name(download.path);
        let version = object.version.to_string();
        let origin = Origin::Object(&name, Some(&version));
        let seed = download.seed.map(|path| self.root.join(path));
        let is_single_block = object.cid.codec() == Codec::Raw;
        let reused = match seed.clone().filter(|_| is_single_block) {
            Some(seed) => blocking(move || Ok(compare::read_block(&seed, object.size, object.cid)))
                .await
                .map_err(FetchError::Fetch)?,
            None => None,
        };
        let root = match reused {
            Some(block) => block,
            None => endpoints.block(origin, object.cid).await.map_err(FetchError::Fetch)?,
        };
        if is_single_block {
            self.progress.add(object.size);
            return file
                .write_all(&root)
                .and_then(|()| file.set_len(root.len() as u64))
                .map_err(FetchError::Write);
        }
        let leftover = file.metadata().map_err(FetchError::Write)?.len();
        let fetch = Fetch {
            endpoints,
            origin,
            cid: object.cid,
            root,
            ancestors: &[],
            range: ByteRange::default(),
            progress: &self.progress,
        };
        Box::pin(fetch.run_reusing(file, leftover, seed.as_deref())).await.map(drop)
    }
}

impl RemoteSide for Bucket<'_> {
    fn location(&self) -> String {
        let folder = self.side.folder;
        folder.share().map_or_else(|| folder.to_string(), ShareBinding::identity)
    }

    fn is_read_only(&self) -> bool {
        self.side.folder.share().is_some_and(ShareBinding::is_read_only)
    }

    async fn check_share(&self) -> Result<(), Fault> {
        self.side.folder.check_share(self.side.endpoints).await
    }

    async fn refresh(&self, cursor: &str) -> Result<Refreshed, Fault> {
        Box::pin(self.read_ignore_files_above()).await?;
        Box::pin(self.room.tidy(self.side.endpoints, self.side.folder)).await;
        let refreshed = self.listing.refresh(cursor).await?;
        self.privacy.borrow_mut().note(&self.listing.objects(), refreshed.changed.as_ref());
        self.finish_folder_moves().await;
        Ok(refreshed)
    }

    fn listing(&self) -> Ref<'_, RemoteListing> {
        self.listing.objects()
    }

    async fn is_available(&self) -> bool {
        let Side { endpoints, folder } = self.side;
        let stale_reads = endpoints.stale_reads();
        !folder.probe(endpoints).await.is_err_and(|fault| is_transient(&fault))
            && endpoints.stale_reads() == stale_reads
    }

    async fn has_same_bytes(&self, path: &str, object: &RemoteObject) -> Result<bool, Fault> {
        let remote = RemoteFile {
            cid: object.cid,
            size: object.size,
            version: object.version.to_string(),
            customer_key: false,
            is_tree: false,
            is_symlink: false,
            attributes: FileAttributes::default(),
            inside: None,
        };
        let name = self.side.folder.listed_name(path);
        Box::pin(compare::is_identical(self.side.endpoints, &self.root.join(path), &name, &remote))
            .await
    }

    async fn moved_to(&self) -> Result<Option<String>, Fault> {
        let Side { endpoints, folder } = self.side;
        if folder.is_bucket() || folder.share().is_some() || !self.listing.objects().is_empty() {
            return Ok(None);
        }
        let prefix = moves::moved_to(endpoints, folder.location()).await?;
        Ok(prefix.map(|prefix| format!("{}/{prefix}", folder.location().bucket)))
    }

    async fn had_content(&self, files: &BTreeMap<String, Cid>) -> Result<BTreeSet<String>, Fault> {
        Box::pin(versions::find_outdated(self, files)).await
    }

    async fn symlink_refusal(
        &self,
        path: &str,
        object: &RemoteObject,
    ) -> Result<Option<String>, Fault> {
        Box::pin(self.judge_symlink(path, object)).await
    }

    async fn judge_edit(&self, origin: &late_edits::Origin, path: &str) -> Result<LateEdit, Fault> {
        Ok(Box::pin(versions::judge_edit(self.side, origin, path)).await?.0)
    }

    async fn recorded_rename(
        &self,
        folder: &str,
        member: &str,
        version: u64,
    ) -> Result<Option<String>, Fault> {
        Box::pin(versions::recorded_rename(self.side, folder, member, version)).await
    }

    async fn deletion_times(&self) -> Result<BTreeMap<String, i64>, Fault> {
        let deleted = Box::pin(versions::deleted_keys(self.side)).await?;
        Ok(deleted.into_iter().filter_map(|(key, time)| Some((key, time?))).collect())
    }

    async fn read_git_index(&self, side: Target, path: &str) -> Result<Vec<String>, Fault> {
        let local = resolve(&self.root, path)?;
        let failed = |error: io::Error| io_fault("cannot read", &local, &error);
        let mut file = match side {
            Target::Local => platform::open_regular(&local).map_err(failed)?.0,
            Target::Remote => {
                let object = self.listing().get(path).map(|object| **object);
                let object = object.filter(|it| it.size <= GIT_INDEX_BYTES_MAX);
                let Some(object) = object else { return Ok(Vec::new()) };
                let copy = tempfile::tempfile().map_err(failed)?;
                let download = Download { path, object, staged: "", seed: Some(path) };
                match self.fetch(&download, copy.try_clone().map_err(failed)?).await {
                    Ok(()) => copy,
                    Err(FetchError::Write(error)) => return Err(failed(error)),
                    Err(FetchError::Fetch(fault)) => return Err(fault),
                }
            }
        };
        file.rewind().map_err(failed)?;
        blocking(move || Ok(git_index::paths(BufReader::new(file)).unwrap_or_default())).await
    }

    async fn undo_plan(&self, folder: &str, damaged: &[&str]) -> Result<Remedies, Fault> {
        Box::pin(versions::undo_plan(self.side, folder, damaged)).await
    }

    async fn lost_among(&self, paths: &[String]) -> Result<BTreeSet<Cid>, Fault> {
        let keys = Vec::from_iter(paths.iter().map(String::as_str));
        Ok(Box::pin(unreadable::among(self.side, &keys, JOBS_DEFAULT.into())).await?.lost)
    }

    async fn restore(&self, path: &str, cid: Cid, renamed: Option<&str>) -> Result<(), Fault> {
        Box::pin(versions::restore(self, path, cid, renamed)).await
    }

    async fn check_room(&self, target: Target, path: &str, bytes: u64) -> Result<(), Fault> {
        let Side { endpoints, folder } = self.side;
        match target {
            Target::Local => self.room.require(endpoints, folder, bytes).await,
            Target::Remote => self.check_quota(&folder.name(path)?, bytes).await,
        }
    }

    async fn upload(&self, upload: Upload<'_>) -> Result<(Cid, u64), Fault> {
        if upload.is_symlink {
            return Box::pin(self.upload_symlink(upload)).await;
        }
        let Side { endpoints, folder } = self.side;
        let Upload { path, local, executable, replaces, basis, .. } = upload;
        let name = folder.name(path)?;
        if local.size > u64::from(CHUNK_BYTES) || self.was_full.get() {
            self.check_quota(&name, local.size).await?;
        }
        let source = self.open(&upload).await?.with_known_cid(upload.cid);
        let mode = source
            .metadata()
            .and_then(|it| FileFacts::of(it).mode)
            .filter(|_| local.executable.is_some())
            .map(|mode| {
                if !is_private(Some(mode)) && is_in_private_folder(&self.root, path) {
                    self.privacy.borrow_mut().note_upload(path);
                    mode & !OTHERS_BITS
                } else {
                    mode
                }
            });
        let source = source.with_attributes(attributes(
            mode.or(replaces.and_then(|it| it.mode)),
            executable,
            local.modified,
        ));
        let source = source.with_entry(SEAL_ENTRY, upload.seal.map(|seal| format!("{seal:x}")));
        let labels = match replaces {
            Some(_) => Labels::of(read_object(endpoints, &name, None).await?),
            None => Labels::default(),
        };
        let conditions =
            self.conditions(path, replaces.map(|it| it.version), upload.origin).await?;
        let basis = basis.map(|(path, object)| {
            (folder.listed_name(path), object.version.to_string(), object.cid)
        });
        let basis = basis.as_ref().map(|(name, version, cid)| Basis { name, version, cid: *cid });
        let uploader =
            Uploader { endpoints, storage: Default::default(), progress: &self.progress };
        match Box::pin(uploader.put_changed(&source, &name, &labels, &conditions, basis)).await {
            Err(fault) if fault.kind == Kind::Conflict && source.has_changed() => {
                let mut busy = self.busy_files.borrow_mut();
                if busy.len() == BUSY_FILES_MAX {
                    busy.clear();
                }
                busy.insert(path.to_owned());
                Err(changed(path))
            }
            Err(fault) if fault.kind == Kind::Full => {
                self.was_full.set(true);
                Err(fault)
            }
            stored => stored.map(|(root, object)| {
                (root.cid, object.version.and_then(|it| it.parse().ok()).unwrap_or_default())
            }),
        }
    }

    async fn download(&self, download: Download<'_>) -> Result<(), Fault> {
        let target = self.root.join(download.path);
        let staged = resolve(&self.root, download.staged)?;
        let failed = |error: io::Error| {
            // The disk may be full.
            drop(fs::remove_file(&staged));
            io_fault("cannot write", &target, &error)
        };
        let explain = |fault: Fault| Fault {
            detail: format!("cannot download {}: {}", download.path, fault.detail),
            ..fault
        };
        let Side { endpoints, folder } = self.side;
        let claim = self.room.claim(endpoints, folder, &staged, download.object.size);
        let _claim = claim.await.map_err(explain)?;
        // An interrupted download may have left a file of the other kind.
        if download.object.is_symlink() || staged.is_symlink() {
            fs::remove_file(&staged)
                .or_else(|it| if is_absence(&it) { Ok(()) } else { Err(failed(it)) })?;
        }
        if download.object.is_symlink() {
            let target = self.target_of(download.path, &download.object).await.map_err(explain)?;
            self.progress.add(download.object.size);
            return platform::create_symlink(&target, &staged).map_err(failed);
        }
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&staged)
            .map_err(failed)?;
        self.fetch(&download, file.try_clone().map_err(failed)?).await.map_err(
            |error| match error {
                FetchError::Write(error) => failed(error),
                FetchError::Fetch(fault) => explain(fault),
            },
        )?;
        if target.symlink_metadata().is_ok_and(|found| found.is_file()) {
            platform::inherit(&file, &target);
            return Ok(());
        }
        platform::inherit_group(&file, &target);
        if self.arrives_private(download.path, download.object.mode).await? {
            // A private file stays private, where the file system has modes.
            drop(platform::set_mode(&file, 0o600));
        }
        Ok(())
    }

    async fn relabel(
        &self,
        path: &str,
        object: &RemoteObject,
        modified: i64,
        executable: bool,
    ) -> Result<(), Fault> {
        let attributes = attributes(object.mode, executable, modified);
        preserve::update_object(
            self.side.endpoints,
            &self.side.folder.name(path)?,
            object.cid,
            attributes,
        )
        .await
    }

    async fn rename(
        &self,
        from: &str,
        version: u64,
        to: &str,
        origin: Option<&late_edits::Origin>,
    ) -> Result<(), Fault> {
        let conditions = self.conditions(to, None, origin).await?;
        self.privacy.borrow_mut().note_rename(from, to);
        let from = self.side.folder.name(from)?;
        let to = self.side.folder.name(to)?;
        let version = version.to_string();
        moves::move_object(self.side.endpoints, &from, &version, &to, &conditions).await.map(drop)
    }

    async fn place_of_history(&self, path: &str) -> Result<Option<String>, Fault> {
        Box::pin(versions::place_of_history(self.side, path)).await
    }

    async fn end_sharing(&self, key: &str) -> Result<(), Fault> {
        match moves::end_sharing(self.side.endpoints, &self.side.folder.name(key)?).await {
            Err(fault) if fault.kind == Kind::Denied => Ok(()),
            ended => ended.map(warn),
        }
    }

    async fn begin_folder_move(&self, from: &str, to: &str) -> Result<(), Fault> {
        let from = format!("{from}/");
        let to = format!("{to}/");
        self.folder_moves.borrow_mut().insert(from.clone(), to.clone());
        if self.has_objects(&to) {
            return Ok(());
        }
        // The round may have just created the marker, so the listing can lack it.
        let moved = async {
            let marker =
                read_object(self.side.endpoints, &self.side.folder.name(&from)?, None).await?;
            let version = marker.version.and_then(|it| it.parse().ok()).unwrap_or_default();
            self.rename(&from, version, &to, None).await
        };
        // Moving the marker pauses the recipients' syncs. If that is refused, the round deletes it.
        match moved.await {
            Err(fault) if is_transient(&fault) => Err(fault),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn delete(&self, key: &str, version: u64) -> Result<(), Fault> {
        deletion(self.side, key, &version.to_string())?.execute(self.side.endpoints).await
    }

    async fn create_marker(&self, key: &str) -> Result<(), Fault> {
        self.marker(key)?.execute(self.side.endpoints).await
    }
}
