//! Identifies the directory and the source bucket of a sync, so that `sync --watch` notices when
//! one of them is replaced.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use cli_base::platform;
use cli_client::endpoint::Endpoints;
use cli_client::metadata::read_bucket;
use cli_transfer::blocking;
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use protocol_base::{Fault, Kind};
use serde::{Deserialize, Serialize};

use super::baseline::{DirectoryId, ROOT};

/// A directory and the mount points below it, by relative path. Empty if it is missing.
pub(crate) type Directories = BTreeMap<String, DirectoryId>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// `None` if the source bucket is missing, or the user may not read its settings.
    pub(crate) bucket_created: Option<String>,
    pub(crate) directories: Directories,
}

/// The places whose replacement would make a sync delete the wrong files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Locations<'a> {
    /// The local side, whether it is the source or the destination.
    pub(crate) directory: Option<&'a Path>,
    /// The source, if it is remote.
    pub(crate) source: Option<(&'a Endpoints, &'a Folder)>,
    pub(crate) filter: &'a Filter,
}

impl Locations<'_> {
    pub(crate) async fn identify(self) -> Result<Identity, Fault> {
        let mut bucket_created = None;
        if let Some((endpoints, folder)) = self.source {
            match read_bucket(endpoints, &folder.location().bucket).await {
                Ok(info) => bucket_created = Some(info.created),
                Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Denied) => {}
                Err(fault) => return Err(fault),
            }
        }
        Ok(Identity { bucket_created, directories: self.directories().await? })
    }

    pub(crate) async fn directories(self) -> Result<Directories, Fault> {
        let Some(directory) = self.directory else { return Ok(Directories::new()) };
        let (directory, filter) = (directory.to_owned(), self.filter.clone());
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
        match (changed, self.directory, self.source) {
            (Some(path), Some(directory), _) => {
                format!("{} was unmounted or replaced", directory.join(path).display())
            }
            (_, _, Some((_, folder))) if expected.bucket_created != now.bucket_created => {
                format!("{folder} is not in the bucket that was synced before")
            }
            _ => "the source looked missing or replaced when the watch began".to_owned(),
        }
    }
}
