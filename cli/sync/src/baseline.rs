//! Remembers which directories and which bucket the last sync saw, so that the next one can tell an
//! emptied source from a missing one.
//!
//! A baseline is a JSON file in the user's cache directory, one per pair of directory and remote
//! folder. Without a baseline, a sync treats every empty source as missing, so losing the file
//! never causes a deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cli_base::platform::{FileFacts, file_number, file_system_id};
use cli_base::target::parents;
use cli_transfer::{blocking, cache};
use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use super::SyncContext;

/// The relative path of the synced directory itself.
pub(crate) const ROOT: &str = "";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Baseline {
    /// The bucket's creation time. It distinguishes the bucket from a recreated one, and from a
    /// bucket with the same name in another cluster.
    pub(crate) bucket_created: Option<String>,
    pub(crate) layout: Layout,
}

/// The identities of local directories at one moment.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Layout {
    /// The identity of each directory, keyed by its path relative to the synced directory.
    pub(crate) directories: BTreeMap<String, DirectoryId>,
    /// Mount points: relative paths within the tree, and absolute paths above it.
    pub(crate) mounts: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirectoryId {
    file_system: u64,
    inode: u64,
    /// The creation time. It is needed because file systems reuse the inode numbers of deleted
    /// directories.
    created: Option<Duration>,
}

impl DirectoryId {
    fn of(path: &Path, metadata: &Metadata, file_system: u64) -> Self {
        let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        Self { file_system, inode: file_number(path, metadata), created }
    }

    /// Returns an identity that also survives a renumbering of devices, if possible. A creation
    /// time with nanoseconds is unique without the file system's ID.
    pub(crate) fn persistent(path: &Path) -> Option<Self> {
        let metadata = path.metadata().ok()?;
        let id = Self::of(path, &metadata, 0);
        if id.created.is_some_and(|created| created.subsec_nanos() != 0) {
            return Some(id);
        }
        Some(Self {
            file_system: file_system_id(path).unwrap_or(FileFacts::of(&metadata).device),
            ..id
        })
    }
}

impl Baseline {
    /// Returns an empty baseline if none can be read.
    pub(crate) fn load(sync: SyncContext<'_>) -> Self {
        let bytes = file_path(sync).and_then(fs::read).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    pub(crate) fn save(&self, sync: SyncContext<'_>) {
        if !sync.options.dry_run
            && let Err(error) = self.write(sync)
            && sync.options.delete
        {
            sync.options.report.warn(&format!(
                "cannot record this sync, so the next one may mistake an emptied source for a missing one: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
    }

    fn write(&self, sync: SyncContext<'_>) -> io::Result<()> {
        cache::write(&file_path(sync)?, &serde_json::to_vec(self)?)
    }
}

fn file_path(sync: SyncContext<'_>) -> io::Result<PathBuf> {
    let (directory, folder) = (fs::canonicalize(sync.directory)?, sync.folder.to_string());
    let key = [folder.as_bytes(), b"\0", directory.as_os_str().as_encoded_bytes()].concat();
    cache::path("syncs", &key)
}

impl Layout {
    /// Identifies `root` and the given directories below it. Leaves out those that cannot be read.
    pub(crate) async fn of(
        root: &Path,
        directories: impl IntoIterator<Item = &str>,
    ) -> Result<Self, Fault> {
        let paths: Vec<String> = directories.into_iter().chain([ROOT]).map(str::to_owned).collect();
        let root = root.to_owned();
        blocking(move || Ok(Self::read(&root, paths))).await
    }

    fn read(root: &Path, paths: Vec<String>) -> Self {
        let mut layout = Self::default();
        let mut file_systems = BTreeMap::new();
        for relative in paths {
            let path = root.join(&relative);
            let Ok(metadata) = path.metadata() else { continue };
            let device = FileFacts::of(&metadata).device;
            let file_system = *file_systems
                .entry(device)
                .or_insert_with(|| file_system_id(&path).unwrap_or(device));
            let id = DirectoryId::of(&path, &metadata, file_system);
            if is_mount_point(&path) {
                layout.mounts.insert(relative.clone());
            }
            layout.directories.insert(relative, id);
        }
        let root = fs::canonicalize(root).unwrap_or_default();
        let ancestors = root.ancestors().skip(1).filter(|path| is_mount_point(path));
        layout.mounts.extend(ancestors.map(|path| path.display().to_string()));
        layout
    }

    /// Yields every relative path that the layout mentions.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        let mounts = self.mounts.iter().filter(|path| !path.starts_with('/'));
        self.directories.keys().chain(mounts).map(String::as_str)
    }
}

fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| FileFacts::of(&metadata).device);
    device(path).zip(device(&path.join(".."))).is_some_and(|(own, parent)| own != parent)
}

/// Yields the directories that contain a relative path, outermost first, starting with [`ROOT`].
pub(crate) fn enclosing(path: &str) -> impl Iterator<Item = &str> {
    [ROOT].into_iter().chain(parents(path))
}
