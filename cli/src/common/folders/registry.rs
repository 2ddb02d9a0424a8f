//! Stores the registered folders in `folders.toml`, beside the profiles.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::pattern::Pattern;
use cli_client::endpoint::Endpoints;
use cli_client::profile::{self, ConnectionOptions};
use cli_sync::two_way::TwoWay;
use cli_sync::two_way::status::synced_remote;
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::remote::Folder;
use protocol_api::doctor::text::shell_word;
use protocol_base::{Fault, Kind};
use serde::{Deserialize, Deserializer, Serialize, de};

use super::files;
use crate::args::sync::rate;

const REGISTRY_FILE: &str = "folders.toml";
/// The lock file that a process holds while it changes the registry or acts on its contents.
pub(crate) const REGISTRY_LOCK: &str = "folders.lock";

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Registry {
    #[serde(default, rename = "folder", skip_serializing_if = "Vec::is_empty")]
    pub(crate) folders: Vec<RegisteredFolder>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct RegisteredFolder {
    pub(crate) directory: PathBuf,
    /// The remote folder, as `shoal://BUCKET/PREFIX`.
    pub(crate) remote: String,
    pub(crate) profile: String,
    #[serde(default)]
    pub(crate) paused: bool,
    #[serde(default)]
    pub(crate) exclude: Vec<String>,
    /// The upload limit in bytes per second.
    #[serde(default, deserialize_with = "limit")]
    pub(crate) limit_upload: Option<u64>,
    /// The download limit in bytes per second.
    #[serde(default, deserialize_with = "limit")]
    pub(crate) limit_download: Option<u64>,
    pub(crate) max_delete: Option<usize>,
}

impl Registry {
    pub(crate) fn load() -> Result<Self, Fault> {
        // A service account may have no home directory, or one that it cannot enter.
        let Some(path) = files::config_path(REGISTRY_FILE).ok().filter(|path| !is_absent(path))
        else {
            return Ok(Self::default());
        };
        let text =
            fs::read_to_string(&path).map_err(|error| io_fault("cannot read", &path, &error))?;
        let invalid = |reason: &str| {
            let detail = format!("cannot read {}: {reason}; correct the file", path.display());
            Fault::new(Kind::Invalid, detail)
        };
        let parsed = toml::from_str::<Self>(&text)
            .map_err(|error| invalid(&profile::describe(&error, &text)))?;
        let mut registry = Self::default();
        for folder in parsed.folders {
            registry.add(folder).map_err(|fault| invalid(&fault.detail))?;
        }
        Ok(registry)
    }

    /// Applies `change` under the lock, and replaces the file atomically.
    pub(crate) fn update(change: impl FnOnce(&mut Self) -> Result<(), Fault>) -> Result<(), Fault> {
        let _lock = files::lock(REGISTRY_LOCK)?;
        let mut registry = Self::load()?;
        change(&mut registry)?;
        files::replace(&files::config_path(REGISTRY_FILE)?, &registry.encode()?)
    }

    /// Returns the text of the file. Fails for a path that is not UTF-8.
    pub(crate) fn encode(&self) -> Result<String, Fault> {
        toml::to_string(self).map_err(|error| {
            Fault::new(Kind::Invalid, format!("cannot register the folder: {error}"))
        })
    }

    /// Appends a folder, unless it is invalid or overlaps a registered one.
    pub(crate) fn add(&mut self, folder: RegisteredFolder) -> Result<(), Fault> {
        let new = &folder.directory;
        let refuse = |kind: Kind, reason: &str| -> Result<(), Fault> {
            Err(Fault::new(kind, format!("{} {reason}", new.display())))
        };
        if !new.is_absolute() {
            return refuse(Kind::Invalid, "is not an absolute path");
        }
        if folder.limit_upload == Some(0) || folder.limit_download == Some(0) {
            return refuse(Kind::Invalid, "has a bandwidth limit of 0");
        }
        for RegisteredFolder { directory, remote, .. } in &self.folders {
            if new == directory {
                let command = format!("shoal folder rm {}", shell_word(&new.to_string_lossy()));
                let reason = format!("already syncs with {remote}; `{command}` unregisters it");
                return refuse(Kind::Conflict, &reason);
            }
            if new.starts_with(directory) || directory.starts_with(new) {
                let reason = format!("overlaps {}; folders cannot be nested", directory.display());
                return refuse(Kind::Conflict, &reason);
            }
        }
        self.folders.push(folder);
        Ok(())
    }

    /// Refuses a first sync of `directory` if a folder above or below it syncs the same remote files.
    pub(crate) fn check_nesting(&self, directory: &Path, remote: &str) -> Result<(), Fault> {
        if synced_remote(directory).is_some() {
            return Ok(());
        }
        let directory = files::resolve(directory)?;
        let children = fs::read_dir(&directory).into_iter().flatten().flatten().map(|it| it.path());
        let nearby = directory.ancestors().map(Path::to_owned).chain(children);
        // Two syncs that agree on each file's remote name duplicate nothing.
        let agrees = |outer: &Path, outer_remote: &str, inner: &Path, inner_remote: &str| {
            inner_remote.strip_prefix(outer_remote).is_some_and(|rest| outer.join(rest) == inner)
        };
        let unregistered = nearby.filter_map(|other| {
            let other_remote = synced_remote(&other).filter(|_| !other.is_symlink())?;
            let is_harmless = agrees(&other, &other_remote, &directory, remote)
                || agrees(&directory, remote, &other, &other_remote);
            (!is_harmless).then_some((other, other_remote))
        });
        let registered = self.folders.iter().map(|it| (it.directory.clone(), it.remote.clone()));
        for (other, other_remote) in registered.chain(unregistered) {
            let is_nested = other.starts_with(&directory) != directory.starts_with(&other);
            if is_nested && (remote.starts_with(&other_remote) || other_remote.starts_with(remote))
            {
                let detail = format!(
                    "{} overlaps {}, which syncs with {other_remote}; folders cannot be nested, so sync that one instead",
                    directory.display(),
                    other.display()
                );
                return Err(Fault::new(Kind::Conflict, detail));
            }
        }
        Ok(())
    }

    /// Finds the folder that a path from the command line names.
    pub(crate) fn require(&mut self, directory: &Path) -> Result<&mut RegisteredFolder, Fault> {
        let resolved = files::resolve(directory)?;
        // A registered directory may since have been replaced by a symlink.
        let found = self.folders.iter_mut().find(|folder| {
            files::resolve(&folder.directory).is_ok_and(|registered| registered == resolved)
        });
        found.ok_or_else(|| {
            let directory = resolved.display();
            let detail = format!("{directory} is not a registered folder; see `shoal folder ls`");
            Fault::new(Kind::NotFound, detail)
        })
    }
}

impl RegisteredFolder {
    /// Loads the folder's profile, and calls `action` with the sync that the settings describe.
    pub(crate) async fn with_sync<T>(
        &self,
        action: impl AsyncFnOnce(TwoWay<'_>) -> T,
    ) -> Result<T, Fault> {
        let endpoints = self.endpoints()?;
        let location =
            self.remote.parse().map_err(|reason: String| invalid(&self.remote, &reason))?;
        let folder = Folder::new(location);
        let filter = Filter { patterns: self.patterns()?, ..Filter::default() };
        let sync = TwoWay {
            endpoints: &endpoints,
            directory: &self.directory,
            folder: &folder,
            filter: &filter,
            jobs: Jobs::default(),
            max_delete: self.max_delete,
            checksum: false,
        };
        Ok(action(sync).await)
    }

    pub(crate) fn patterns(&self) -> Result<Vec<Pattern>, Fault> {
        let parse =
            |glob: &String| glob.parse::<Pattern>().map_err(|reason| invalid(glob, &reason));
        let patterns: Vec<_> = self.exclude.iter().map(parse).collect::<Result<_, _>>()?;
        Ok(Pattern::for_tree(&patterns, &self.directory))
    }

    fn endpoints(&self) -> Result<Endpoints, Fault> {
        let endpoints = profile::endpoints(&ConnectionOptions::of_profile(&self.profile))?;
        endpoints.limit_bandwidth(self.limit_upload, self.limit_download);
        Ok(endpoints)
    }
}

fn is_absent(path: &Path) -> bool {
    let kinds = [ErrorKind::NotFound, ErrorKind::NotADirectory, ErrorKind::PermissionDenied];
    path.metadata().is_err_and(|error| kinds.contains(&error.kind()))
}

/// Reads a bandwidth limit: a number, or text as for `--limit-upload`.
fn limit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let value = toml::Value::deserialize(deserializer)?;
    let number = value.as_integer().and_then(|number| u64::try_from(number).ok());
    let limit = number.map_or_else(|| rate(value.as_str().unwrap_or_default()), Ok);
    limit.map(Some).map_err(de::Error::custom)
}

fn invalid(value: &str, reason: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("invalid value {value:?} in {REGISTRY_FILE}: {reason}"))
}
