//! Uploads a directory tree as one UnixFS DAG. Nothing is committed until every block is stored.

use std::cell::RefCell;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::target::{Name, parents};
use cli_client::endpoint::BLOCK_REQUESTS_MAX;
use cli_client::request::{ApiRequest, Preconditions};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{Object, ObjectOp};
use protocol_base::dag::directory::Tree;
use protocol_base::dag::{Block, Root, symlink};
use protocol_base::limits::{TREE_DEPTH_MAX, TREE_ENTRIES_MAX};
use protocol_base::{Cid, Codec, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;

use super::lease::{Lease, commit_timeout};
use super::resumable::{self, StagedFile};
use super::source::Source;
use super::store::{Uploader, with_live_file};
use crate::JOBS_DEFAULT;
use crate::report::Report;
use crate::scan::{EntryKind, Scan, VANISHED};
use crate::upload::options::Labels;

/// How often to renew leases. This is well below the default lease duration of five minutes.
const RENEW_INTERVAL: Duration = Duration::from_secs(90);

/// The name, labels and preconditions of the object that a tree is stored as.
#[derive(Clone, Copy, Debug)]
pub struct TreeObject<'a> {
    pub name: &'a Name,
    pub labels: &'a Labels,
    pub conditions: &'a Preconditions,
}

/// The root of a stored tree, and the object that names it. A pinned tree has no object.
type StoredTree = (Root, Option<Object>);

/// Stores the scanned tree as `object`, or pins it if `object` is `None`. Returns `None` if a
/// reported failure stopped the upload.
pub async fn upload(
    uploader: Uploader<'_>,
    path: &Path,
    scan: &Scan,
    report: &Report,
    object: Option<TreeObject<'_>>,
) -> Result<Option<StoredTree>, Fault> {
    let operation = &format!("upload {}", path.display());
    check_limits(scan).map_err(|reason| {
        Fault::new(Kind::Invalid, format!("cannot {operation}: {reason}; use --to without --tree"))
    })?;
    scan.report_omissions(path, report);
    if report.is_stopped() {
        return Ok(None);
    }
    if let Some(object) = object {
        uploader.preflight(object.name, object.conditions, operation).await?;
    }
    let name = object.map(|object| object.name);
    let mut may_restart = true;
    loop {
        let lease = Lease::begin(uploader.endpoints, operation, None).await?.for_object(name);
        let tree = TreeUpload {
            uploader,
            path,
            scan,
            report,
            operation,
            name,
            lease,
            staged: RefCell::default(),
        };
        let stored = tokio::select! {
            stored = Box::pin(tree.store(object)) => stored,
            never = tree.renew_leases() => match never {},
        };
        tree.lease.end(uploader.endpoints).await;
        let failure = stored.as_ref().err().or(report.first_failure());
        let is_outdated = stored.as_ref().is_err_and(resumable::is_missing_block)
            && tree.staged.borrow().iter().any(|staged| staged.is_resumed);
        for staged in tree.staged.into_inner() {
            staged.finish(uploader, failure).await;
        }
        // A journal named blocks that the cluster has lost since. It is gone now, so all are sent.
        if !is_outdated || !std::mem::take(&mut may_restart) {
            return stored;
        }
    }
}

fn check_limits(scan: &Scan) -> Result<(), String> {
    if scan.entries.values().filter(|kind| **kind != EntryKind::Excluded).count() > TREE_ENTRIES_MAX
    {
        return Err(format!("more than {TREE_ENTRIES_MAX} files and directories"));
    }
    let mut directories = scan.entries.iter().filter(|(_, kind)| **kind == EntryKind::Directory);
    if directories.any(|(path, _)| parents(path).count() >= TREE_DEPTH_MAX) {
        return Err(format!("more than {TREE_DEPTH_MAX} directories deep"));
    }
    Ok(())
}

struct TreeUpload<'a> {
    uploader: Uploader<'a>,
    path: &'a Path,
    scan: &'a Scan,
    report: &'a Report,
    operation: &'a str,
    /// The object that the tree becomes, unless it is pinned.
    name: Option<&'a Name>,
    lease: Lease,
    /// Large files that were uploaded separately. Pinning the tree references their blocks.
    staged: RefCell<Vec<StagedFile>>,
}

