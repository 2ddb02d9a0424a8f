//! Makes one object in the destination equal to its source.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use cli_base::output::Progress;
use cli_base::target::Name;
use cli_base::value::Match;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, BLOCK_TIMEOUT, Endpoint, Routing};
use cli_client::metadata::{cid_of, customer_key_fault};
use cli_client::origin::Origin;
use cli_client::request::{ApiRequest, Preconditions};
use cli_client::response::json_body;
use cli_transfer::symlink::{MARK_ENTRY, Signer};
use cli_transfer::upload::journal::RESUME_WINDOW;
use cli_transfer::upload::lease::{Lease, commit_timeout};
use cli_transfer::upload::options::Storage;
use cli_transfer::upload::resumable::{RESUMABLE_BYTES_MIN, is_missing_block};
use cli_transfer::upload::store::Uploader;
use cli_transfer::walk::Dag;
use cli_transfer::{FILE_ATTEMPTS_MAX, is_transient};
use protocol_api::{Object, ObjectOp, ObjectRequest};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::Method;
use tokio::sync::{OnceCell, Semaphore};

use super::Mirror;
use super::blocks::{BlockCopy, held};
use super::side::{Entries, Entry, ObjectLabels, StoredObject};
use crate::one_way::SyncOptions;
use crate::one_way::destination::Listings;
use crate::remote::replacing;

/// A smaller object is always sent. Reusing its block would take two more metadata commits.
const REUSE_BYTES_MIN: u64 = 16 << 10;

/// The most bytes of tags and user metadata to put in a URL, which proxies limit.
const QUERY_LABEL_BYTES_MAX: usize = 1024;

/// Copies the objects of one pass.
#[derive(Debug)]
pub(super) struct Copier<'a> {
    pub(super) mirror: Mirror<'a>,
    pub(super) listings: &'a Listings<Entries, Entry>,
    progress: &'a Progress,
    /// One permit for each block in memory.
    slots: Semaphore,
    /// For a root that the pass needs, a key in the destination that has it.
    holders: RefCell<BTreeMap<Cid, String>>,
    /// The user's signers in the source and the destination.
    signers: OnceCell<(Signer, Signer)>,
}

/// An object in the destination whose blocks a new version can reuse.
#[derive(Debug)]
struct Base {
    name: Name,
    root: Cid,
    size: u64,
}

/// The write of one new version.
#[derive(Debug)]
struct NewVersion<'a> {
    source: &'a StoredObject,
    name: &'a Name,
    /// Publishing is never copied, but a published object stays published.
    public: bool,
    conditions: Preconditions,
    operation: String,
}

impl<'a> Copier<'a> {
    pub(super) fn new(
        mirror: Mirror<'a>,
        progress: &'a Progress,
        wanted: &BTreeSet<Cid>,
        listings: &'a Listings<Entries, Entry>,
    ) -> Self {
        let holders = listings
            .destination
            .iter()
            .filter(|(_, entry)| wanted.contains(&entry.cid) && !entry.customer_key)
            .filter(|(_, entry)| !listings.lost.contains_key(&entry.cid))
            .map(|(key, entry)| (entry.cid, key.clone()));
        let holders = RefCell::new(holders.collect());
        Self {
            mirror,
            listings,
            progress,
            slots: Semaphore::new(BLOCK_REQUESTS_MAX),
            holders,
            signers: OnceCell::new(),
        }
    }

