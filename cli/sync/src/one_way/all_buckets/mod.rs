//! `sync --all-buckets`: downloads every bucket, share and pin that the user can read.
//!
//! Each bucket or share is a separate sync into its own entry of the directory. No sync covers the
//! directory itself, so a source that is missing or unreadable cannot cause a deletion.

mod disk;
mod manifest;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use chrono::DateTime;
use cli_base::failure::io_fault;
use cli_base::platform;
use cli_base::target::{BucketPrefix, Name};
use cli_client::endpoint::Endpoints;
use cli_client::listing::Pages;
use cli_client::origin::Origin;
use cli_client::request::ApiRequest;
use cli_client::shared::{is_folder, received};
use cli_transfer::blocking;
use cli_transfer::dag::dag_fault;
use cli_transfer::download::fetch::Fetch;
use cli_transfer::download::partial::existing;
use cli_transfer::download::tree;
use cli_transfer::filter::Filter;
use cli_transfer::remote::{Folder, RemoteFile, RemoteFiles};
use protocol_api::{Buckets, Listing, Object};
use protocol_base::dag::{ByteRange, Content};
use protocol_base::{Cid, Fault, Kind};

use self::disk::DiskLimits;
use self::manifest::Manifest;
use super::{SyncContext, SyncOptions, pull};

// A bucket's name has no space, so these are free even on a disk that ignores case.
const SHARES: &str = "Shared with me";
const UNNAMED: &str = "By CID";

#[derive(Clone, Copy, Debug)]
pub struct AllBuckets<'a> {
    pub endpoints: &'a Endpoints,
    pub root: &'a Path,
    pub preserve: bool,
    pub options: SyncOptions<'a>,
}

/// A bucket, a shared folder or a shared file.
struct Source {
    /// The directory that receives its files, relative to the root.
    directory: String,
    /// The local name of a shared file.
    file: Option<String>,
    /// Tells it from an earlier source of the same name. For a bucket, this is its creation time.
    identity: String,
    folder: Folder,
}

impl Source {
    fn path(&self) -> String {
        match &self.file {
            Some(name) => format!("{}/{name}", self.directory),
            None => self.directory.clone(),
        }
    }
}

