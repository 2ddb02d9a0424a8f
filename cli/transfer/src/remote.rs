//! Lists a remote folder: the objects whose keys start with a prefix and a slash, or the entries of a tree.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use cli_base::failure::io_fault;
use cli_base::output::Progress;
use cli_base::target::{BucketPrefix, Name, split_cluster};
use cli_client::endpoint::Endpoints;
use cli_client::listing::{Pages, list_request};
use cli_client::metadata::{cid_of, read_bucket};
use cli_client::origin::{Inside, Origin};
use cli_client::request::ApiRequest;
use cli_client::shared::SharedPath;
use protocol_api::{FileAttributes, Listing, Object, SharedItem, Versions};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::DIRECTORY_TYPE;
use tempfile::NamedTempFile;

use super::download::fetch::{Fetch, FetchError};
use super::filter::Filter;
use super::report::Report;
use super::scan::{LISTING_ENTRIES_MAX, too_large};
use super::share_binding::{BindOptions, ShareBinding};
use super::tree::{TreeEntry, TreeListing};
use super::{FILE_ATTEMPTS_MAX, is_transient, symlink};

/// A bucket, or a prefix that ends in a slash, so that the folder `a` never includes `ab`.
#[derive(Clone, Debug)]
pub struct Folder {
    location: BucketPrefix,
    /// The share through which a sync reaches the folder, if the user named it as `Shared/NAME`.
    share: Option<Box<ShareBinding>>,
    /// The relative keys of the objects that have another path locally, by that path.
    aliases: BTreeMap<String, String>,
    tree: Option<Arc<TreeListing>>,
    /// Whether the folder is in another cluster, whose catalog has arrived only in part.
    pub is_partial: bool,
}

/// The part of an object's metadata that a sync holds in memory.
#[derive(Clone, Debug)]
pub struct RemoteFile {
    pub cid: Cid,
    pub size: u64,
    pub version: String,
    /// Whether its blocks hold ciphertext (SSE-C).
    pub customer_key: bool,
    /// Whether it is a directory tree instead of a byte stream.
    pub is_tree: bool,
    /// Whether it stores a symlink.
    pub is_symlink: bool,
    pub attributes: FileAttributes,
    /// Set for an entry of a tree.
    pub inside: Option<Arc<Inside>>,
}

/// The objects of a folder, indexed by their keys relative to that folder.
pub type RemoteFiles = BTreeMap<String, RemoteFile>;

impl RemoteFile {
    pub fn of(name: &Name, object: &Object) -> Result<Self, Fault> {
        let version = object.version.clone().unwrap_or_default();
        Ok(Self {
            cid: cid_of(name, object)?,
            size: object.size,
            version,
            customer_key: object.status.customer_key,
            is_tree: object.content_type == DIRECTORY_TYPE && object.size > 0,
            is_symlink: symlink::is_symlink(object),
            attributes: FileAttributes::parse(&object.metadata),
            inside: None,
        })
    }

    pub fn origin<'a>(&'a self, name: &'a Name) -> Origin<'a> {
        self.inside.as_deref().map_or(Origin::Object(name, Some(&self.version)), Origin::Inside)
    }

    /// Downloads the file into a temporary one, which is deleted when it is dropped.
    pub async fn buffer(&self, endpoints: &Endpoints, name: &Name) -> Result<NamedTempFile, Fault> {
        let failed = |error| io_fault("cannot buffer a file in", &std::env::temp_dir(), &error);
        let (origin, cid, progress) = (self.origin(name), self.cid, &Progress::hidden());
        let (root, range) = (endpoints.block(origin, cid).await?, ByteRange::default());
        let fetch = Fetch { endpoints, origin, cid, root, ancestors: &[], range, progress };
        let buffer = NamedTempFile::new().map_err(failed)?;
        match Box::pin(fetch.run(buffer.reopen().map_err(failed)?, 0)).await {
            Ok(_) => Ok(buffer),
            Err(FetchError::Write(error)) => Err(failed(error)),
            Err(FetchError::Fetch(fault)) => Err(fault),
        }
    }
}

impl Folder {
    pub fn new(location: BucketPrefix) -> Self {
        Self {
            location: location.to_folder(),
            share: None,
            aliases: BTreeMap::new(),
            tree: None,
            is_partial: false,
        }
    }

    /// Returns a directory of a tree, which the user named as `location`.
    pub fn of_tree(location: BucketPrefix, listing: TreeListing) -> Self {
        Self { tree: Some(Arc::new(listing)), ..Self::new(location) }
    }

