//! Commits a draft with the fewest bytes: as one edit, as a whole small file, or as its changed leaves.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use cli_base::chunk_hash;
use cli_base::target::Name;
use cli_client::endpoint::REQUEST_TIMEOUT;
use cli_client::origin::Origin;
use cli_client::request::{ApiRequest, Preconditions};
use cli_transfer::blocking;
use cli_transfer::upload::checked::with_digest;
use cli_transfer::upload::lease::{Lease, commit_timeout};
use cli_transfer::upload::resumable::is_missing_block;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol_api::{Object, ObjectOp, ObjectRequest};
use protocol_base::dag::{Block, FileBuilder, Root};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::timeouts::transfer_time;
use protocol_base::{Codec, Fault, Kind};
use reqwest::Method;

use super::{Remote, guarded, metadata_of, placed};
use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, LEAF_BYTES, Source, Unsent};
use crate::volume::sides::{Cluster as _, ReadDraft, Uploads as _};

/// The leaves that are read, hashed and sent at once.
const LEAVES_AT_ONCE: usize = 8;

pub(super) async fn hash(bytes: Vec<u8>) -> Result<Block> {
    Ok(blocking(move || {
        Ok(Block { cid: chunk_hash::cid(Codec::Raw, &bytes), bytes: bytes.into() })
    })
    .await?)
}

/// Returns the request that writes `body`.
pub(super) fn upload(
    method: Method,
    name: &Name,
    attributes: Attributes,
    body: Bytes,
) -> ApiRequest {
    let mut request = ApiRequest::write(method, name.path("objects"), format!("write {name}"));
    for (entry, value) in metadata_of(attributes) {
        request = request.parameter("metadata", format!("{entry}={value}"));
    }
    let request = request.header("content-length", body.len().to_string());
    request.timeout(REQUEST_TIMEOUT + transfer_time(body.len() as u64)).bytes(body)
}

/// An object that has disappeared is a race like any other.
fn as_race(error: Error) -> Error {
    if error.is(Kind::NotFound) {
        Fault::new(Kind::Precondition, error.to_string()).into()
    } else {
        error
    }
}

impl Remote {
    async fn commit(&self, name: &Name, request: ApiRequest, unsent: &Unsent) -> Result<Entry> {
        let edit_of = unsent.edit_of.as_ref().map(|base| self.edit_base(base));
        self.write(
            name,
            &request.conditions(&Preconditions { edit_of, ..Preconditions::default() }),
        )
        .await
    }