impl TreeUpload<'_> {
    async fn store(&self, object: Option<TreeObject<'_>>) -> Result<Option<StoredTree>, Fault> {
        let directories = RefCell::new(Tree::default());
        let store_entry = async |(relative, kind): (&String, &EntryKind)| {
            let path = self.path.join(relative);
            let root = match kind {
                EntryKind::File { .. } => self.file(&path).await?,
                EntryKind::Symlink { .. } => self.symlink(&path).await?,
                EntryKind::Directory => {
                    directories.borrow_mut().add_directory(relative);
                    return Ok(());
                }
                EntryKind::Partial
                | EntryKind::Skipped(_)
                | EntryKind::Unsupported(_)
                | EntryKind::Excluded => return Ok(()),
            };
            match root {
                Some(root) => directories.borrow_mut().add(relative, root),
                None => self.report.skip(&path.display(), VANISHED),
            }
            Ok(())
        };
        self.report.for_each(&self.scan.entries, JOBS_DEFAULT.into(), store_entry).await;
        if self.report.is_stopped() {
            return Ok(None);
        }
        let mut blocks = Vec::new();
        let root = directories.into_inner().build(&mut blocks).map_err(|(path, error)| {
            Fault::new(error.kind(), format!("cannot upload directory ./{path}: {error}"))
        })?;
        let puts =
            stream::iter(&blocks).map(|block| self.lease.put(self.uploader, block, self.operation));
        puts.buffer_unordered(BLOCK_REQUESTS_MAX).try_collect::<()>().await?;
        let timeout = commit_timeout(self.scan.entries.len() as u64 + (root.dag_bytes >> 20));
        let Some(TreeObject { name, labels, conditions }) = object else {
            let pin = self.lease.pin(root.cid, root.dag_bytes, self.operation).timeout(timeout);
            pin.execute(self.uploader.endpoints).await?;
            return Ok(Some((root, None)));
        };
        let op = ObjectOp::Name {
            cid: root.cid.to_string(),
            upload: self.lease.id.clone(),
            size: root.dag_bytes,
            tags: labels.tags.iter().map(|tag| (tag.name.clone(), tag.value.clone())).collect(),
            content_type: Some(DIRECTORY_TYPE.to_owned()),
            public: labels.public,
        };
        let commit = ApiRequest::on_object(name, &op, self.operation)
            .conditions(conditions)
            .timeout(timeout);
        let object: Object = commit.send(self.uploader.endpoints).await?;
        Ok(Some((root, Some(object))))
    }

    /// Keeps idle leases alive while other files are sent. Storing any block renews a lease.
    #[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
    async fn renew_leases(&self) -> Infallible {
        let empty = &Block { cid: Cid::of(Codec::Raw, b""), bytes: bytes::Bytes::new() };
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;
            let mut leases = vec![self.lease.clone()];
            leases.extend(self.staged.borrow().iter().map(|staged| staged.lease.clone()));
            // If a lease is lost, the commit reports it.
            let renew =
                async |lease: Lease| drop(lease.put(self.uploader, empty, self.operation).await);
            stream::iter(leases).for_each_concurrent(BLOCK_REQUESTS_MAX, renew).await;
        }
    }

    async fn file(&self, path: &Path) -> Result<Option<Root>, Fault> {
        with_live_file(
            || Source::file(path),
            async |source| {
                if !resumable::applies(self.uploader, source) {
                    return self.lease.stream(self.uploader, source).await;
                }
                let operation = format!("upload {}", source.name());
                let mut staged =
                    resumable::stage(self.uploader, source, self.name, &operation).await?;
                staged.close_journal();
                let root = staged.root;
                self.staged.borrow_mut().push(staged);
                Ok(root)
            },
        )
        .await
    }

    async fn symlink(&self, path: &Path) -> Result<Option<Root>, Fault> {
        let target = match std::fs::read_link(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            target => target.map_err(|error| io_fault("cannot read", path, &error))?,
        };
        let block = symlink::build(target.as_os_str().as_encoded_bytes());
        self.lease.put(self.uploader, &block, &format!("upload {}", path.display())).await?;
        Ok(Some(Root { cid: block.cid, size: 0, dag_bytes: block.bytes.len() as u64 }))
    }
}
