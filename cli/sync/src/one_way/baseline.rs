//! Remembers which directories and which bucket the last sync saw, so that the next one can tell an
//! emptied source from a missing one.
//!
//! A baseline is a JSON file in the user's cache directory, one per pair of directory and remote
//! folder. Without a baseline, a sync treats every empty source as missing, so losing the file
//! never causes a deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use cli_base::platform::{FileFacts, file_system_id};
use cli_base::target::parents;
use cli_transfer::{blocking, cache};
use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use super::SyncContext;
use crate::local::{CacheFile, DirectoryId};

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

impl Baseline {
    /// Returns an empty baseline if none can be read.
    pub(crate) fn load(sync: SyncContext<'_>) -> Self {
        file(sync).load()
    }

    pub(crate) fn save(&self, sync: SyncContext<'_>) {
        let risk = "the next one may mistake an emptied source for a missing one";
        if !sync.options.dry_run
            && let Err(warning) = file(sync).save(self, risk)
            && sync.options.delete
        {
            sync.options.report.warn(&warning);
        }
    }
}

fn file(sync: SyncContext<'_>) -> CacheFile {
    let folder = sync.folder.to_string();
    CacheFile(fs::canonicalize(sync.directory).and_then(|directory| {
        cache::path(
            "syncs",
            &[folder.as_bytes(), directory.as_os_str().as_encoded_bytes()].join(&0),
        )
    }))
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
