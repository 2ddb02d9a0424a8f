//! Stores the user, endpoints and root certificate that a login learns, beside `profiles.toml`.
//!
//! They are in `learned.toml`, and apply only while the profile is unchanged. The root is also written
//! to a PEM file, which the profile names as its `ca-cert`, so that an edited profile still trusts it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use cli_base::{address, platform};
use protocol_base::Fault;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::profile::{Profile, read_tables, write_private};
use super::trust::{ClusterRoot, is_public_name};

/// The file's name in the configuration directory.
pub const FILE: &str = "learned.toml";
/// The directory of the PEM files. Each is named after its digest, so it never changes.
const ROOTS: &str = "learned-roots";

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Learned {
    /// The digest of the profile. The user may have edited it to log in to another
    /// cluster, whose token must not go to these endpoints.
    profile: String,
    endpoints: Vec<String>,
    cluster_ca: Option<ClusterRoot>,
    /// Whether the profile's `ca-cert` is the PEM file of `cluster_ca`.
    has_root_file: bool,
    user: Option<String>,
}

fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..16])
}

fn profile_digest(profile: &Profile) -> String {
    let ca_cert = profile.ca_cert.clone().unwrap_or_default();
    digest(&format!("{}\n{}\n{}", profile.endpoints.join(" "), profile.token, ca_cert.display()))
}

/// Completes profiles that were read from `profiles.toml`.
pub(crate) fn load(
    directory: &Path,
    profiles: &mut BTreeMap<String, Profile>,
) -> Result<(), Fault> {
    for (name, learned) in read_tables::<Learned>(&directory.join(FILE))? {
        let Some(profile) = profiles.get_mut(&name) else { continue };
        // Version 0.4 stored both in the profile itself, and they are then the newer ones.
        let has_own = profile.cluster_ca.is_some() || !profile.learned_endpoints.is_empty();
        if !has_own && profile_digest(profile) == learned.profile {
            profile.learned_endpoints = learned.endpoints;
            profile.cluster_ca = learned.cluster_ca;
            profile.user = learned.user;
            if learned.has_root_file {
                profile.ca_cert = None;
            }
        }
    }
    Ok(())
}

/// Saves what the profiles have learned, and sets their `ca-cert` to the root's file. If the caller
/// then fails to write `profiles.toml`, the previous profiles still work through their `ca-cert`.
pub(crate) fn save(directory: &Path, profiles: &mut BTreeMap<String, Profile>) -> io::Result<()> {
    let mut tables = BTreeMap::new();
    for (name, profile) in profiles {
        if profile.user.is_none()
            && profile.cluster_ca.is_none()
            && profile.learned_endpoints.is_empty()
        {
            continue;
        }
        let root = profile.cluster_ca.as_ref().filter(|_| profile.ca_cert.is_none());
        if let Some(root) = root {
            profile.ca_cert = Some(write_root(directory, root, &profile.endpoints)?);
        }
        let learned = Learned {
            profile: profile_digest(profile),
            endpoints: profile.learned_endpoints.clone(),
            cluster_ca: profile.cluster_ca.clone(),
            has_root_file: root.is_some(),
            user: profile.user.clone(),
        };
        tables.insert(name, learned);
    }
    let path = directory.join(FILE);
    if tables.is_empty() && !path.exists() {
        return Ok(());
    }
    write_private(&path, &toml::to_string(&tables).map_err(io::Error::other)?)
}

/// Writes a PEM file, and returns its path relative to `directory`.
fn write_root(directory: &Path, root: &ClusterRoot, endpoints: &[String]) -> io::Result<PathBuf> {
    let mut pem = root.pem();
    // `ca-cert` replaces the system's roots, which a public name may need.
    let urls = address::parse_all(endpoints).unwrap_or_default();
    if urls.iter().any(|url| url.domain().is_some_and(is_public_name)) {
        let system = rustls_native_certs::load_native_certs().certs;
        pem.extend(system.into_iter().map(|certificate| ClusterRoot(certificate).pem()));
    }
    let path = Path::new(ROOTS).join(digest(&pem) + ".pem");
    platform::create_private(&directory.join(ROOTS))?;
    write_private(&directory.join(&path), &pem)?;
    Ok(path)
}

/// Deletes the PEM files that no saved profile names.
pub(crate) fn remove_unused_roots(directory: &Path, saved: &BTreeMap<String, Profile>) {
    for entry in fs::read_dir(directory.join(ROOTS)).into_iter().flatten().flatten() {
        let mut used = saved.values().filter_map(|profile| profile.ca_cert.as_ref());
        if !used.any(|path| path.ends_with(entry.file_name())) {
            // A file that stays is never trusted, and the next update tries again.
            fs::remove_file(entry.path()).ok();
        }
    }
}