impl AllBuckets<'_> {
    /// Fails if the sources cannot be listed. The failure of one source goes to the report.
    pub async fn run(self) -> Result<(), Fault> {
        let Self { root, options: SyncOptions { report, dry_run, .. }, .. } = self;
        let manifest = if dry_run { Manifest::load(root) } else { Manifest::create(root) };
        let mut manifest = manifest.map_err(|error| io_fault("cannot sync to", root, &error))?;
        if manifest.limits.lacks_modes && manifest.sources.is_empty() {
            report.warn("this disk stores no permissions, so other users may be able to read it");
        }
        let sources = Box::pin(self.sources(manifest.limits)).await?;
        let listed: BTreeSet<String> = sources.iter().map(Source::path).collect();
        for path in manifest.sources.keys().filter(|path| !listed.contains(*path)) {
            if root.join(path).exists() && !self.options.filter.excludes_directory(path) {
                report.skip(path, "it is gone or you can no longer read it; its copy is kept");
            }
        }
        for source in sources.iter().take_while(|_| !report.is_stopped()) {
            let copied = Box::pin(self.copy(source, &mut manifest)).await;
            copied.unwrap_or_else(|fault| report.fail(fault));
        }
        if !report.is_stopped() && !self.options.filter.excludes_directory(UNNAMED) {
            Box::pin(self.copy_pins()).await.unwrap_or_else(|fault| report.fail(fault));
        }
        Ok(())
    }

    async fn sources(self, limits: DiskLimits) -> Result<Vec<Source>, Fault> {
        let filter = self.options.filter;
        let (mut sources, mut managed, mut taken) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
        let request = ApiRequest::get("buckets", "list buckets");
        let mut pages = Pages::new(self.endpoints, request, None, None);
        while let Some(page) = pages.next::<Buckets>().await? {
            for bucket in page.buckets.into_iter().filter(|it| !filter.excludes_directory(&it.name))
            {
                managed.extend((bucket.access == "manage").then(|| bucket.name.clone()));
                let directory = limits.local_path(&bucket.name, &mut taken);
                let folder =
                    Folder::new(BucketPrefix { bucket: bucket.name, prefix: String::new() });
                sources.push(Source { directory, file: None, identity: bucket.created, folder });
            }
        }
        taken.clear();
        for share in received(self.endpoints).await? {
            let name = limits.local_path(&share.name, &mut taken);
            let (directory, file) = match is_folder(&share) {
                true => (format!("{SHARES}/{name}"), None),
                false => (SHARES.to_owned(), Some(name)),
            };
            // The copy of a bucket that the user manages already has the shared files.
            if !managed.contains(&share.bucket) && !filter.excludes_directory(&directory) {
                let id = share.origin.as_ref().unwrap_or(&share.id);
                let identity = format!("{} {id}", share.bucket);
                sources.push(Source { directory, file, identity, folder: Folder::of_share(share) });
            }
        }
        Ok(sources)
    }

    /// Assigns the source's path to it, unless files of another origin are there.
    fn claim(self, source: &Source, manifest: &mut Manifest) -> Result<(), Fault> {
        let relative = source.path();
        let refuse =
            |reason: &str| Fault::new(Kind::Conflict, format!("cannot copy {relative}: {reason}"));
        platform::check_download_path(&relative).map_err(refuse)?;
        let path = self.root.join(&relative);
        if manifest.sources.get(&relative) != Some(&source.identity) {
            let is_free = existing(&path)?.is_none()
                || fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_none());
            if !is_free && !self.options.trust_source {
                return Err(refuse(&format!(
                    "{} came from elsewhere, such as an earlier bucket or share of that name; rename it to keep it, or add --trust-source to overwrite it",
                    path.display()
                )));
            }
            let limits = manifest.limits;
            manifest.sources.retain(|other, _| limits.fold(other) != limits.fold(&relative));
            manifest.sources.insert(relative, source.identity.clone());
        }
        self.create_directory(&source.directory)?;
        if self.options.dry_run { Ok(()) } else { manifest.save(self.root) }
    }

    /// Creates a private directory, and follows no symlink on the way.
    fn create_directory(self, relative: &str) -> Result<(), Fault> {
        let mut path = self.root.to_owned();
        for name in relative.split('/') {
            path.push(name);
            if existing(&path)?.is_some_and(|found| !found.is_dir()) {
                let detail = format!("cannot write {}: not a directory; move it", path.display());
                return Err(Fault::new(Kind::Conflict, detail));
            }
        }
        if self.options.dry_run {
            return Ok(());
        }
        platform::create_private(&path).map_err(|error| io_fault("cannot create", &path, &error))
    }

    async fn copy(self, source: &Source, manifest: &mut Manifest) -> Result<(), Fault> {
        let Self { endpoints, preserve, options, .. } = self;
        self.claim(source, manifest)?;
        let directory = &self.root.join(&source.directory);
        let filter = &options.filter.below(&source.directory).excluding_state(directory);
        let delete = options.delete && source.file.is_none();
        let options = SyncOptions { filter, delete, ..options };
        let stale_reads_before = endpoints.stale_reads();

        let (mut files, mut keys, mut taken) =
            (RemoteFiles::new(), BTreeMap::new(), BTreeMap::new());
        for (key, mut file) in self.list(source).await? {
            let path = manifest.limits.local_path(source.file.as_ref().unwrap_or(&key), &mut taken);
            if filter.excludes_key(&path) {
                continue;
            }
            if file.is_tree {
                let name = source.folder.listed_name(&key);
                options.report.warn(&format!("the tree {name} goes to {UNNAMED}/{}", file.cid));
                let copied = Box::pin(self.copy_content(file.origin(&name), file.cid, file.size));
                copied.await.unwrap_or_else(|fault| options.report.fail(fault));
                continue;
            }
            if path != key {
                keys.insert(path.clone(), key);
            }
            file.attributes = manifest.limits.attributes(file.attributes);
            files.insert(path, file);
        }
        if source.file.is_none() && !keys.is_empty() {
            options.report.warn_once("some names are changed, because this disk cannot store them");
        }
        options.report.enter(&source.directory);
        let folder = &source.folder.clone().with_aliases(keys);
        let sync = SyncContext { endpoints, directory, folder, preserve, options };
        let mut lineage = pull::lineage(sync);
        lineage.required_identity = Some(&source.identity);
        lineage.stale_reads_before = stale_reads_before;
        pull::run_listed(sync, &lineage, files).await.map(drop)
    }

    async fn list(self, source: &Source) -> Result<RemoteFiles, Fault> {
        let endpoints = self.endpoints;
        let describe = |name: Name, mut object: Object| {
            // The time of the upload is the best date for a file that recorded none.
            if let Ok(uploaded) = DateTime::parse_from_rfc3339(&object.modified) {
                let mtime = object.metadata.entry("mtime".to_owned());
                mtime.or_insert_with(|| uploaded.timestamp().to_string());
            }
            RemoteFile::of(&name, &object)
        };
        if source.file.is_none() {
            let everything = &Filter::default();
            let files = source.folder.list_as(endpoints, everything, true, describe).await?;
            return Ok(files.unwrap_or_default());
        }
        let name = source.folder.listed_name("");
        let object = ApiRequest::object_metadata(&name, None).send(endpoints).await?;
        Ok(RemoteFiles::from([(String::new(), describe(name, object)?)]))
    }

    async fn copy_pins(self) -> Result<(), Fault> {
        let request = ApiRequest::get("content", "list content");
        let mut pages = Pages::new(self.endpoints, request, None, None);
        while let Some(page) = pages.next::<Listing>().await? {
            let copy = async |pin: Object| {
                let cid = pin.cid.and_then(|text| text.parse().ok());
                let cid =
                    cid.ok_or_else(|| Fault::new(Kind::Internal, "a listed pin has no CID"))?;
                self.copy_content(Origin::Cid, cid, pin.size).await
            };
            self.options.report.for_each(page.objects, 1, copy).await;
        }
        Ok(())
    }

    /// Downloads a pin or a tree. It is immutable and appears atomically, so once is enough.
    async fn copy_content(self, origin: Origin<'_>, cid: Cid, size: u64) -> Result<(), Fault> {
        let Self { endpoints, options: SyncOptions { report, filter, dry_run, .. }, .. } = self;
        let relative = format!("{UNNAMED}/{cid}");
        if filter.excludes_key(&relative) {
            return Ok(());
        }
        self.create_directory(UNNAMED)?;
        let target = self.root.join(&relative);
        if existing(&target)?.is_some() {
            report.unchanged();
            return Ok(());
        }
        if !dry_run {
            let root = endpoints.block(origin, cid).await?;
            let content = Content::of_root(cid, &root).map_err(|error| dag_fault(cid, &error))?;
            if matches!(content, Content::Directory) {
                report.finish_progress();
                tree::run(endpoints, (origin, cid), &root, &target).await?;
            } else {
                let progress = &report.start_progress(&relative, Some(size));
                let range = ByteRange::default();
                let fetch = Fetch { endpoints, origin, cid, root, ancestors: &[], range, progress };
                let (part, _) = fetch.stage(&target, Default::default(), None).await?;
                blocking(move || part.commit(false)).await?;
            }
        }
        report.enter(UNNAMED);
        report.transferred("download", &cid.to_string(), size);
        Ok(())
    }
}
