//! Finds out whether the source of a sync may be older than its destination.
//!
//! A file in the user's cache directory records, for each source and destination, which bucket was
//! last synced, how many disaster recoveries its cluster had had, and whether the copy is complete.
//! Without that file, every recovery counts as new.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use cli_plan::one_way::{Doubt, PathState, SyncState};
use cli_transfer::cache;
use protocol_base::{Fault, Kind};
use serde::{Deserialize, Serialize};

use super::SyncOptions;
use super::mirror::is_file;
use crate::local::CacheFile;
use crate::remote::Side;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct SourceRecord {
    /// The source bucket's creation time, after its cluster's id if the destination is remote.
    bucket: Option<String>,
    recoveries: u64,
    /// Whether the destination may lack files of the source, after a failure or an interruption.
    is_incomplete: bool,
}

/// One side of a sync.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place<'a> {
    Local(&'a Path),
    /// Only a sync between remote folders identifies the clusters.
    Remote {
        side: Side<'a>,
        cluster: Option<&'a str>,
    },
}

#[derive(Debug)]
pub(crate) struct Lineage<'a> {
    source: Place<'a>,
    pub(crate) destination: Place<'a>,
    options: SyncOptions<'a>,
    /// A bucket that another record shows to have had the destination's files.
    pub(crate) known_bucket: Option<String>,
    /// The only source to accept, if the destination itself records where it came from.
    pub(crate) required_identity: Option<&'a str>,
    /// False for a command that has no `--trust-source` and overwrites only with `--force`, and for a
    /// source whose cluster tells nothing of its history.
    pub(crate) checks_source: bool,
    /// The count of reads without a quorum, taken before the source was listed.
    pub(crate) stale_reads_before: u64,
    is_accepted: Cell<bool>,
    has_warned: Cell<bool>,
}

impl<'a> Lineage<'a> {
    /// Call this before listing the source, so that a stale listing is noticed.
    pub(crate) fn new(source: Place<'a>, destination: Place<'a>, options: SyncOptions<'a>) -> Self {
        Self {
            source,
            destination,
            options,
            known_bucket: None,
            required_identity: None,
            checks_source: source.side().is_none_or(|side| !side.folder.is_foreign()),
            stale_reads_before: source.side().map_or(0, |side| side.endpoints.stale_reads()),
            is_accepted: Cell::new(false),
            has_warned: Cell::new(false),
        }
    }