    /// Brings the latest version of one key to the destination.
    pub(super) async fn sync_key(&self, key: &str, is_retry: bool) -> Result<(), Fault> {
        let Mirror { source: side, options: SyncOptions { report, .. }, .. } = self.mirror;
        let number = |version: &str| version.parse::<u64>().ok();
        // A listing hides the labels of an object that the user may not read, but this read fails.
        let mut latest = side.read(key).await?;
        for _ in 0..FILE_ATTEMPTS_MAX {
            let Some(mut source) = latest else {
                report.skip(&format!("{}{key}", side.folder), "it was deleted during the sync");
                return Ok(());
            };
            // The planner judged the listing. A stale read or a recovery since then shows only here.
            if number(&source.version) < number(&self.listings.source[key].version) {
                let detail = format!(
                    "cannot copy {}: it went back to an older version during the sync; run the command again",
                    source.name
                );
                return Err(Fault::new(Kind::Precondition, detail));
            }
            Box::pin(self.sign_symlink(&mut source)).await?;
            let fault = match Box::pin(self.update(key, &source, is_retry)).await {
                // A replaced version may lose its blocks, and the user may lose access to them.
                Err(fault) if fault.kind == Kind::NotFound => fault,
                outcome => return outcome,
            };
            latest = side.read(key).await?;
            if latest.as_ref().is_some_and(|latest| latest.version == source.version) {
                return Err(fault);
            }
        }
        let detail =
            format!("cannot copy {}{key}: it keeps changing; run the command again", side.folder);
        Err(Fault::new(Kind::Precondition, detail))
    }

    /// Keeps the user's own symlink theirs, so that a restore from the copy does not confine it.
    async fn sign_symlink(&self, object: &mut StoredObject) -> Result<(), Fault> {
        let Some(mark) = object.labels.metadata.get_mut(MARK_ENTRY) else { return Ok(()) };
        let [from, to] = [self.mirror.source, self.mirror.destination]
            .map(|it| Signer::fetch(it.endpoints, None));
        let (from, to) =
            self.signers.get_or_try_init(|| futures::future::try_join(from, to)).await?;
        if let Some(signed) = from.mark_of_copy(&object.owner, mark, object.cid, to) {
            *mark = signed;
        }
        Ok(())
    }

    async fn update(&self, key: &str, source: &StoredObject, is_retry: bool) -> Result<(), Fault> {
        let Mirror { destination, options: SyncOptions { report, dry_run, .. }, .. } = self.mirror;
        let is_listed = self.listings.destination.contains_key(key);
        let name = &destination.folder.name(key)?;
        // A failed attempt may have been committed.
        let mut current = if is_listed || is_retry { destination.read(key).await? } else { None };
        // The blocks of the source are useless without its key row, and a write would replace the
        // destination with plaintext.
        if let Some(sealed) = [source].into_iter().chain(&current).find(|it| it.customer_key) {
            return Err(customer_key_fault("sync", &sealed.name));
        }
        let has_content = current.as_ref().is_some_and(|current| current.cid == source.cid)
            && !self.listings.lost.contains_key(&source.cid);
        let is_equal = has_content && current.as_ref().is_some_and(|it| it.labels == source.labels);
        if !is_equal && !dry_run {
            let is_relabelled = match &mut current {
                Some(current) if has_content => self.set_labels(current, &source.labels).await?,
                Some(_) | None => false,
            };
            if !is_relabelled {
                Box::pin(self.write(source, name, current.as_ref())).await?;
                self.holders.borrow_mut().insert(source.cid, key.to_owned());
            }
        }
        self.progress.add(source.size);
        match (has_content, is_equal) {
            (true, true) if !is_retry => report.unchanged(),
            (true, false) => report.transferred("update", key, 0),
            _ => report.transferred("copy", key, source.size),
        }
        Ok(())
    }

    /// Changes the labels in place. Returns false if that is denied, as it is for a locked version.
    async fn set_labels(
        &self,
        current: &mut StoredObject,
        labels: &ObjectLabels,
    ) -> Result<bool, Fault> {
        let old = &current.labels;
        let tags = (old.tags != labels.tags).then(|| labels.tags.clone());
        let content_type =
            (old.content_type != labels.content_type).then(|| labels.content_type.clone());
        let mut changes = Vec::new();
        if tags.is_some() || content_type.is_some() {
            let op = ObjectOp::Set { tags, content_type, public: None };
            changes.push(ObjectRequest { op, metadata: None });
        }
        // User metadata needs a request of its own.
        if old.metadata != labels.metadata {
            let op = ObjectOp::Set { tags: None, content_type: None, public: None };
            changes.push(ObjectRequest { op, metadata: Some(labels.metadata.clone()) });
        }
        for change in changes {
            let (path, operation) =
                (current.name.path("objects"), format!("update {}", current.name));
            let request = ApiRequest::write(Method::POST, path, operation)
                .json(&change)
                .if_match(Some(&Match::version(&current.version)));
            match request.send::<Object>(self.mirror.destination.endpoints).await {
                Ok(object) => current.version = object.version.unwrap_or_default(),
                Err(fault) if fault.kind == Kind::Denied => return Ok(false),
                Err(fault) => return Err(fault),
            }
        }
        Ok(true)
    }

