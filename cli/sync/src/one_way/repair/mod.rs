//! Supplies lost content from a copy, and changes no name, version or share.
//!
//! The missing blocks go into an upload that is never committed. A check of the same versions then makes
//! each reference its blocks again, and only after that may the upload end.

mod copy;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cli_base::output::Progress;
use cli_base::target::Name;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_transfer::report::Report;
use cli_transfer::upload::journal::RESUME_WINDOW;
use cli_transfer::upload::lease::Lease;
use cli_transfer::upload::source::SourceReader;
use cli_transfer::upload::store::Uploader;
use cli_transfer::walk::Dag;
use cli_transfer::{is_transient, preserve};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{FileAttributes, FsckContent, FsckProblem, FsckState};
use protocol_base::dag::{Block, Chunker};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault};
use tokio::sync::Semaphore;

pub use self::copy::RepairSource;
use self::copy::{CopiedFile, CopiedFiles, file_name};
use super::mirror::blocks::{BlockCopy, held};

const OPERATION: &str = "repair lost content";
/// The blocks of a file that one request looks up, and how many such groups are in memory for each file.
const GROUP_BLOCKS: usize = 4;
const GROUPS_MAX: usize = 3;
/// How many files of several blocks are sent at once.
const LARGE_FILES_MAX: usize = 4;
/// How many files of one block are.
const SMALL_FILES_MAX: usize = 32;

/// The content of a lost version or pin.
#[derive(Debug)]
struct Lost {
    cid: Cid,
    size: u64,
    name: Option<Name>,
}

impl Lost {
    fn file_name(&self) -> &str {
        self.name.as_ref().map_or("", |name| file_name(&name.key))
    }
}

/// One repair, which takes the pages of a check in turn.
#[derive(Debug)]
pub struct Repair<'a> {
    endpoints: &'a Endpoints,
    copy: CopiedFiles<'a>,
    report: &'a Report,
    /// The CIDs that the cluster names, whether or not they are lost, by size.
    named: BTreeMap<u64, BTreeSet<Cid>>,
    /// The file name, size and modification time of those that have a time.
    stamps: BTreeSet<(String, u64, (i64, i64))>,
    progress: Progress,
    slots: Semaphore,
}

impl<'a> Repair<'a> {
    pub async fn start(
        endpoints: &'a Endpoints,
        source: RepairSource<'a>,
        report: &'a Report,
    ) -> Result<Self, Fault> {
        let copy = Box::pin(CopiedFiles::list(source, report)).await?;
        let (named, stamps) = Default::default();
        let progress = report.start_progress("repair", None);
        Ok(Self {
            endpoints,
            copy,
            report,
            named,
            stamps,
            progress,
            slots: Semaphore::new(BLOCK_REQUESTS_MAX),
        })
    }

    /// Notes content that the cluster names.
    pub fn note(&mut self, contents: Vec<FsckContent>) {
        for FsckContent { cid, size, key, mtime } in contents {
            self.named.entry(size).or_default().extend(cid.parse::<Cid>().ok());
            let metadata = BTreeMap::from_iter(mtime.map(|time| ("mtime".to_owned(), time)));
            let stamp = key.zip(FileAttributes::parse(&metadata).mtime());
            self.stamps.extend(stamp.map(|(key, time)| (file_name(&key).to_owned(), size, time)));
        }
    }

    /// Sends the blocks that the copy has for the lost ones among `problems`, and then calls `check`.
    /// Returns its result, or `None` if the copy has none of them.
    pub async fn supply<T>(
        &mut self,
        problems: &[FsckProblem],
        check: impl AsyncFnOnce() -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        let lost = problems.iter().filter(|it| it.state == FsckState::Lost).filter_map(|it| {
            let name =
                it.bucket.clone().zip(it.key.clone()).map(|(bucket, key)| Name { bucket, key });
            Some((it.cid.as_str(), Lost { cid: it.cid.parse().ok()?, size: it.size, name }))
        });
        let mut lost = Vec::from_iter(BTreeMap::from_iter(lost).into_values());
        Box::pin(self.copy.search(&lost)).await;
        lost.retain(|it| it.size == 0 || self.copy.matches.contains_key(&it.cid));
        // An upload stores its blocks in the class of one bucket.
        let mut buckets: BTreeMap<Option<&str>, Vec<&Lost>> = BTreeMap::new();
        for lost in &lost {
            buckets.entry(lost.name.as_ref().map(|it| it.bucket.as_str())).or_default().push(lost);
        }
        let mut leases = Vec::new();
        let checked = async {
            for lost in buckets.values() {
                let lease = Lease::begin(self.endpoints, OPERATION, Some(RESUME_WINDOW)).await?;
                leases.push(lease.clone());
                Box::pin(self.send_all(lost, &lease.for_object(lost[0].name.as_ref()))).await?;
            }
            if lost.is_empty() { Ok(None) } else { check().await.map(Some) }
        };
        // After a failure the uploads stay, so that the next run need not send their blocks again.
        let checked = checked.await?;
        for lease in leases {
            lease.end(self.endpoints).await;
        }
        Ok(checked)
    }