    /// Whether the folder is a tree or is in another cluster. It then has no versions, feed or record of losses.
    pub fn is_foreign(&self) -> bool {
        self.tree.is_some() || split_cluster(&self.location.bucket).is_some()
    }

    pub fn is_tree(&self) -> bool {
        self.tree.is_some()
    }

    pub fn tree_entry(&self, relative: &str) -> Option<&TreeEntry> {
        self.tree.as_ref()?.get(relative)
    }

    /// Returns the folder of exactly this share. In that of a shared file, the file's key is empty.
    pub fn of_share(share: SharedItem) -> Self {
        Self::bound(ShareBinding::unrecorded(share))
    }

    fn bound(share: ShareBinding) -> Self {
        let location = share.location();
        Self { share: Some(Box::new(share)), location: location.clone(), ..Self::new(location) }
    }

    pub fn with_aliases(self, aliases: BTreeMap<String, String>) -> Self {
        Self { aliases, ..self }
    }

    /// Returns the real folder behind one in `Shared`, and any other folder as it is.
    pub async fn bind(
        &self,
        endpoints: &Endpoints,
        options: BindOptions<'_>,
    ) -> Result<Self, Fault> {
        let Some(path) = SharedPath::of(&self.location) else { return Ok(self.clone()) };
        let share = Box::pin(ShareBinding::open(endpoints, path, options)).await?;
        Ok(Self::bound(share))
    }

    /// Returns the share that [`Self::bind`] last recorded for `other_side`, without a request.
    pub fn bind_as_recorded(&self, other_side: &Path) -> Option<Self> {
        ShareBinding::recorded(SharedPath::of(&self.location)?, other_side).map(Self::bound)
    }

    pub fn is_shared_file(&self) -> bool {
        self.share.is_some() && !self.location.prefix.ends_with('/')
    }

    pub fn share(&self) -> Option<&ShareBinding> {
        self.share.as_deref()
    }

    /// Fails if the folder is in a share that was revoked or moved.
    pub async fn check_share(&self, endpoints: &Endpoints) -> Result<(), Fault> {
        match &self.share {
            Some(share) => share.check(endpoints).await,
            None => Ok(()),
        }
    }

    /// Returns when a watch must call [`Self::bind`] again, which only a share can require.
    pub async fn outdated(&self, endpoints: &Endpoints) {
        match &self.share {
            Some(share) => Box::pin(share.outdated(endpoints)).await,
            None => std::future::pending().await,
        }
    }

    /// Returns the bucket and the prefix, which is empty or ends in a slash.
    pub const fn location(&self) -> &BucketPrefix {
        &self.location
    }

    pub fn is_bucket(&self) -> bool {
        self.location.prefix.is_empty()
    }

    /// A bucket has no marker, and that of a share belongs to its owner.
    pub fn has_own_marker(&self) -> bool {
        !self.is_bucket() && self.share.is_none()
    }

    /// Whether `other` is this folder or lies inside it.
    pub fn contains(&self, other: &Self) -> bool {
        self.location.bucket == other.location.bucket
            && other.location.prefix.starts_with(&self.location.prefix)
    }

    /// Returns the full name of the object with this relative key.
    pub fn name(&self, relative: &str) -> Result<Name, Fault> {
        self.location.join(relative).map_err(|reason| Fault::new(Kind::Invalid, reason))
    }

    /// Returns the full name of a listed object. Unlike [`Self::name`], this accepts a key that
    /// cannot be represented in a URL.
    pub fn listed_name(&self, relative: &str) -> Name {
        let relative = self.aliases.get(relative).map_or(relative, String::as_str);
        Name {
            bucket: self.location.bucket.clone(),
            key: format!("{}{relative}", self.location.prefix),
        }
    }

    /// Lists every object that `filter` does not exclude. Returns `None` if the folder is empty.
    pub async fn list(
        &self,
        endpoints: &Endpoints,
        filter: &Filter,
    ) -> Result<Option<RemoteFiles>, Fault> {
        let file = |name: Name, object: Object| {
            let entry = self.tree_entry(&name.key[self.location.prefix.len()..]);
            Ok(RemoteFile {
                inside: entry.map(|it| Arc::clone(&it.inside)),
                ..RemoteFile::of(&name, &object)?
            })
        };
        self.list_as(endpoints, filter, true, file).await
    }