    pub(super) async fn store_draft(
        &self,
        path: &str,
        replaces: Option<&Entry>,
        unsent: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Entry> {
        let (name, draft) = (self.name(path), &unsent.draft);
        let edit = draft.edit(unsent.base).filter(|_| replaces.is_some());
        // A quota would refuse the bytes only after they were sent.
        if draft.is_saved
            || (edit.is_none() && draft.size > LEAF_BYTES && draft.stream.upload.is_none())
        {
            self.check_room(path, draft.size).await?;
        }
        if let Some(range) = edit.filter(|it| it.end - it.start < draft.size) {
            let Block { cid, bytes } = hash(read(range.clone()).await?).await?;
            let request = upload(Method::PATCH, &name, draft.attributes, bytes)
                .parameter("offset", range.start);
            let request = guarded(with_digest(request, *cid.digest()), &name, replaces);
            return self.commit(&name, request, unsent).await.map_err(as_race);
        }
        let labels = match replaces {
            Some(_) => Some(Box::pin(self.object(&name)).await.map_err(as_race)?),
            None => None,
        };
        if draft.size <= LEAF_BYTES {
            return self.store_whole(&name, replaces, labels, unsent, read).await;
        }
        let store = async |reuses| {
            Box::pin(self.store_leaves(&name, replaces, labels.clone(), unsent, reuses, read)).await
        };
        match store(true).await {
            // The base is gone, or a restricted user's quota cannot hold it twice.
            Err(Error::Cluster(fault))
                if unsent.base.is_some()
                    && (is_missing_block(&fault)
                        || matches!(fault.kind, Kind::Full | Kind::NotFound)) =>
            {
                store(false).await
            }
            stored => stored,
        }
    }

    async fn store_whole(
        &self,
        name: &Name,
        replaces: Option<&Entry>,
        labels: Option<Object>,
        unsent: &Unsent,
        read: &impl ReadDraft,
    ) -> Result<Entry> {
        let Block { cid, bytes } = hash(read(0..unsent.draft.size).await?).await?;
        let mut request = with_digest(
            upload(Method::PUT, name, unsent.draft.attributes, bytes.clone()),
            *cid.digest(),
        );
        if let Some(Object { content_type, tags, public, .. }) = labels {
            request = request
                .header("content-type", content_type)
                .parameter_if("public", public.then_some(true));
            for (tag, value) in tags {
                request = request.parameter("tag", format!("{tag}={value}"));
            }
        }
        let request = placed(request, name, replaces, unsent.draft.reuses_name);
        let entry = self.commit(name, request, unsent).await?;
        if !bytes.is_empty() {
            self.blocks.cache.put(cid, &bytes);
        }
        Ok(entry)
    }

    async fn store_leaves(
        &self,
        name: &Name,
        replaces: Option<&Entry>,
        labels: Option<Object>,
        unsent: &Unsent,
        reuses: bool,
        read: &impl ReadDraft,
    ) -> Result<Entry> {
        let (endpoints, operation) = (&self.link.endpoints, &format!("write {name}"));
        let begin = async || Lease::begin(endpoints, operation, None).await;
        let upload = unsent.draft.stream.upload.as_ref();
        let lease = match upload {
            Some(upload) => upload.lease.clone(),
            None => self.link.with_retries(begin).await?.id,
        };
        let sent = RefCell::new(BTreeSet::new());
        let send = async |block: Block| {
            if sent.borrow_mut().insert(block.cid) {
                self.put_block(&lease, name, &block).await?;
            }
            Ok(())
        };
        let commit = async {
            let Root { cid, size, .. } = self.build(unsent, reuses, read, send).await?;
            let content_type = labels.as_ref().map(|it| it.content_type.clone());
            let Object { tags, public, .. } = labels.unwrap_or_default();
            let (cid, upload) = (cid.to_string(), lease.clone());
            let op = ObjectOp::Name { cid, upload, size, tags, content_type, public };
            let body = ObjectRequest { op, metadata: Some(metadata_of(unsent.draft.attributes)) };
            let request =
                ApiRequest::write(Method::POST, name.path("objects"), operation).json(&body);
            let request = request.timeout(commit_timeout(size >> 20));
            let mut request = placed(request, name, replaces, unsent.draft.reuses_name);
            if let Some(base) = unsent.base.filter(|_| reuses) {
                let version = base.version.to_string();
                request = Origin::Object(&self.name(&unsent.path), Some(&version)).apply(request);
            }
            self.commit(name, request, unsent).await
        };
        let committed = Box::pin(commit).await;
        if upload.is_none() && !committed.as_ref().is_err_and(Error::is_outage) {
            drop(self.end_upload(&lease).await);
        }
        committed
    }

    /// Passes the unsent blocks of a draft to `emit`. With `reuses`, it leaves out the leaves that the base has.
    pub(super) async fn build(
        &self,
        Unsent { path, base, draft, .. }: &Unsent,
        reuses: bool,
        read: &impl ReadDraft,
        emit: impl AsyncFn(Block) -> Result<()>,
    ) -> Result<Root> {
        let layout = match base.filter(|_| reuses && draft.uses_base()) {
            Some(base) => Box::pin(self.blocks.layout(&self.name(path), &base)).await?,
            None => Default::default(),
        };
        // A sparse file can have a great many leaves of zeros.
        let zeros = Cell::new(None);
        let leaf = async |(range, reused): (Range<u64>, Option<_>)| {
            let length = u32::try_from(range.end - range.start).unwrap_or(u32::MAX);
            let is_zeros = length == CHUNK_BYTES && draft.is_only(Source::Zeros, range.clone());
            if let Some(cid) = reused.or(zeros.get().filter(|_| is_zeros)) {
                return Ok((cid, length));
            }
            let block = hash(read(range).await?).await?;
            let cid = block.cid;
            zeros.set(zeros.get().or(is_zeros.then_some(cid)));
            emit(block).await.map(|()| (cid, length))
        };
        let mut leaves =
            stream::iter(draft.leaves(layout.leaves())).map(leaf).buffered(LEAVES_AT_ONCE);
        let (mut builder, mut nodes) = (FileBuilder::new(), Vec::new());
        while let Some((cid, length)) = leaves.try_next().await? {
            builder.leaf(cid, length, &mut nodes);
        }
        let root = builder.finish(&mut nodes);
        for node in nodes {
            emit(node).await?;
        }
        Ok(root)
    }
}