    async fn send_all(&self, lost: &[&Lost], lease: &Lease) -> Result<(), Fault> {
        for (is_small, jobs) in [(true, SMALL_FILES_MAX), (false, LARGE_FILES_MAX)] {
            let files = lost.iter().filter(|it| (it.size <= CHUNK_BYTES.into()) == is_small);
            let sends = stream::iter(files).map(|lost| async move {
                match Box::pin(self.send(lost, lease)).await {
                    Err(fault) if !is_transient(&fault) => self.report.fail(fault),
                    sent => return sent,
                }
                Ok(())
            });
            sends.buffer_unordered(jobs).try_collect::<()>().await?;
        }
        Ok(())
    }

    async fn send(&self, lost: &Lost, lease: &Lease) -> Result<(), Fault> {
        let Self { endpoints, progress, slots, .. } = self;
        let uploader = Uploader { endpoints, storage: Default::default(), progress };
        let put = async |block: Block| {
            Box::pin(lease.put(uploader, &block, OPERATION)).await?;
            progress.add(block.bytes.len() as u64);
            Ok::<_, Fault>(())
        };
        let Some(&(number, chunker)) = self.copy.matches.get(&lost.cid) else {
            // The marker of a folder has no file in the copy.
            return put(Block { cid: Cid::of(Codec::Raw, b""), bytes: Bytes::new() }).await;
        };
        // Content of one block is known to be missing.
        let looks_up = lost.cid.codec() != Codec::Raw;
        let CopiedFile { path, remote, .. } = &self.copy.files[number];
        if let (RepairSource::Remote(side), Some(file), None) = (self.copy.source, remote, chunker)
        {
            let name = side.folder.listed_name(path);
            let source =
                Dag { endpoints: side.endpoints, origin: file.origin(&name), root: lost.cid };
            let copy = BlockCopy {
                source,
                uploader,
                lease,
                slots,
                counted: &Cell::new(0),
                operation: OPERATION,
            };
            return copy.run(BTreeSet::new(), looks_up).await.map(drop);
        }
        let source = self.copy.open(number).await?;
        let SourceReader { mut blocks, .. } = source.read(chunker.unwrap_or_default());
        let groups = stream::poll_fn(|context| blocks.poll_recv(context)).chunks(GROUP_BLOCKS);
        let sends = groups.map(async |group| {
            let mut group = group.into_iter().collect::<Result<Vec<Block>, Fault>>()?;
            if looks_up {
                let stored =
                    held(endpoints, &Vec::from_iter(group.iter().map(|it| it.cid))).await?;
                group.retain(|block| !stored.contains(&block.cid));
            }
            futures::future::try_join_all(group.into_iter().map(&put)).await.map(drop)
        });
        sends.buffer_unordered(GROUPS_MAX).try_collect().await
    }

    /// Returns the paths of the copy's files whose content the cluster does not name.
    ///
    /// A file is not read again if the cluster has a version with its name, size and modification time.
    pub async fn only_in_copy(&mut self) -> Vec<String> {
        let source = self.copy.source;
        let mut unknown = Vec::from_iter((0..self.copy.files.len()).filter(|number| {
            let CopiedFile { path, size, roots, is_current, .. } = &self.copy.files[*number];
            let RepairSource::Directory(root) = source else { return *is_current };
            let found = root.join(path).symlink_metadata().ok().filter(|_| roots.is_empty());
            let time = found.and_then(|found| preserve::of_file(&found).mtime());
            *is_current
                && time.is_none_or(|it| !self.stamps.contains(&(file_name(path).into(), *size, it)))
        }));
        for chunker in [Chunker::Fixed, Chunker::FastCdc] {
            unknown.retain(|number| !self.is_named(&self.copy.files[*number]));
            let candidates = unknown.iter().copied().filter(|number| {
                let CopiedFile { size, remote, .. } = &self.copy.files[*number];
                let mut rivals = self.named.get(size).into_iter().flatten();
                remote.is_none()
                    && rivals.any(|cid| chunker == Chunker::Fixed || cid.codec() != Codec::Raw)
            });
            let candidates = candidates.collect();
            Box::pin(self.copy.hash(candidates, chunker)).await;
        }
        self.progress.finish();
        let files = unknown.into_iter().map(|number| &self.copy.files[number]);
        files.filter(|file| !self.is_named(file)).map(|file| file.path.clone()).collect()
    }

    fn is_named(&self, file: &CopiedFile) -> bool {
        let mut cids =
            file.roots.iter().filter_map(|it| it.1).chain(file.remote.as_ref().map(|it| it.cid));
        self.named.get(&file.size).is_some_and(|named| cids.any(|cid| named.contains(&cid)))
    }
}
