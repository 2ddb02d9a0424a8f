//! Stores login profiles, and combines them with flags and environment variables.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Once;

use cli_base::failure::io_fault;
use cli_base::platform::{self, FileFacts};
use cli_base::{address, output};
use etcetera::BaseStrategy;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::endpoint::Endpoints;
use crate::learned;
use crate::token::Token;
use crate::trust::{ClusterRoot, Trust};

/// The profile used when none is named.
pub const DEFAULT: &str = "default";

/// One saved login.
///
/// Released clients reject unknown keys, so `profiles.toml` must gain none. The last three fields are
/// saved by [`learned`]. Two of them are read here only from the files of version 0.4.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[serde(expecting = "a table with endpoints and token")]
#[expect(missing_debug_implementations, reason = "it holds a token")]
pub struct Profile {
    pub endpoints: Vec<String>,
    pub token: String,
    #[serde(alias = "ca_cert")]
    pub ca_cert: Option<PathBuf>,
    /// The peers' own endpoints, which may include one of `endpoints`. Empty if none are learned.
    #[serde(default, skip_serializing)]
    pub learned_endpoints: Vec<String>,
    #[serde(skip_serializing)]
    pub cluster_ca: Option<ClusterRoot>,
    /// The token's user, if the login has recorded it.
    #[serde(skip)]
    pub user: Option<String>,
}

impl Profile {
    /// Says how to get a new token for this profile, which is called `name`.
    fn renewal(&self, name: &str) -> String {
        let flag = if name == DEFAULT { String::new() } else { format!(" --profile {name:?}") };
        let hint = if self.user.is_some() { "" } else { ", with --user NAME to use a password" };
        let hides_socket = name == DEFAULT && crate::local_peer::is_configured();
        let other = if hides_socket {
            ", or `shoal logout` as the same user to administer this machine's peer without a login"
        } else {
            ""
        };
        format!("run `shoal login{flag}` again{hint}{other}")
    }

    /// Returns the given endpoints, and then the other learned ones.
    pub fn all_endpoints(&self) -> Vec<String> {
        let others = self.learned_endpoints.iter().filter(|url| !self.endpoints.contains(url));
        self.endpoints.iter().chain(others).cloned().collect()
    }
}

/// The contents of `profiles.toml`: one table per profile.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "it holds tokens")]
pub struct Profiles {
    pub path: PathBuf,
    pub by_name: BTreeMap<String, Profile>,
}

impl Profiles {
    /// Reads the file, and warns once if other users can read it too.
    pub fn load() -> Result<Self, Fault> {
        static WARNING: Once = Once::new();
        let Some(path) = path() else { return Ok(Self::default()) };
        let mode = fs::metadata(&path).ok().and_then(|file| FileFacts::of(&file).mode);
        if mode.is_some_and(|mode| mode & 0o077 != 0) {
            let advice = format!("run `chmod 600 {}`", path.display());
            WARNING.call_once(|| {
                output::warning(&format!("other users can access your tokens; {advice}"))
            });
        }
        Self::read(path)
    }

    fn read(path: PathBuf) -> Result<Self, Fault> {
        let mut by_name = read_tables(&path)?;
        learned::load(&path.with_file_name(""), &mut by_name)?;
        Ok(Self { path, by_name })
    }

    /// Applies `change` under a lock, and replaces the file atomically. Returns the file's path.
    pub fn update(change: impl FnOnce(&mut Self) -> Result<(), Fault>) -> Result<PathBuf, Fault> {
        let link = path().ok_or_else(|| {
            Fault::new(Kind::Invalid, "cannot save profiles without a home directory; set HOME")
        })?;
        // If the file is a symlink, replace its target.
        let path = fs::canonicalize(&link).unwrap_or_else(|_| link.clone());
        let directory = link.with_file_name("");
        let failed = |error: io::Error| io_fault("cannot write", &path, &error);
        let parent = path.parent().unwrap_or(Path::new("."));
        platform::create_private(parent).map_err(failed)?;
        // NFS cannot lock a directory. There, the last of two concurrent updates wins.
        let _lock = platform::lock_directory(parent).map_err(failed)?;
        let mut profiles = Self::read(link)?;
        change(&mut profiles)?;
        learned::save(&directory, &mut profiles.by_name)
            .map_err(|error| io_fault("cannot write to", &directory, &error))?;
        let text = toml::to_string(&profiles.by_name).map_err(io::Error::other).map_err(failed)?;
        write_private(&path, &text).map_err(failed)?;
        learned::remove_unused_roots(&directory, &profiles.by_name);
        Ok(path)
    }

    /// Returns the profile `name`, or an error that lists the existing ones.
    pub fn require(&self, name: &str) -> Result<&Profile, Fault> {
        self.by_name.get(name).ok_or_else(|| {
            let names: Vec<_> = self.by_name.keys().map(String::as_str).collect();
            let advice = if names.is_empty() {
                "`shoal login` creates one".to_owned()
            } else {
                format!("the saved profiles are: {}", names.join(", "))
            };
            let detail = format!("no profile {name:?} in {}; {advice}", self.path.display());
            Fault::new(Kind::Invalid, detail)
        })
    }

    pub fn trust(&self, profile: &Profile) -> Trust {
        Trust { ca_cert: self.ca_cert(profile), cluster_ca: profile.cluster_ca.clone() }
    }