    /// Like [`Self::list`], and keeps what `convert` returns for each object.
    pub async fn list_as<T>(
        &self,
        endpoints: &Endpoints,
        filter: &Filter,
        with_metadata: bool,
        convert: impl Fn(Name, Object) -> Result<T, Fault>,
    ) -> Result<Option<BTreeMap<String, T>>, Fault> {
        let mut files: Option<BTreeMap<String, T>> = None;
        let add = |relative: String, object| {
            let files = files.get_or_insert_default();
            if !filter.excludes_key(&relative) {
                let key = format!("{}{relative}", self.location.prefix);
                files.insert(
                    relative,
                    convert(Name { bucket: self.location.bucket.clone(), key }, object)?,
                );
            }
            if files.len() > LISTING_ENTRIES_MAX { Err(too_large(self)) } else { Ok(()) }
        };
        Box::pin(self.for_each(endpoints, with_metadata, add)).await?;
        Ok(files)
    }

    /// Passes each object to `visit`, with its relative key.
    pub async fn for_each(
        &self,
        endpoints: &Endpoints,
        with_metadata: bool,
        mut visit: impl FnMut(String, Object) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if let Some(tree) = &self.tree {
            return tree
                .iter()
                .try_for_each(|(key, entry)| visit(key.clone(), entry.object.clone()));
        }
        let request = list_request(&self.location, false)
            .parameter_if("metadata", (with_metadata && !self.is_foreign()).then_some(true));
        let mut pages = Pages::new(endpoints, request, None, None);
        while let Some(page) = pages.next::<Listing>().await? {
            for mut object in page.objects {
                let key = object.key.take().unwrap_or_default();
                let Some(relative) = key.strip_prefix(&self.location.prefix) else {
                    let detail = format!("cannot list {self}: the response includes {key}");
                    return Err(Fault::new(Kind::Internal, detail));
                };
                visit(relative.to_owned(), object)?;
            }
        }
        Ok(())
    }

    /// Fails if a listing of the folder may lack files.
    pub fn check_complete(&self) -> Result<(), Fault> {
        let detail = format!(
            "the list of files in {self} may be incomplete; run the same command again later"
        );
        if self.is_partial { Err(Fault::new(Kind::Unavailable, detail)) } else { Ok(()) }
    }

    /// Returns up to 1,000 versions of an object, newest first, if the user may list them.
    pub async fn versions(&self, endpoints: &Endpoints, key: &str) -> Result<Vec<Object>, Fault> {
        let name = self.name(key)?;
        let request =
            ApiRequest::get(name.path("versions"), format!("list the versions of {name}"));
        match Pages::new(endpoints, request, None, None).next::<Versions>().await {
            Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => Ok(Vec::new()),
            page => Ok(page?.map(|page| page.versions).unwrap_or_default()),
        }
    }

    /// Returns when the bucket was created, if that can be read.
    pub async fn bucket_created(&self, endpoints: &Endpoints) -> Option<String> {
        read_bucket(endpoints, &self.location.bucket).await.ok().map(|info| info.created)
    }

    /// Fails unless the bucket can be listed.
    pub async fn probe(&self, endpoints: &Endpoints) -> Result<(), Fault> {
        list_request(&self.location, false).parameter("limit", 1).execute(endpoints).await
    }

    /// Runs `work` and retries it after a transient failure. The argument of `work` is true on a
    /// retry. If the whole cluster is unavailable, stops the command, because every other file
    /// would time out too.
    pub async fn retrying<T>(
        &self,
        endpoints: &Endpoints,
        report: &Report,
        work: impl AsyncFn(bool) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut attempt = 1;
        loop {
            let outcome = Box::pin(work(attempt > 1)).await;
            if !outcome.as_ref().is_err_and(is_transient) || attempt == FILE_ATTEMPTS_MAX {
                return outcome;
            }
            if self.probe(endpoints).await.is_err_and(|fault| is_transient(&fault)) {
                report.stop("stopping: the cluster is unavailable; run the same command to resume");
                return outcome;
            }
            attempt += 1;
        }
    }
}

/// Shows the name that the user gave, so that the records of a sync outlast the move of a share.
impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.share {
            Some(share) => write!(f, "{share}"),
            None => self.location.fmt(f),
        }
    }
}

/// Yields the keys below the folder `path`, including its marker.
pub fn children<'a>(
    files: &'a RemoteFiles,
    path: &str,
) -> impl Iterator<Item = &'a String> + use<'a> {
    files.range(format!("{path}/")..format!("{path}0")).map(|(key, _)| key)
}

pub fn has_children(files: &RemoteFiles, path: &str) -> bool {
    children(files, path).next().is_some()
}

/// Whether the folder `path` holds more than the markers of folders.
pub fn has_files_below(files: &RemoteFiles, path: &str) -> bool {
    children(files, path).any(|key| !key.ends_with('/'))
}
