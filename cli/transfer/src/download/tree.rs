//! Downloads a directory DAG into a temporary directory beside the target, and renames it into
//! place.
//!
//! The DAG is untrusted. Names that would leave their directory on this system are rejected, every
//! entry is created exclusively, and the depth and number of entries are bounded.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use cli_base::failure::io_fault;
use cli_base::output::Progress;
use cli_base::platform;
use cli_client::endpoint::Endpoints;
use cli_client::origin::Origin;
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_base::dag::{ByteRange, Content, symlink};
use protocol_base::limits::{TREE_DEPTH_MAX, TREE_ENTRIES_MAX};
use protocol_base::{Cid, Fault, Kind};

use super::fetch::{Fetch, FetchError};
use super::partial::{parent_of, sync_parent};
use crate::JOBS_DEFAULT;
use crate::dag::{dag_fault, links_of};
use crate::tree::entries;

/// An entry that has yet to be fetched.
#[derive(Debug)]
struct Task {
    cid: Cid,
    /// The CIDs on the path from the root to the block that links to this entry. All entries in
    /// that block share the allocation.
    ancestors: Arc<[Cid]>,
    path: PathBuf,
    depth: usize,
}

/// The result of a task.
enum Outcome {
    /// A file and its size.
    File(u64),
    /// A directory and its entries.
    Folder(Vec<Task>),
}

/// Downloads the directory `cid`, whose verified block is `root`, to the new path `target`. Returns
/// the total size of its files.
///
/// # Errors
/// A fetch error, [`Kind::Invalid`] if the tree is too deep or large or has an unsafe name, or
/// [`Kind::Conflict`] if `target` exists.
pub async fn run(
    endpoints: &Endpoints,
    (origin, cid): (Origin<'_>, Cid),
    root: &Bytes,
    target: &Path,
) -> Result<u64, Fault> {
    let failed = |error| io_fault("cannot write", target, &error);
    if std::fs::symlink_metadata(target).is_ok() {
        let detail = format!(
            "cannot write {}: it exists, and a tree never replaces anything; choose another name",
            target.display()
        );
        return Err(Fault::new(Kind::Conflict, detail));
    }
    // Dropping this removes the temporary directory and its contents, on every exit path.
    let staging =
        tempfile::Builder::new().prefix(".shoal.").suffix(".part").tempdir_in(parent_of(target));
    let staging = staging.map_err(failed)?;
    let tree = staging.path().join("tree");
    let (_, dag_bytes) = links_of(cid, root).map_err(|error| dag_fault(cid, &error))?;
    let progress = Progress::start(&target.display().to_string(), Some(dag_bytes));
    let download = TreeDownload { endpoints, origin, progress: &progress };
    let fetched = download
        .run(Task { cid, ancestors: Arc::new([]), path: tree.clone(), depth: 0 }, root)
        .await;
    progress.finish();
    let bytes = fetched?;
    platform::rename_new(&tree, target).map_err(failed)?;
    sync_parent(target)?;
    Ok(bytes)
}

struct TreeDownload<'a> {
    endpoints: &'a Endpoints,
    origin: Origin<'a>,
    progress: &'a Progress,
}

impl TreeDownload<'_> {
    async fn run(&self, top: Task, root: &Bytes) -> Result<u64, Fault> {
        let top_path = top.path.clone();
        let mut waiting = self.list(&top, root).await?;
        let mut entries_seen = waiting.len();
        let mut bytes = 0;
        let mut running = FuturesUnordered::new();
        loop {
            if entries_seen > TREE_ENTRIES_MAX {
                let detail = format!(
                    "cannot download {}: more than {TREE_ENTRIES_MAX} files and directories",
                    top.cid
                );
                return Err(Fault::new(Kind::Invalid, detail));
            }
            while running.len() < usize::from(JOBS_DEFAULT)
                && let Some(task) = waiting.pop()
            {
                running.push(self.fetch_entry(task));
            }
            match running.next().await {
                None => break,
                Some(outcome) => match outcome? {
                    Outcome::File(file_bytes) => bytes += file_bytes,
                    Outcome::Folder(tasks) => {
                        entries_seen += tasks.len();
                        waiting.extend(tasks);
                    }
                },
            }
        }
        platform::sync_tree(&top_path)
            .map_err(|error| io_fault("cannot write", &top_path, &error))?;
        Ok(bytes)
    }

    async fn fetch_entry(&self, task: Task) -> Result<Outcome, Fault> {
        let root =
            self.endpoints.block_with_ancestors(self.origin, &task.ancestors, task.cid).await?;
        let link = symlink::target(task.cid, &root).map_err(|error| dag_fault(task.cid, &error))?;
        if let Some(target) = link {
            // Every entry is created exclusively, so no later entry can be written through this
            // symlink.
            platform::create_symlink(&target, &task.path)
                .map_err(|error| io_fault("cannot write", &task.path, &error))?;
            return Ok(Outcome::File(0));
        }
        match Content::of_root(task.cid, &root).map_err(|error| dag_fault(task.cid, &error))? {
            Content::Directory => self.list(&task, &root).await.map(Outcome::Folder),
            Content::File { .. } => self.file(&task, root).await.map(Outcome::File),
        }
    }

    async fn file(&self, task: &Task, root: Bytes) -> Result<u64, Fault> {
        let failed = |error| io_fault("cannot write", &task.path, &error);
        let output = File::create_new(&task.path).map_err(failed)?;
        let (endpoints, progress, range) = (self.endpoints, self.progress, ByteRange::default());
        let (cid, ancestors) = (task.cid, &task.ancestors[..]);
        let fetch = Fetch { endpoints, origin: self.origin, cid, root, ancestors, range, progress };
        match fetch.run(output, 0).await {
            Ok(written) => Ok(written.bytes),
            Err(FetchError::Write(error)) => Err(failed(error)),
            Err(FetchError::Fetch(fault)) => Err(fault),
        }
    }

    /// Creates a directory, and returns a task for each of its entries.
    async fn list(&self, task: &Task, root: &Bytes) -> Result<Vec<Task>, Fault> {
        if task.depth > TREE_DEPTH_MAX {
            let detail = format!(
                "cannot download {}: more than {TREE_DEPTH_MAX} directories deep",
                task.cid
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        std::fs::create_dir(&task.path)
            .map_err(|error| io_fault("cannot write", &task.path, &error))?;
        let entries = entries(self.endpoints, self.origin, &task.ancestors, task.cid, root).await?;
        for (entry, _) in &entries {
            platform::check_download_path(&entry.name).map_err(|reason| {
                let detail = format!("cannot download {:?} in {}: {reason}", entry.name, task.cid);
                Fault::new(Kind::Invalid, detail)
            })?;
        }
        let tasks = entries.into_iter().map(|(entry, ancestors)| Task {
            cid: entry.cid,
            ancestors,
            path: task.path.join(entry.name),
            depth: task.depth + 1,
        });
        Ok(tasks.collect())
    }
}
