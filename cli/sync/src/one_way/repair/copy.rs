//! The files of a copy from which lost content can come back, and the search among them.
//!
//! No version records its chunker, so a file is hashed with each in turn. Only an equal root CID counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_transfer::JOBS_DEFAULT;
use cli_transfer::filter::Filter;
use cli_transfer::remote::RemoteFile;
use cli_transfer::report::Report;
use cli_transfer::scan::{EntryKind, Role, Scan};
use cli_transfer::trash::Trash;
use cli_transfer::upload::source::Source;
use futures::stream::{self, StreamExt};
use protocol_base::dag::Chunker;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec, Fault, Kind};

use super::Lost;
use crate::remote::Side;

/// Where the copy is.
#[derive(Clone, Copy, Debug)]
pub enum RepairSource<'a> {
    Directory(&'a Path),
    Remote(Side<'a>),
}

#[derive(Debug)]
pub(super) struct CopiedFile {
    /// Its path relative to the source.
    pub(super) path: String,
    pub(super) size: u64,
    pub(super) remote: Option<RemoteFile>,
    /// False for a file in a sync's trash, and for an earlier version.
    pub(super) is_current: bool,
    /// Its roots with the chunkers that have been tried. `None` if it could not be read.
    pub(super) roots: Vec<(Chunker, Option<Cid>)>,
}

/// A file that has some content: its position in [`CopiedFiles::files`], and the chunker that gives that
/// CID. A remote file whose own blocks have it needs none.
pub(super) type Match = (usize, Option<Chunker>);

#[derive(Debug)]
pub(super) struct CopiedFiles<'a> {
    pub(super) source: RepairSource<'a>,
    pub(super) files: Vec<CopiedFile>,
    pub(super) matches: BTreeMap<Cid, Match>,
    by_size: BTreeMap<u64, Vec<usize>>,
    /// The current files, by the last part of their paths. A remote one leaves once its versions are listed.
    by_name: BTreeMap<String, Vec<usize>>,
    report: &'a Report,
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

impl<'a> CopiedFiles<'a> {
    pub(super) async fn list(source: RepairSource<'a>, report: &'a Report) -> Result<Self, Fault> {
        let (matches, by_size, by_name) = Default::default();
        let mut copy = Self { source, files: Vec::new(), matches, by_size, by_name, report };
        match source {
            RepairSource::Directory(root) => {
                let excluded = copy.add_directory(root, "").await?;
                // A sync's trash has the files that the source has replaced or deleted since.
                for state in excluded.iter().filter_map(|it| root.join(it).parent().map(Trash::new))
                {
                    let trash = state.directory();
                    if let Some(prefix) = trash.strip_prefix(root).ok().filter(|_| trash.is_dir()) {
                        copy.add_directory(&trash, &format!("{}/", prefix.display())).await?;
                    }
                }
            }
            RepairSource::Remote(Side { endpoints, folder }) => {
                let files = folder.list(endpoints, &Filter::default()).await?;
                let files = files
                    .ok_or_else(|| Fault::new(Kind::NotFound, format!("{folder} has no files")))?;
                for (path, file) in files.into_iter().filter(|it| !it.0.ends_with('/')) {
                    copy.add(path, file.size, Some(file), true);
                }
            }
        }
        Ok(copy)
    }

    /// Returns the state directories in it. Only the top directory has no `prefix`.
    async fn add_directory(
        &mut self,
        directory: &Path,
        prefix: &str,
    ) -> Result<Vec<String>, Fault> {
        let mut scan = Scan::of(directory, &Filter::default(), Role::Destination).await?;
        scan.unreadable.drain(..).for_each(|fault| self.report.fail(fault));
        for path in &scan.invalid_names {
            self.report.skip(&path.display(), "its name is not UTF-8");
        }
        for (path, size) in scan.files() {
            self.add(format!("{prefix}{path}"), size, None, prefix.is_empty());
        }
        let excluded = scan.entries.into_iter().filter(|it| it.1 == EntryKind::Excluded);
        Ok(excluded.map(|it| it.0).collect())
    }

    fn add(&mut self, path: String, size: u64, remote: Option<RemoteFile>, is_current: bool) {
        let number = self.files.len();
        self.matches.extend(remote.as_ref().map(|file| (file.cid, (number, None))));
        self.by_size.entry(size).or_default().push(number);
        if is_current {
            self.by_name.entry(file_name(&path).to_owned()).or_default().push(number);
        }
        self.files.push(CopiedFile { path, size, remote, is_current, roots: Vec::new() });
    }

    /// Looks for files with this content: first among those of the same name, and then of the same size.
    pub(super) async fn search(&mut self, lost: &[Lost]) {
        if let RepairSource::Remote(side) = self.source {
            self.add_versions(side, lost).await;
        }
        for needs_name in [true, false] {
            for chunker in [Chunker::Fixed, Chunker::FastCdc] {
                // Every chunker gives the same CID to a file that it leaves in one block.
                let is_first =
                    chunker == Chunker::Fixed && matches!(self.source, RepairSource::Directory(_));
                let open = lost.iter().filter(|it| !self.matches.contains_key(&it.cid));
                let open = open.filter(|it| {
                    is_first || it.cid.codec() != Codec::Raw || it.size > CHUNK_BYTES.into()
                });
                let mut names: BTreeMap<u64, BTreeSet<&str>> = BTreeMap::new();
                for lost in open {
                    names.entry(lost.size).or_default().insert(lost.file_name());
                }
                let sized =
                    names.keys().filter_map(|size| self.by_size.get(size)).flatten().copied();
                let candidates = Vec::from_iter(sized.filter(|number| {
                    let CopiedFile { path, size, .. } = &self.files[*number];
                    !needs_name || names[size].contains(file_name(path))
                }));
                self.hash(candidates, chunker).await;
            }
        }
    }

    /// Adds the earlier versions of the remote files that have the name of a lost one.
    async fn add_versions(&mut self, Side { endpoints, folder }: Side<'a>, lost: &[Lost]) {
        let open =
            lost.iter().filter(|it| !folder.is_foreign() && !self.matches.contains_key(&it.cid));
        let named =
            Vec::from_iter(open.filter_map(|it| self.by_name.remove(it.file_name())).flatten());
        let paths = Vec::from_iter(named.into_iter().map(|number| self.files[number].path.clone()));
        let lists = stream::iter(paths)
            .map(|path| async move { (folder.versions(endpoints, &path).await, path) });
        let mut lists = lists.buffer_unordered(JOBS_DEFAULT.into());
        while let Some((versions, path)) = lists.next().await {
            let versions = versions.map_err(|fault| self.report.fail(fault)).unwrap_or_default();
            let name = folder.listed_name(&path);
            for file in versions.iter().skip(1).filter_map(|it| RemoteFile::of(&name, it).ok()) {
                self.add(path.clone(), file.size, Some(file), false);
            }
        }
    }

    /// Hashes those of the files that have not been hashed with this chunker.
    pub(super) async fn hash(&mut self, mut numbers: Vec<usize>, chunker: Chunker) {
        numbers.retain(|it| {
            self.files[*it].roots.iter().all(|(tried, cid)| *tried != chunker && cid.is_some())
        });
        let this = &*self;
        let hashes = stream::iter(numbers).map(|number| async move {
            (number, async { this.open(number).await?.hash(chunker).await }.await)
        });
        let hashes: Vec<_> = hashes.buffer_unordered(JOBS_DEFAULT.into()).collect().await;
        for (number, root) in hashes {
            let cid = root.map_err(|fault| self.report.fail(fault)).ok().map(|root| root.cid);
            self.files[number].roots.push((chunker, cid));
            if let Some(cid) = cid {
                self.matches.entry(cid).or_insert((number, Some(chunker)));
            }
        }
    }

    /// Opens a file. A remote one is downloaded to a temporary file first.
    pub(super) async fn open(&self, number: usize) -> Result<Source, Fault> {
        let CopiedFile { path, remote, .. } = &self.files[number];
        let (Side { endpoints, folder }, file) = match (self.source, remote) {
            (RepairSource::Remote(side), Some(file)) => (side, file),
            (RepairSource::Directory(root), _) => return Source::content_of(&root.join(path)),
            (RepairSource::Remote(_), None) => unreachable!("a remote folder has remote files"),
        };
        let name = folder.listed_name(path);
        let buffer = file.buffer(endpoints, &name).await?.into_file();
        let failed = |error| io_fault("cannot read a file in", &std::env::temp_dir(), &error);
        let metadata = buffer.metadata().map_err(failed)?;
        Ok(Source::of_open_file(&PathBuf::from(name.to_string()), buffer, metadata))
    }
}
