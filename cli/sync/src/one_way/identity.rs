//! Identifies the directory and the source bucket of a sync, so that `sync --watch` notices when
//! one of them is replaced.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;

use cli_base::{output, platform};
use cli_transfer::blocking;
use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use super::Route;
use super::baseline::ROOT;
use crate::local::{CacheFile, DirectoryId};

/// A directory and the mount points below it, by relative path. Empty if it is missing.
pub(crate) type Directories = BTreeMap<String, DirectoryId>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// `None` if the source bucket is missing, or the user may not read its settings.
    pub(crate) bucket_created: Option<String>,
    pub(crate) directories: Directories,
}

impl Route<'_> {
    pub(crate) async fn identify(self) -> Result<Identity, Fault> {
        let bucket_created = match self.remote_source() {
            Some((side, _)) => side.bucket_created().await?,
            None => None,
        };
        Ok(Identity { bucket_created, directories: self.directories().await? })
    }

    pub(crate) async fn directories(self) -> Result<Directories, Fault> {
        let Some(sync) = self.local() else { return Ok(Directories::new()) };
        let (directory, filter) = (sync.directory.to_owned(), sync.options.filter.clone());
        blocking(move || {
            let Ok(root) = fs::canonicalize(directory) else { return Ok(Directories::new()) };
            let mounts = platform::mounts_below(&root).into_iter();
            let mounts = mounts.filter(|path| !filter.excludes_directory(path));
            let identify = |path: String| {
                let id = DirectoryId::persistent(&root.join(&path))?;
                Some((path, id))
            };
            Ok(mounts.chain([ROOT.to_owned()]).filter_map(identify).collect())
        })
        .await
    }

    /// Says why `now` is not the `expected` identity.
    pub(crate) fn describe_change(self, expected: &Identity, now: &Identity) -> String {
        let (old, new) = (&expected.directories, &now.directories);
        let changed = old.keys().chain(new.keys()).find(|path| old.get(*path) != new.get(*path));
        match (changed, self.local(), self.remote_source()) {
            (Some(path), Some(sync), _) => {
                format!("{} was unmounted or replaced", sync.directory.join(path).display())
            }
            (_, _, Some((side, _))) if expected.bucket_created != now.bucket_created => {
                format!("{} is not in the bucket that was synced before", side.folder)
            }
            _ => "the source looked missing or replaced when the watch began".to_owned(),
        }
    }
}

/// The identity that a watch trusts. It is stored, so that a restart does not accept a replaced source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub(super) identity: Identity,
    /// False if the source looked missing or replaced at the first pass. A new file in it must not
    /// turn that into permission to delete the rest.
    pub(super) is_trusted: bool,
}

#[derive(Debug)]
pub(super) struct AnchorStore {
    file: CacheFile,
    /// The latest anchor, for when the file is removed or cannot be written.
    latest: RefCell<Option<Anchor>>,
}

impl AnchorStore {
    pub(super) fn of(route: Route<'_>) -> Self {
        Self { file: route.cache_file("watches"), latest: RefCell::default() }
    }

    /// Reads the file each time, because another process may have called [`trust_source`]. A corrupt
    /// file trusts nothing.
    pub(super) fn load(&self) -> Option<Anchor> {
        if let Some(bytes) = self.file.read() {
            let corrupt = |_| Anchor { identity: Identity::default(), is_trusted: false };
            self.latest.replace(Some(serde_json::from_slice(&bytes).unwrap_or_else(corrupt)));
        }
        self.latest.borrow().clone()
    }

    pub(super) fn save(&self, anchor: Anchor) {
        let risk = "after a restart it may not notice a replaced source";
        self.file.save(&anchor, risk).unwrap_or_else(|warning| output::warning(&warning));
        self.latest.replace(Some(anchor));
    }
}

/// Makes a watch of this route, running or not, trust its sides as they are now.
pub async fn trust_source(route: Route<'_>) -> Result<(), Fault> {
    let store = AnchorStore::of(route);
    if store.load().is_some() {
        store.save(Anchor { identity: route.identify().await?, is_trusted: true });
    }
    Ok(())
}
