//! The mounted folder, through the HTTP API.

mod blocks;
mod feed;
mod link;
mod store;
mod uploads;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::rc::Rc;

pub(crate) use blocks::Blocks;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name};
use cli_base::value::Match;
use cli_client::late_edits::{EditBase, whereabouts};
use cli_client::metadata::{cid_of, read_bucket, read_object};
use cli_client::operations::{begin_request, progress_request};
use cli_client::request::ApiRequest;
use cli_sync::replacing;
use cli_transfer::is_transient;
use cli_transfer::remote::Folder;
use cli_transfer::symlink::{self, MARK_ENTRY, Signer};
use cli_transfer::upload::checked::with_digest;
pub(crate) use link::Link;
use lru::LruCache;
use protocol_api::{
    FileAttributes, FolderName, FolderOperation, MOUNT_HEADER, MergeRule, Object, ObjectOp,
    ObjectRequest, OperationFile, OperationRequest, OperationState,
};
use protocol_base::dag::Block;
use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::{Cid, Codec, Fault, Kind};
use protocol_metadata::metadata::{ContentType, DIRECTORY_TYPE};
use reqwest::Method;
use rustix::io::Errno;

use crate::cache::Cache;
use crate::error::{Error, Result};
use crate::state::{Attributes, BaseName, Entry, NANOS_PER_SECOND, Unsent, is_folder};
use crate::volume::sides::{Cluster, Location, MovedFolder, Purpose, ReadDraft, Update};

const SENT_LEAVES_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("it is not zero");
/// The type in a stored mode, also for a folder.
const REGULAR_FILE: u32 = 0o100_000;
/// The set-ID and sticky bits. Only folders keep them, because there they let no program run with other rights.
pub(crate) const SPECIAL_BITS: u32 = 0o7000;

#[derive(Debug)]
pub(crate) struct Remote {
    pub(crate) link: Rc<Link>,
    pub(crate) blocks: Rc<Blocks>,
    /// It changes when the owner of a share moves it.
    folder: RefCell<Rc<Folder>>,
    /// The position in the change feed, or `None` if the folder must be listed.
    cursor: RefCell<Option<String>>,
    /// Whether the mount removes interim versions, once that is known. It leaves a thinned history to the cluster.
    drops_versions: Cell<Option<bool>>,
    signer: OnceCell<Signer>,
    /// Signs symlinks if the cluster has no key for the user.
    local_key: String,
    /// The latest leaves with their leases, so that a file that repeats itself is sent once.
    sent_leaves: RefCell<LruCache<(String, Cid), ()>>,
    /// The dropped leaf that was read last. The kernel reads a leaf in several parts.
    read_back: RefCell<Option<Block>>,
}

fn nanos_of(time: &str) -> i64 {
    let time = chrono::DateTime::parse_from_rfc3339(time).ok();
    time.and_then(|time| time.timestamp_nanos_opt()).unwrap_or_default()
}

fn metadata_of(Attributes { mode, modified }: Attributes) -> BTreeMap<String, String> {
    let (seconds, nanos) =
        (modified.div_euclid(NANOS_PER_SECOND), modified.rem_euclid(NANOS_PER_SECOND));
    let mut metadata = FileAttributes::of_stat(mode, seconds, nanos).to_metadata();
    // Other clients ignore the special bits, which `of_stat` drops.
    metadata.insert("mode".to_owned(), format!("{:o}", REGULAR_FILE | mode));
    metadata
}

/// Makes a write depend on the version at `name`, and lets the cluster recognise it as a step of an editor's save.
fn guarded(request: ApiRequest, name: &Name, replaces: Option<&Entry>) -> ApiRequest {
    let request =
        request.conditions(&replacing(replaces.map(|it| it.version.to_string()).as_deref()));
    // A new folder must not get the links of a deleted one.
    if is_folder(&name.key) { request } else { request.header(MOUNT_HEADER, "1") }
}

/// Like [`guarded`], but a file that only reuses a deleted one's name is no save of it.
fn placed(
    request: ApiRequest,
    name: &Name,
    replaces: Option<&Entry>,
    reuses_name: bool,
) -> ApiRequest {
    if reuses_name && replaces.is_none() {
        return request.conditions(&replacing(None));
    }
    guarded(request, name, replaces)
}

impl Remote {
    pub(crate) fn new(link: Link, folder: Folder, cache: Rc<Cache>, local_key: String) -> Self {
        let link = Rc::new(link);
        let blocks = Rc::new(Blocks::new(Rc::clone(&link), cache));
        Self {
            link,
            blocks,
            folder: RefCell::new(Rc::new(folder)),
            cursor: RefCell::default(),
            drops_versions: Cell::default(),
            signer: OnceCell::new(),
            local_key,
            sent_leaves: RefCell::new(LruCache::new(SENT_LEAVES_MAX)),
            read_back: RefCell::default(),
        }
    }