    /// Resolves the profile's CA path against `~/` or the directory of the file.
    fn ca_cert(&self, profile: &Profile) -> Option<PathBuf> {
        let path = profile.ca_cert.as_ref()?;
        Some(match (path.strip_prefix("~"), etcetera::home_dir()) {
            (Ok(rest), Ok(home)) => home.join(rest),
            _ => self.path.with_file_name("").join(path),
        })
    }
}

/// Returns the client's configuration directory, which may not exist.
pub fn directory() -> Option<PathBuf> {
    Some(etcetera::choose_base_strategy().ok()?.config_dir().join("shoal"))
}

fn path() -> Option<PathBuf> {
    Some(directory()?.join("profiles.toml"))
}

/// Reads a file with one table per profile. A missing file has none.
pub(crate) fn read_tables<T: DeserializeOwned>(path: &Path) -> Result<BTreeMap<String, T>, Fault> {
    // Also covers a service account that cannot enter its home directory.
    if !path.exists() {
        return Ok(BTreeMap::new());
    }
    let invalid = |reason: &str| {
        let detail =
            format!("cannot read {}: {reason}; correct or remove the file", path.display());
        Fault::new(Kind::Invalid, detail)
    };
    let bytes = fs::read(path).map_err(|error| io_fault("cannot read", path, &error))?;
    let text = String::from_utf8(bytes).map_err(|_| invalid("the encoding is not UTF-8"))?;
    toml::from_str(&text).map_err(|error| invalid(&describe(&error, &text)))
}

/// Replaces a file atomically and durably. It gets mode 0600.
pub(crate) fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let parent = path.parent().unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(parent)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    platform::sync_directory_strictly(parent)
}

/// Describes a TOML error without quoting string values, which may be tokens.
pub fn describe(error: &toml::de::Error, text: &str) -> String {
    let start = error.span().map_or(0, |span| span.start);
    let line = 1 + text.bytes().take(start).filter(|byte| *byte == b'\n').count();
    let message = error.message();
    match (message.split_once(" \""), message.rsplit_once('"')) {
        (Some((before, _)), Some((_, after))) => format!("line {line}: {before}{after}"),
        _ => format!("line {line}: {message}"),
    }
}

/// Selects a cluster and the credentials for it.
#[derive(Default, PartialEq, Eq)]
#[expect(missing_debug_implementations, reason = "it holds a token")]
pub struct ConnectionOptions {
    pub endpoints: Vec<String>,
    pub token: Option<String>,
    pub profile: Option<String>,
    pub ca_cert: Option<String>,
}

impl ConnectionOptions {
    /// Takes everything from the saved profile `name`.
    pub fn of_profile(name: &str) -> Self {
        Self { profile: Some(name.to_owned()), ..Self::default() }
    }
}

/// Builds the client from the options. The profile supplies whatever they leave out.
pub fn endpoints(options: &ConnectionOptions) -> Result<Endpoints, Fault> {
    let mut urls = options.endpoints.clone();
    let mut token = Token::choose(options.token.as_deref())?;
    let mut trust = Trust { ca_cert: options.ca_cert.clone().map(PathBuf::from), cluster_ca: None };
    let mut learned = Vec::new();
    let mut used_profile = None;
    let is_named = options.profile.is_some();
    // A script that sets both endpoint and token must not depend on the user's saved logins.
    if is_named || urls.is_empty() || options.token.is_none() {
        let profiles = Profiles::load()?;
        let name = options.profile.as_deref().unwrap_or(DEFAULT);
        if is_named || profiles.by_name.contains_key(name) {
            let profile = profiles.require(name)?;
            let invalid = |reason: &str| {
                let detail = format!("profile {name:?} in {}: {reason}", profiles.path.display());
                Fault::new(Kind::Invalid, detail)
            };
            let saved = address::parse_all(&profile.all_endpoints())
                .map_err(|fault| invalid(&fault.detail))?;
            if saved.is_empty() || profile.endpoints.is_empty() {
                return Err(invalid("`endpoints` is empty"));
            }
            if urls.is_empty() {
                urls.clone_from(&profile.endpoints);
                learned.clone_from(&profile.learned_endpoints);
            }
            if is_named || address::parse_all(&urls)?.iter().any(|url| saved.contains(url)) {
                used_profile = Some(name.to_owned());
                if trust.ca_cert.is_none() {
                    trust = profiles.trust(profile);
                }
                if options.token.is_none() {
                    token = Token::saved(&profile.token, saved, profile.renewal(name))
                        .map_err(|fault| invalid(&fault.detail))?;
                }
            }
        }
    }
    if urls.is_empty() {
        if options.token.is_none()
            && let Some(socket) = crate::local_peer::find(&token)?
        {
            return Endpoints::open_socket(socket, &trust);
        }
        urls.push(address::DEFAULT.to_owned());
    }
    let mut endpoints = Endpoints::open(&urls, &learned, &token, &trust)?;
    endpoints.profile = used_profile;
    Ok(endpoints)
}

/// Changes the profile that is in use, if the last response came from one of its endpoints.
/// A failure is only a warning, because the command's own work does not depend on it.
pub fn update_used(endpoints: &Endpoints, change: impl FnOnce(&mut Profile)) {
    let Some(name) = &endpoints.profile else { return };
    let source = endpoints.last_used().url_of("");
    let updated = Profiles::update(|profiles| {
        if let Some(profile) = profiles.by_name.get_mut(name)
            && address::parse_all(&profile.all_endpoints())?.contains(&source)
        {
            change(profile);
        }
        Ok(())
    });
    if let Err(fault) = updated {
        output::warning(&format!("profile {name:?} needs a new `shoal login`: {}", fault.detail));
    }
}