    pub(crate) const fn remote_source(&self) -> Option<Side<'a>> {
        self.source.side()
    }

    /// Whether an earlier sync found objects in a source of this name.
    pub(crate) fn has_record(&self) -> bool {
        self.required_identity.is_some()
            || self.known_bucket.is_some()
            || load(self.source, self.destination).bucket.is_some()
    }

    /// Fails if the first sync of these sides would delete from a destination that may be someone else's.
    /// It then copies nothing either, or the next run would find files in common.
    pub(crate) async fn check_destination(&self, state: &SyncState<'_>) -> Result<(), Fault> {
        if state.trust_source || self.options.scope().is_some() || !state.deletes_from_stranger() {
            return Ok(());
        }
        let is_known = match (self.source, self.destination.side()) {
            (Place::Local(_), Some(side)) => {
                self.known_bucket.is_some() && side.bucket_created().await? == self.known_bucket
            }
            _ => self.has_record(),
        };
        if is_known {
            return Ok(());
        }
        let Self { source, destination, .. } = self;
        let detail = format!(
            "nothing was changed: {destination} has no file in common with {source}, so --delete would remove all that it has now; {}",
            self.options.remedy()
        );
        Err(Fault::new(Kind::Conflict, detail))
    }

    /// Whether [`Self::inspect`] recorded the source as the one to expect from now on.
    pub(crate) fn is_accepted(&self) -> bool {
        self.is_accepted.get()
    }

    /// Returns the reason to doubt the source, if there is one. A full pass accepts a doubtful source
    /// if the user trusts it, or if it has everything that the destination has.
    pub(crate) async fn inspect(&self, state: &SyncState<'_>) -> Result<Option<Doubt>, Fault> {
        let is_full = self.options.scope().is_none();
        let is_at_risk = state.paths.iter().any(PathState::is_at_risk);
        if !self.checks_source || (!is_full && !is_at_risk && self.has_record()) {
            return Ok(None);
        }
        let may_accept = is_full && (state.trust_source || !is_at_risk);
        let mut doubt = None;
        if let Place::Remote { side, cluster } = self.source {
            let (created, settings) =
                tokio::try_join!(side.bucket_created(), side.cluster_settings())?;
            let prefix = cluster.map(|cluster| format!("{cluster} ")).unwrap_or_default();
            let bucket = created.map(|created| prefix + &created);
            if side.endpoints.stale_reads() != self.stale_reads_before {
                return Ok(Some(Doubt::Stale));
            }
            let recoveries = settings.recoveries;
            let record = load(self.source, self.destination);
            let is_known = match self.required_identity {
                // `Folder::check_share` has verified a share since the listing.
                Some(required) => {
                    side.folder.share().is_some() || bucket.as_deref() == Some(required)
                }
                None => {
                    bucket.is_some() && (bucket == record.bucket || bucket == self.known_bucket)
                }
            };
            let is_listed = |it: &PathState<'_>| it.source.file().is_some() && is_file(it.path);
            let is_present = is_known
                || state.paths.iter().any(is_listed)
                || (!is_full && side.has_files().await?);
            doubt = if !is_present {
                Some(Doubt::Empty)
            } else if !is_known && self.has_record() {
                Some(Doubt::Replaced)
            } else {
                (recoveries != record.recoveries).then_some(Doubt::Recovered)
            };
            if is_present && (doubt.is_none() || may_accept) {
                self.is_accepted.set(true);
                self.update(self.source, self.destination, |record| {
                    record.bucket = bucket;
                    record.recoveries = recoveries;
                });
            }
        }
        if may_accept {
            self.update(self.destination, self.source, |record| record.is_incomplete = false);
        }
        let is_incomplete = load(self.destination, self.source).is_incomplete;
        Ok(doubt.or(is_incomplete.then_some(Doubt::IncompleteCopy)))
    }

    /// Records whether the destination has all files. A partial pass speaks only for its own paths.
    pub(crate) fn record_completeness(&self, is_complete: bool) {
        let knows_all = self
            .options
            .pass
            .is_none_or(|pass| pass.scope.is_none() || pass.queue.backlog().all_changes_stored());
        if !is_complete || knows_all {
            self.update(self.source, self.destination, |record| {
                record.is_incomplete = !is_complete
            });
        }
    }

    pub(crate) fn describe(&self, doubt: Doubt) -> String {
        let Self { source, destination, .. } = self;
        match doubt {
            Doubt::Stale => {
                format!("a peer without a quorum listed {source}, so it may lack recent changes")
            }
            Doubt::Empty => format!(
                "{source} is empty and is not the folder that was last synced with {destination}; check the cluster and bucket"
            ),
            Doubt::Replaced => format!(
                "the source {source} is not in the cluster and bucket that the destination {destination} was last synced from"
            ),
            Doubt::Recovered => format!(
                "the cluster of the source {source} was recovered from a disaster, so the destination {destination} may be newer; first return its content with `shoal fsck --repair-from`, which also lists its newer files"
            ),
            Doubt::IncompleteCopy => {
                format!("the last sync in the other direction did not copy every file to {source}")
            }
        }
    }

    fn update(&self, from: Place<'_>, to: Place<'_>, change: impl FnOnce(&mut SourceRecord)) {
        let old = load(from, to);
        let mut new = old.clone();
        change(&mut new);
        let risk = "the next one may not recognise its source";
        if new != old
            && !self.options.dry_run
            && let Err(warning) = CacheFile(record_path(from, to)).save(&new, risk)
            && (self.options.delete || new.recoveries != old.recoveries)
            && !self.has_warned.replace(true)
        {
            self.options.report.warn(&warning);
        }
    }
}

impl<'a> Place<'a> {
    const fn side(self) -> Option<Side<'a>> {
        match self {
            Self::Local(_) => None,
            Self::Remote { side, .. } => Some(side),
        }
    }

    fn key(self, with_cluster: bool) -> io::Result<Vec<u8>> {
        Ok(match self {
            Self::Local(path) => fs::canonicalize(path)?.into_os_string().into_encoded_bytes(),
            Self::Remote { side, cluster } => {
                let cluster = cluster.filter(|_| with_cluster).unwrap_or_default();
                format!("{cluster}:{}", side.folder).into_bytes()
            }
        })
    }
}

/// Ends in a slash.
impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => path.join("").display().fmt(f),
            Self::Remote { side, .. } => side.folder.fmt(f),
        }
    }
}

/// The key omits the source's cluster, so that the record still applies when that is rebuilt.
fn record_path(from: Place<'_>, to: Place<'_>) -> io::Result<PathBuf> {
    cache::path("sources", &[from.key(false)?, to.key(true)?].join(&0))
}

fn load(from: Place<'_>, to: Place<'_>) -> SourceRecord {
    CacheFile(record_path(from, to)).load()
}
