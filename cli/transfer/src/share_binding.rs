//! Binds a sync of `Shared/NAME` to one share.
//!
//! A rename changes a share's name and key, and its old name may then mean another share. A record in
//! the user's cache therefore holds the share that each sync last used. While that share is unusable,
//! the sync keeps its last location, and [`ShareBinding::check`] stops it before it changes anything.
#![expect(clippy::disallowed_methods, reason = "the client waits in real time")]

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs, io};

use cli_base::output;
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::shared::{SharedPath, is_folder, received};
use protocol_api::{GrantAccess, SHARED_FOLDER, SharedItem};
use protocol_base::{Fault, Kind};

use super::{cache, is_transient};

/// How often a watch asks whether its share was moved or its access has changed.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// What a sync does if its share is gone and another one has the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnReplacement {
    Refuse,
    Accept,
    /// Use the other share, but record it only at [`ShareBinding::save`].
    Propose,
}

#[derive(Clone, Copy, Debug)]
pub struct BindOptions<'a> {
    /// The other side of the sync: a directory, or `/BUCKET/PREFIX` for a remote folder.
    pub other_side: &'a Path,
    pub on_replacement: OnReplacement,
    pub dry_run: bool,
}

#[derive(Clone, Debug)]
pub struct ShareBinding {
    /// The path that the user gave.
    path: SharedPath,
    share: SharedItem,
    /// `None` if the user has no cache directory.
    record: Option<PathBuf>,
    on_replacement: OnReplacement,
}

impl ShareBinding {
    pub(crate) fn unrecorded(share: SharedItem) -> Self {
        let path = SharedPath { name: share.name.clone(), relative: String::new() };
        Self { path, share, record: None, on_replacement: OnReplacement::Refuse }
    }

    pub(crate) fn recorded(path: SharedPath, other_side: &Path) -> Option<Self> {
        let record = record_path(other_side, &path).ok();
        let share = load(record.as_deref())?;
        Some(Self { path, share, record, on_replacement: OnReplacement::Refuse })
    }

    pub async fn open(
        endpoints: &Endpoints,
        path: SharedPath,
        options: BindOptions<'_>,
    ) -> Result<Self, Fault> {
        let BindOptions { other_side, on_replacement, dry_run } = options;
        let record = record_path(other_side, &path).ok();
        let recorded = load(record.as_deref());
        let shares = received(endpoints).await;
        let is_revoked = shares.as_ref().is_ok_and(|shares| {
            recorded.as_ref().is_some_and(|recorded| !shares.iter().any(|it| is_same(it, recorded)))
        });
        let share = match (shares, &recorded) {
            (Ok(shares), None) => path.find(&shares)?.clone(),
            (Ok(shares), Some(recorded)) => {
                choose(&shares, recorded, &path, on_replacement).clone()
            }
            // A watch may start during an outage.
            (Err(fault), Some(recorded)) if is_transient(&fault) => recorded.clone(),
            (Err(fault), _) => return Err(fault),
        };
        let name = &path.name;
        if !is_folder(&share) {
            let detail =
                format!("cannot sync: Shared/{name} is a file; use upload or download for it");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        if share.name != *name && !is_revoked {
            let new = &share.name;
            output::warning(&format!("Shared/{name} is now Shared/{new}; the sync follows it"));
        }
        let is_accepted = on_replacement == OnReplacement::Accept
            || recorded.is_none_or(|recorded| is_same(&recorded, &share));
        let binding = Self { path, share, record, on_replacement };
        if is_accepted
            && !dry_run
            && let Err(error) = binding.save()
        {
            output::warning(&format!(
                "cannot record this sync, so it cannot follow a rename of {binding}: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
        Ok(binding)
    }

    /// Makes later syncs of this path use this share.
    pub fn save(&self) -> io::Result<()> {
        let record = self.record.as_deref().ok_or_else(|| io::Error::other("no home directory"))?;
        cache::write(record, &serde_json::to_vec(&self.share)?)
    }

    pub fn location(&self) -> BucketPrefix {
        self.path.within(&self.share)
    }

    /// Returns a name for the synced folder that a rename of the share does not change.
    pub fn identity(&self) -> String {
        format!("{SHARED_FOLDER}/#{}/{}", origin(&self.share), self.path.relative)
    }

    pub fn is_read_only(&self) -> bool {
        self.share.access == GrantAccess::Read
    }

    /// Fails unless the share is usable and has not moved. A folder moves one file at a time, so a
    /// listing is valid only if this check succeeds after it.
    pub async fn check(&self, endpoints: &Endpoints) -> Result<(), Fault> {
        let stale_reads = endpoints.stale_reads();
        let shares = received(endpoints).await?;
        if endpoints.stale_reads() != stale_reads {
            let detail = format!("cannot sync {self}: its cluster has no quorum");
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        let current = shares.iter().find(|share| is_same(share, &self.share));
        let reason = match (current, self.path.find(&shares)) {
            (Some(share), _) if share.moving => {
                "it is being moved; try again in a few minutes".to_owned()
            }
            (Some(share), _) if share.key == self.share.key => return Ok(()),
            (Some(_), _) => "it has just been moved, and the next sync follows it".to_owned(),
            (None, Ok(other)) if self.on_replacement == OnReplacement::Refuse => format!(
                "that name now means another share, from {}; to use it, run the sync once with --trust-source",
                other.owner
            ),
            (None, _) => format!(
                "{} has stopped sharing it, has deleted it or is moving it; your files are kept",
                self.share.owner
            ),
        };
        Err(Fault::new(Kind::Conflict, format!("cannot sync {self}: {reason}")))
    }

    /// Returns when a new binding would have another share, location or access.
    pub async fn outdated(&self, endpoints: &Endpoints) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            // The sync itself reports an outage.
            let Ok(shares) = received(endpoints).await else { continue };
            let recorded = load(self.record.as_deref());
            let old = &self.share;
            let new =
                choose(&shares, recorded.as_ref().unwrap_or(old), &self.path, self.on_replacement);
            let has_changed = !is_same(old, new) || old.key != new.key || old.access != new.access;
            // Without a record, a new binding would take whichever share has the name.
            if has_changed && (recorded.is_some() || self.save().is_ok()) {
                return;
            }
        }
    }
}

impl fmt::Display for ShareBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SHARED_FOLDER}/{}/{}", self.path.name, self.path.relative)
    }
}

/// Returns the id that a folder keeps while shares of it are added and revoked.
fn origin(share: &SharedItem) -> &str {
    share.origin.as_deref().unwrap_or(&share.id)
}

/// Ids are unique only within a cluster, so this also compares the buckets.
fn is_same(first: &SharedItem, second: &SharedItem) -> bool {
    origin(first) == origin(second) && first.bucket == second.bucket
}

/// Returns the share for a sync that last used `recorded`.
fn choose<'a>(
    shares: &'a [SharedItem],
    recorded: &'a SharedItem,
    path: &SharedPath,
    on_replacement: OnReplacement,
) -> &'a SharedItem {
    let named = path.find(shares).ok();
    let replacement = named.filter(|it| is_folder(it) && on_replacement != OnReplacement::Refuse);
    shares.iter().find(|share| is_same(share, recorded)).or(replacement).unwrap_or(recorded)
}

fn record_path(other_side: &Path, path: &SharedPath) -> io::Result<PathBuf> {
    let absolute: PathBuf = std::path::absolute(other_side)?.components().collect();
    cache::path("shares", format!("{}\0{}", absolute.display(), path.name).as_bytes())
}

fn load(record: Option<&Path>) -> Option<SharedItem> {
    serde_json::from_slice(&fs::read(record?).ok()?).ok()
}
