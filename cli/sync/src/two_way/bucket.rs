//! The remote side of a two-way sync, through the HTTP API.

use std::cell::{Ref, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cli_base::failure::io_fault;
use cli_base::output::{self, Progress};
use cli_base::platform::{self, FileFacts};
use cli_base::target::{BucketPrefix, parents};
use cli_client::metadata::read_object;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use cli_client::shared::follow_folder;
use cli_plan::two_way::base::RemoteObject;
use cli_transfer::download::fetch::{Fetch, FetchError};
use cli_transfer::remote::RemoteFile;
use cli_transfer::share_binding::ShareBinding;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::{Basis, Uploader};
use cli_transfer::{blocking, is_transient, preserve};
use protocol_api::{FileAttributes, ObjectOp};
use protocol_base::dag::ByteRange;
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::Method;

use super::directory::{resolve, with_executable};
use super::listing::LiveListing;
use super::scan::{NANOS_PER_SECOND, local_file};
use super::sides::{Download, Refreshed, RemoteListing, RemoteSide, Upload, changed};
use crate::compare;
use crate::destination::{deletion, replacing};
use crate::mirror::Side;

const DEFAULT_MODE: u32 = 0o644;

#[derive(Debug)]
pub(super) struct Bucket<'a> {
    pub(super) side: Side<'a>,
    pub(super) root: PathBuf,
    pub(super) listing: LiveListing<'a>,
    /// The old and new prefix of each renamed folder whose shares have not followed it yet.
    pub(super) folder_moves: RefCell<BTreeMap<String, String>>,
    pub(super) progress: Progress,
}

fn attributes(mode: Option<u32>, executable: bool, modified: i64) -> FileAttributes {
    let mode = with_executable(mode.unwrap_or(DEFAULT_MODE), executable);
    FileAttributes::of_stat(
        mode,
        modified.div_euclid(NANOS_PER_SECOND),
        modified.rem_euclid(NANOS_PER_SECOND),
    )
}

/// Returns whether a folder below the root keeps other users from a file. Folders have no modes in a
/// bucket, so the file's own mode must protect it on other computers.
fn is_in_private_folder(root: &Path, path: &str) -> bool {
    let mode = |folder| FileFacts::of(&root.join(folder).metadata().ok()?).mode;
    parents(path).filter_map(mode).any(|mode| mode & 0o011 == 0)
}

/// Returns the content of a file that consists of the object's only block.
fn read_block(path: &Path, object: RemoteObject) -> Option<Bytes> {
    let (file, metadata) = platform::open_regular(path).ok()?;
    let fits = metadata.len() == object.size && object.size <= u64::from(BLOCK_BYTES_MAX);
    let mut bytes = vec![0; usize::try_from(object.size).ok().filter(|_| fits)?];
    platform::read_exact_at(&file, &mut bytes, 0).ok()?;
    object.cid.matches(&bytes).then(|| bytes.into())
}

impl Bucket<'_> {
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
            if let Err(fault) = follow_folder(endpoints, &old, Some(new.as_str())).await {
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
            Some(seed) => {
                blocking(move || Ok(read_block(&seed, object))).await.map_err(FetchError::Fetch)?
            }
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
        let refreshed = self.listing.refresh(cursor).await?;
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
            attributes: Ok(FileAttributes::default()),
        };
        let name = self.side.folder.listed_name(path);
        Box::pin(compare::is_identical(self.side.endpoints, &self.root.join(path), &name, &remote))
            .await
    }

    async fn upload(&self, upload: Upload<'_>) -> Result<Cid, Fault> {
        let Side { endpoints, folder } = self.side;
        let Upload { path, local, executable, replaces, basis } = upload;
        let name = folder.name(path)?;
        let source = Source::file(&resolve(&self.root, path)?)?;
        let opened = source.metadata().filter(|it| local_file(it, false).stamp == local.stamp);
        let mode = FileFacts::of(opened.ok_or_else(|| changed(path))?)
            .mode
            .filter(|_| local.executable.is_some())
            .map(|mode| if is_in_private_folder(&self.root, path) { mode & !0o077 } else { mode });
        let source = source.with_attributes(attributes(
            mode.or(replaces.and_then(|it| it.mode)),
            executable,
            local.modified,
        ));
        let mut labels = match replaces {
            Some(_) => Labels::of(read_object(endpoints, &name, None).await?),
            None => Labels::default(),
        };
        labels.preserve = true;
        let conditions = replacing(replaces.map(|it| it.version.to_string()).as_deref());
        let basis = basis.map(|(path, object)| {
            (folder.listed_name(path), object.version.to_string(), object.cid)
        });
        let basis = basis.as_ref().map(|(name, version, cid)| Basis { name, version, cid: *cid });
        let uploader =
            Uploader { endpoints, storage: Default::default(), progress: &self.progress };
        match Box::pin(uploader.put_changed(&source, &name, &labels, &conditions, basis)).await {
            Err(fault) if fault.kind == Kind::Conflict && source.has_changed() => {
                Err(changed(path))
            }
            stored => stored.map(|(root, _)| root.cid),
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
                FetchError::Fetch(fault) => Fault {
                    detail: format!("cannot download {}: {}", download.path, fault.detail),
                    ..fault
                },
            },
        )?;
        if target.symlink_metadata().is_ok_and(|found| found.is_file()) {
            platform::inherit(&file, &target);
        } else if download.object.mode.is_some_and(|mode| mode & 0o077 == 0) {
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

    async fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        let from = self.side.folder.name(from)?;
        let to = self.side.folder.name(to)?;
        let request = ApiRequest::on_object(
            &to,
            &ObjectOp::Move { from: from.source(None) },
            format!("move {from} to {to}"),
        );
        request.conditions(&replacing(None)).execute(self.side.endpoints).await
    }

    async fn begin_folder_move(&self, from: &str, to: &str) -> Result<(), Fault> {
        let from = format!("{from}/");
        let to = format!("{to}/");
        if self.has_objects(&to) {
            return Ok(());
        }
        self.folder_moves.borrow_mut().insert(from.clone(), to.clone());
        // Moving the marker pauses the recipients' syncs. If that is refused, the round deletes it.
        match self.rename(&from, &to).await {
            Err(fault) if is_transient(&fault) => Err(fault),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn delete(&self, key: &str, version: u64) -> Result<(), Fault> {
        deletion(self.side, key, &version.to_string())?.execute(self.side.endpoints).await
    }

    async fn create_marker(&self, key: &str) -> Result<(), Fault> {
        let name = self.side.folder.name(key)?;
        let request = ApiRequest::write(
            Method::PUT,
            name.path("objects"),
            format!("create the folder {name}"),
        );
        request
            .header("content-length", "0")
            .conditions(&replacing(None))
            .execute(self.side.endpoints)
            .await
    }
}