    /// Writes `source` as a new version that replaces `current`.
    async fn write(
        &self,
        source: &StoredObject,
        name: &Name,
        current: Option<&StoredObject>,
    ) -> Result<(), Fault> {
        let conditions = replacing(current.map(|current| current.version.as_str()));
        let public = current.is_some_and(|current| current.public);
        let operation = format!("copy {} to {name}", source.name);
        let new = NewVersion { source, name, public, conditions, operation };
        let base = self.base(source, current);
        let endpoints = self.mirror.destination.endpoints;
        let is_sent_whole = fits_one_request(source)
            && (source.size < REUSE_BYTES_MIN
                || (base.as_ref().is_none_or(|base| base.root != source.cid)
                    && held(endpoints, &[source.cid]).await?.is_empty()));
        let object = match is_sent_whole {
            true => Box::pin(self.send_whole(&new)).await?,
            false => Box::pin(self.send_blocks(&new, base.as_ref())).await?,
        };
        let stored = cid_of(name, &object)?;
        if stored != source.cid {
            let detail = format!(
                "{name} was stored as {stored}, but its source is {}; do not rely on it, sync again",
                source.cid
            );
            return Err(Fault::new(Kind::Corrupt, detail));
        }
        Ok(())
    }

    /// Returns an object with the same content, or else the version that is being replaced.
    fn base(&self, source: &StoredObject, current: Option<&StoredObject>) -> Option<Base> {
        let folder = self.mirror.destination.folder;
        let holder = self.holders.borrow().get(&source.cid).map(|key| folder.listed_name(key));
        let equal = holder.map(|name| Base { name, root: source.cid, size: source.size });
        equal.or_else(|| {
            current.filter(|it| !self.listings.lost.contains_key(&it.cid)).map(|it| Base {
                name: it.name.clone(),
                root: it.cid,
                size: it.size,
            })
        })
    }

    /// Sends an object of one block as the body of a PUT, which takes one metadata commit.
    async fn send_whole(&self, new: &NewVersion<'_>) -> Result<Object, Fault> {
        let StoredObject { cid, labels, .. } = new.source;
        let _slot = self.slots.acquire().await.expect("the semaphore is never closed");
        let bytes = self.mirror.source.endpoints.block(origin(new.source), *cid).await?;
        self.mirror.destination.endpoints.pace_upload(bytes.len()).await;
        let mut request = ApiRequest::write(Method::PUT, new.name.path("objects"), &new.operation)
            .header("content-type", &labels.content_type)
            .parameter_if("public", new.public.then_some(true))
            .conditions(&new.conditions)
            .timeout(BLOCK_TIMEOUT)
            .bytes(bytes);
        for (parameter, pairs) in [("tag", &labels.tags), ("metadata", &labels.metadata)] {
            for (name, value) in pairs {
                request = request.parameter(parameter, format!("{name}={value}"));
            }
        }
        let endpoints = self.mirror.destination.endpoints;
        let request = request.parameter("cid", cid);
        let send = async |peer: &Endpoint| {
            json_body(peer, &new.operation, endpoints.send_block(&request, peer).await?).await
        };
        Box::pin(endpoints.with_failover(Routing::InOrder, send)).await
    }