    pub(crate) fn folder(&self) -> Rc<Folder> {
        Rc::clone(&self.folder.borrow())
    }

    pub(crate) fn set_folder(&self, folder: Folder) {
        self.folder.replace(Rc::new(folder));
        self.cursor.take();
    }

    pub(crate) fn name(&self, path: &str) -> Name {
        self.folder().listed_name(path)
    }

    pub(crate) async fn cluster_id(&self) -> Result<String> {
        let request = ApiRequest::get("cluster", "identify the cluster");
        Ok(self.link.send::<protocol_api::Cluster>(&request).await?.id)
    }

    /// Must succeed before any object is read.
    async fn identify(&self) -> std::result::Result<&Signer, Fault> {
        if let Some(signer) = self.signer.get() {
            return Ok(signer);
        }
        let signer = Signer::fetch(&self.link.endpoints, Some(&self.local_key)).await?;
        Ok(self.signer.get_or_init(|| signer))
    }

    fn entry_of(&self, name: &Name, object: &Object) -> std::result::Result<Entry, Fault> {
        let stored = FileAttributes::parse(&object.metadata);
        let written = nanos_of(&object.modified);
        let default =
            Attributes::default_for(&name.key, object.saved.as_deref().map_or(written, nanos_of));
        let modified = stored
            .mtime()
            .and_then(|(seconds, nanos)| seconds.checked_mul(NANOS_PER_SECOND)?.checked_add(nanos));
        let folder_mode = object.metadata.get("mode").filter(|_| is_folder(&name.key));
        let special = folder_mode.and_then(|text| u32::from_str_radix(text, 8).ok()).unwrap_or(0)
            & SPECIAL_BITS;
        let cid = cid_of(name, object)?;
        let version = object.version.as_deref().and_then(|text| text.parse().ok());
        let no_version = || {
            Fault::new(Kind::Internal, format!("invalid response for {name}: it has no version"))
        };
        let is_tree = object.content_type == DIRECTORY_TYPE && object.size > 0;
        Ok(Entry {
            cid,
            size: object.size,
            version: version.ok_or_else(no_version)?,
            written,
            attributes: Attributes {
                mode: stored.mode().map_or(default.mode, |mode| mode | special),
                modified: modified.unwrap_or(written),
            },
            is_readable: !is_tree && !object.status.customer_key,
            symlink: self.signer.get().and_then(|signer| signer.symlink_of(object, cid)),
        })
    }

    fn edit_base(&self, base: &BaseName) -> EditBase {
        EditBase { key: self.name(&base.path).key, version: base.version }
    }

    async fn object(&self, name: &Name) -> Result<Object> {
        self.link.with_retries(async || read_object(&self.link.endpoints, name, None).await).await
    }

    /// Gives a renamed file the tags, visibility and media type of the `document` that it has replaced, or else the type of its new name.
    /// Returns the changed object.
    async fn relabel(
        &self,
        name: &Name,
        moved: &Object,
        document: Option<Object>,
    ) -> Option<Object> {
        let unknown = ContentType::default();
        let public = document.as_ref().is_some_and(|it| it.public && !moved.public).then_some(true);
        let (tags, old_type) = document.map(|it| (it.tags, it.content_type)).unzip();
        let tags = tags.filter(|tags| !tags.is_empty() && moved.tags.is_empty());
        let guess = mime_guess::from_path(&name.key).first_raw().filter(|_| !is_folder(&name.key));
        let content_type =
            old_type.filter(|it| it != unknown.as_str()).or(guess.map(str::to_owned));
        let content_type = content_type.filter(|_| moved.content_type == unknown.as_str());
        if tags.is_none() && content_type.is_none() && public.is_none() {
            return None;
        }
        let op = ObjectOp::Set { tags, content_type, public };
        let request = ApiRequest::on_object(name, &op, format!("keep the tags and type of {name}"));
        let labelled =
            self.link.send(&request.if_match(Some(&Match::version(moved.version.as_ref()?)))).await;
        labelled.inspect_err(|error| output::warning(&error.to_string())).ok()
    }

    /// Sends a request that responds with the new version of `name`.
    async fn write(&self, name: &Name, request: &ApiRequest) -> Result<Entry> {
        Ok(self.entry_of(name, &self.link.send(request).await?)?)
    }
}

impl Cluster for Remote {
    async fn update(&self) -> Result<Update> {
        let update = self.link.with_retries(async || Box::pin(self.next_update()).await).await;
        self.link.is_down.set(update.as_ref().is_err_and(Error::is_outage));
        update
    }

