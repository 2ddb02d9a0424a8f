//! The mounted folder, through the HTTP API.

mod blocks;
mod feed;
mod link;
mod store;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) use blocks::Blocks;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name};
use cli_base::value::Match;
use cli_client::metadata::{cid_of, read_bucket, read_object};
use cli_client::moves::follow_folder;
use cli_client::request::ApiRequest;
use cli_sync::replacing;
use cli_transfer::is_transient;
use cli_transfer::remote::Folder;
pub(crate) use link::Link;
use protocol_api::{FileAttributes, MOUNT_HEADER, Object, ObjectOp, ObjectRequest};
use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::{ContentType, DIRECTORY_TYPE};
use reqwest::Method;

use crate::cache::Cache;
use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, Unsent, is_folder};
use crate::volume::sides::{Cluster, Purpose, ReadDraft, Update};

pub(crate) const NANOS_PER_SECOND: i64 = 1_000_000_000;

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
}

fn entry_of(name: &Name, object: &Object) -> std::result::Result<Entry, Fault> {
    // Other programs give these names other formats, which is no reason to leave out the file.
    let attribute = |entry: &str| {
        let value = object.metadata.get(entry)?;
        FileAttributes::parse(&BTreeMap::from([(entry.to_owned(), value.clone())])).ok()
    };
    let written = chrono::DateTime::parse_from_rfc3339(&object.modified).ok();
    let written = written.and_then(|time| time.timestamp_nanos_opt()).unwrap_or_default();
    let default = Attributes::default_for(&name.key, written);
    let modified = attribute("mtime").and_then(FileAttributes::mtime);
    let modified = modified
        .and_then(|(seconds, nanos)| seconds.checked_mul(NANOS_PER_SECOND)?.checked_add(nanos));
    let mode = attribute("mode").and_then(FileAttributes::mode);
    let version = object.version.as_deref().and_then(|text| text.parse().ok());
    let no_version =
        || Fault::new(Kind::Internal, format!("invalid response for {name}: it has no version"));
    let is_tree = object.content_type == DIRECTORY_TYPE && object.size > 0;
    Ok(Entry {
        cid: cid_of(name, object)?,
        size: object.size,
        version: version.ok_or_else(no_version)?,
        written,
        attributes: Attributes {
            mode: mode.unwrap_or(default.mode),
            modified: modified.unwrap_or(written),
        },
        is_readable: !is_tree && !object.status.customer_key,
    })
}

fn metadata_of(Attributes { mode, modified }: Attributes) -> BTreeMap<String, String> {
    let (seconds, nanos) =
        (modified.div_euclid(NANOS_PER_SECOND), modified.rem_euclid(NANOS_PER_SECOND));
    FileAttributes::of_stat(mode, seconds, nanos).to_metadata()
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
    pub(crate) fn new(link: Link, folder: Folder, cache: Rc<Cache>) -> Self {
        let link = Rc::new(link);
        let blocks = Rc::new(Blocks::new(Rc::clone(&link), cache));
        Self {
            link,
            blocks,
            folder: RefCell::new(Rc::new(folder)),
            cursor: RefCell::default(),
            drops_versions: Cell::default(),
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

    /// Fails if the user may not write `size` bytes to a path.
    pub(crate) async fn check_room(&self, path: &str, size: u64) -> Result<()> {
        let name = self.name(path);
        let request =
            ApiRequest::get(name.path("room"), format!("write {name}")).parameter("size", size);
        match self.link.send::<()>(&request).await {
            // Older peers lack the route.
            Err(error) if error.is(Kind::NotFound) => Ok(()),
            checked => checked,
        }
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
        Ok(entry_of(name, &self.link.send(request).await?)?)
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
            found => Ok(Some(entry_of(&name, &found?)?)),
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
        Ok(entry_of(&to, &labelled.unwrap_or(moved))?)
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

    async fn move_shares(&self, from: &str, to: &str) -> Result<()> {
        let (Name { bucket, key: prefix }, to) = (self.name(from), self.name(to).key);
        let from = BucketPrefix { bucket, prefix };
        let follow = async || follow_folder(&self.link.endpoints, &from, Some(&to)).await;
        let notices = Box::pin(self.link.with_retries(follow)).await?;
        notices.iter().for_each(|notice| output::warning(notice));
        Ok(())
    }

    fn path_bytes_max(&self) -> usize {
        KEY_BYTES_MAX.saturating_sub(self.folder().location().prefix.len())
    }
}