    /// Sends the missing blocks in an upload, and commits it.
    async fn send_blocks(
        &self,
        new: &NewVersion<'_>,
        base: Option<&Base>,
    ) -> Result<Object, Fault> {
        let (source, operation) = (new.source, new.operation.as_str());
        let endpoints = self.mirror.destination.endpoints;
        let uploader = Uploader { endpoints, storage: Storage::default(), progress: self.progress };
        let is_slow =
            source.size >= RESUMABLE_BYTES_MIN || self.mirror.source.endpoints.has_download_limit();
        let lease = Lease::begin(endpoints, operation, is_slow.then_some(RESUME_WINDOW)).await?;
        let lease = lease.for_object(Some(new.name));
        let counted = Cell::new(0);
        let dag = Dag {
            endpoints: self.mirror.source.endpoints,
            origin: origin(source),
            root: source.cid,
        };
        let copy = BlockCopy {
            source: dag,
            uploader,
            lease: &lease,
            slots: &self.slots,
            counted: &counted,
            operation,
        };
        let committed = Box::pin(self.stage_and_commit(new, base, &copy)).await;
        self.progress.subtract(counted.get());
        // After an outage the upload stays open, so that the next attempt finds its blocks.
        if !committed.as_ref().is_err_and(is_transient) {
            lease.end(endpoints).await;
        }
        committed
    }

    /// Blocks that were skipped can disappear before the commit, which then fails with a conflict.
    /// Each further attempt relies on less: first without the base, then without lookups.
    async fn stage_and_commit(
        &self,
        new: &NewVersion<'_>,
        mut base: Option<&Base>,
        copy: &BlockCopy<'_>,
    ) -> Result<Object, Fault> {
        let endpoints = self.mirror.destination.endpoints;
        let mut attempt = 1;
        loop {
            let copied = copy.run(self.blocks_of(base).await?, attempt < FILE_ATTEMPTS_MAX).await?;
            let timeout = commit_timeout(copied.count.max(new.source.size >> 20));
            let request = new.commit_request(copy.lease, base).timeout(timeout);
            let fault = match request.send::<Object>(endpoints).await {
                Ok(object) => return Ok(object),
                Err(fault) => fault,
            };
            // A quota is charged for the whole base until the commit.
            let is_base_too_large =
                fault.kind == Kind::Full && base.is_some_and(|base| base.size > new.source.size);
            if !copied.has_skipped || !(is_missing_block(&fault) || is_base_too_large) {
                return Err(fault);
            }
            (base, attempt) = (None, attempt + 1);
        }
    }

    /// Returns the blocks of `base`, or none if it has changed or cannot be read.
    async fn blocks_of(&self, base: Option<&Base>) -> Result<BTreeSet<Cid>, Fault> {
        let Some(Base { name, root, .. }) = base else { return Ok(BTreeSet::new()) };
        let endpoints = self.mirror.destination.endpoints;
        let dag = Dag { endpoints, origin: Origin::Object(name, None), root: *root };
        match dag.cids().await {
            Err(fault) if !is_transient(&fault) => Ok(BTreeSet::new()),
            cids => cids,
        }
    }
}

impl NewVersion<'_> {
    fn commit_request(&self, lease: &Lease, base: Option<&Base>) -> ApiRequest {
        let StoredObject { cid, size, labels, .. } = self.source;
        let op = ObjectOp::Name {
            cid: cid.to_string(),
            upload: lease.id.clone(),
            size: *size,
            tags: labels.tags.clone(),
            content_type: Some(labels.content_type.clone()),
            public: self.public,
        };
        let metadata = Some(labels.metadata.clone()).filter(|metadata| !metadata.is_empty());
        let request = ApiRequest::write(Method::POST, self.name.path("objects"), &self.operation)
            .json(&ObjectRequest { op, metadata })
            .conditions(&self.conditions);
        match base {
            Some(base) => Origin::Object(&base.name, None).apply(request),
            None => request,
        }
    }
}

fn origin(object: &StoredObject) -> Origin<'_> {
    object
        .inside
        .as_deref()
        .map_or(Origin::Object(&object.name, Some(&object.version)), Origin::Inside)
}

/// Whether a PUT of the object's bytes gives the same CID and can carry its labels.
fn fits_one_request(object: &StoredObject) -> bool {
    let ObjectLabels { content_type, tags, metadata } = &object.labels;
    let pairs = || tags.iter().chain(metadata);
    let label_bytes: usize = pairs().map(|(name, value)| name.len() + value.len()).sum();
    object.cid.codec() == Codec::Raw
        && object.size <= u64::from(CHUNK_BYTES)
        && label_bytes <= QUERY_LABEL_BYTES_MAX
        && pairs().all(|(name, _)| !name.contains('='))
        && content_type.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())
}