    async fn stat(&self, path: &str) -> Result<Option<Entry>> {
        let name = self.name(path);
        let read =
            async || self.link.with_quorum(read_object(&self.link.endpoints, &name, None)).await;
        match Box::pin(self.link.with_retries(read)).await {
            Err(error) if error.is(Kind::NotFound) => {
                // A folder that the user can no longer reach gives the same response.
                let folder = self.folder();
                let probe = async || folder.probe(&self.link.endpoints).await;
                Box::pin(self.link.with_retries(probe)).await.map(|()| None)
            }
            found => Ok(Some(self.entry_of(&name, &found?)?)),
        }
    }

    async fn read(&self, path: &str, entry: &Entry, offset: u64, out: &mut [u8]) -> Result<()> {
        Box::pin(self.blocks.read(&self.name(path), entry, offset, out)).await
    }

    async fn store(
        &self,
        path: &str,
        replaces: Option<&Entry>,
        unsent: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Entry> {
        Box::pin(self.store_draft(path, replaces, unsent, read)).await
    }

    async fn store_symlink(
        &self,
        path: &str,
        target: &[u8],
        attributes: Attributes,
    ) -> Result<Entry> {
        let signer = Box::pin(self.link.with_retries(async || self.identify().await)).await?;
        let (name, cid) = (self.name(path), Cid::of(Codec::Raw, target));
        let mark = format!("{MARK_ENTRY}={}", signer.mark(target));
        let request = store::upload(Method::PUT, &name, attributes, target.to_vec().into());
        let request = with_digest(request.parameter("metadata", mark), *cid.digest());
        self.blocks.cache.put(cid, target);
        self.write(&name, &request.conditions(&replacing(None))).await
    }

    async fn symlink_reach(&self, path: &str, link: Cid) -> Result<Option<String>> {
        let find = async || {
            let user = &self.identify().await?.user;
            Box::pin(symlink::reach(&self.link.endpoints, &self.folder(), user, path, link)).await
        };
        Box::pin(self.link.with_retries(find)).await
    }

    async fn check_room(&self, path: &str, size: u64) -> Result<()> {
        let name = self.name(path);
        let request =
            ApiRequest::get(name.path("room"), format!("write {name}")).parameter("size", size);
        match self.link.send::<()>(&request).await {
            // The write itself creates a missing bucket, or reports it.
            Err(error) if error.is(Kind::NotFound) => Ok(()),
            checked => checked,
        }
    }

    async fn locate(&self, base: &BaseName, target: Option<&str>) -> Result<Location> {
        let (folder, base) = (self.folder(), self.edit_base(base));
        let BucketPrefix { bucket, prefix } = folder.location();
        let target = target.map(|path| self.name(path).key);
        let ask =
            async || whereabouts(&self.link.endpoints, bucket, &base, target.as_deref()).await;
        let found = Box::pin(self.link.with_retries(ask)).await?;
        Ok(Location {
            path: found.key.and_then(|key| key.strip_prefix(prefix).map(str::to_owned)),
            gains_readers: found.gains_readers,
        })
    }

    async fn find_version(&self, path: &str, content: Cid) -> Result<Option<Entry>> {
        let (folder, name) = (self.folder(), self.name(path));
        let list = async || folder.versions(&self.link.endpoints, path).await;
        let versions = Box::pin(self.link.with_retries(list)).await?;
        let mut entries = versions.iter().filter_map(|object| self.entry_of(&name, object).ok());
        Ok(entries.find(|entry| entry.cid == content))
    }

    async fn keeps_deleted(&self, path: &str) -> bool {
        let (endpoints, folder) = (&self.link.endpoints, self.folder());
        match Box::pin(read_bucket(endpoints, &folder.location().bucket)).await {
            Ok(bucket) => {
                matches!(bucket.versioning.as_str(), "native" | "enabled")
                    && bucket.keep_versions != Some(1)
            }
            // The recipient of a share cannot read the bucket's settings, but sees whether the file has a history.
            Err(_) => {
                Box::pin(folder.versions(endpoints, path)).await.is_ok_and(|all| all.len() > 1)
            }
        }
    }

    async fn cid_of(&self, unsent: &Unsent, read: &impl ReadDraft) -> Result<Cid> {
        let build =
            async |reuses| Box::pin(self.build(unsent, reuses, read, async |_| Ok(()))).await;
        match build(true).await {
            Err(error) if error.is(Kind::NotFound) => Ok(build(false).await?.cid),
            root => Ok(root?.cid),
        }
    }

    async fn set_attributes(&self, path: &str, entry: &Entry, new: Attributes) -> Result<Entry> {
        let name = self.name(path);
        let mut metadata = Box::pin(self.object(&name)).await?.metadata;
        metadata.extend(metadata_of(new));
        let op = ObjectOp::Set { tags: None, content_type: None, public: None };
        let request =
            ApiRequest::write(Method::POST, name.path("objects"), format!("change {name}"));
        let request = request.json(&ObjectRequest { op, metadata: Some(metadata) });
        self.write(&name, &guarded(request, &name, Some(entry))).await
    }

    async fn copy(&self, from: &str, source: &Entry, to: &str) -> Result<Entry> {
        let (from, to) = (self.name(from), self.name(to));
        let from = from.source(Some(&source.version.to_string()));
        let op = ObjectOp::Copy { from, tags: None, content_type: None };
        let request = ApiRequest::on_object(&to, &op, format!("create {to}"));
        self.write(&to, &guarded(request, &to, None)).await
    }

    async fn rename(
        &self,
        from: &str,
        source: &Entry,
        to: &str,
        replaces: Option<&Entry>,
        purpose: Purpose,
    ) -> Result<Entry> {
        let (from, to) = (self.name(from), self.name(to));
        let op = ObjectOp::Move { from: from.source(Some(&source.version.to_string())) };
        let request = ApiRequest::on_object(&to, &op, format!("move {from} to {to}"));
        let document = match replaces {
            Some(_) => Some(Box::pin(self.object(&to)).await?),
            None => None,
        };
        let (is_save, reuses_name) = (purpose == Purpose::Save, purpose == Purpose::Reuse);
        let document = document.map(|it| Object { public: it.public && is_save, ..it });
        let moved = self.link.send(&placed(request, &to, replaces, reuses_name)).await?;
        let labelled = Box::pin(self.relabel(&to, &moved, document)).await;
        Ok(self.entry_of(&to, &labelled.unwrap_or(moved))?)
    }

    async fn move_folder(&self, from: &str, to: &str, merge: MergeRule) -> Result<MovedFolder> {
        let [folder, new] = [from, to].map(|path| {
            let Name { bucket, key } = self.name(path);
            FolderName { bucket, prefix: key }
        });
        let (what, prefix) = (format!("move {from} to {to}"), folder.prefix.clone());
        let body = OperationRequest::Move { folder, to: new, merge, owner: None };
        let mut report: FolderOperation = match self.link.send(&begin_request(&body, &what)).await {
            // The folder has only files that were never sent, or another client has emptied it.
            Err(error) if error.is(Kind::NotFound) => return Ok(MovedFolder::default()),
            Err(error) if error.is(Kind::Precondition) => return Err(Errno::NOTEMPTY.into()),
            // A program would take EINVAL for a move into the folder itself.
            Err(error) if error.is(Kind::Invalid) => {
                return Err(Error::Local(Errno::PERM, error.to_string()));
            }
            report => report?,
        };
        let mut files = Vec::new();
        loop {
            for OperationFile { key, object, .. } in report.files.drain(..) {
                let Some(object) = object else { continue };
                let entry = self.entry_of(&self.name(&key.replacen(&prefix, to, 1)), &object)?;
                files.push((key.replacen(&prefix, from, 1), entry));
            }
            let Some(request) = progress_request(&report, &what) else { break };
            report = self.link.send(&request).await?;
        }
        report.notices.iter().for_each(|notice| output::warning(notice));
        let stayed = report.refused.into_iter().next().map(|it| (it.key, it.error));
        let refusal = stayed.or(report.error.map(|error| (prefix, error))).map(|(key, error)| {
            let fault = Fault::from(error);
            Fault { detail: format!("cannot move {key}: {}", fault.detail), ..fault }.into()
        });
        let stopped = (report.state == OperationState::Stopped).then(|| Errno::CANCELED.into());
        Ok(MovedFolder { files, refusal: refusal.or(stopped) })
    }

    async fn delete(&self, path: &str, entry: &Entry) -> Result<()> {
        let name = self.name(path);
        let request =
            ApiRequest::write(Method::DELETE, name.path("objects"), format!("delete {name}"));
        self.link.send::<serde_json::Value>(&guarded(request, &name, Some(entry))).await.map(drop)
    }

    async fn drop_version(&self, path: &str, version: u64) {
        let name = self.name(path);
        if self.drops_versions.get().is_none() {
            let bucket = Box::pin(read_bucket(&self.link.endpoints, &name.bucket)).await;
            let is_known = !bucket.as_ref().is_err_and(is_transient);
            self.drops_versions.set(is_known.then(|| bucket.is_ok_and(|it| !it.thin_history)));
        }
        if self.drops_versions.get() != Some(true) {
            return;
        }
        let request =
            ApiRequest::write(Method::DELETE, name.path("objects"), format!("tidy {name}"));
        let request = request
            .parameter("version", version)
            .if_match(Some(&Match::version(&version.to_string())));
        drop(Box::pin(request.no_unavailable_retries().execute(&self.link.endpoints)).await);
    }

    fn path_bytes_max(&self) -> usize {
        KEY_BYTES_MAX.saturating_sub(self.folder().location().prefix.len())
    }
}
