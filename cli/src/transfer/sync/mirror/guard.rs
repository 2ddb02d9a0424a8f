//! Refuses overlapping folders, and decides whether a sync between remote folders may delete.
//!
//! A file in the user's cache directory records which bucket the destination was last synced from.
//! A cluster that was rebuilt after a disaster has the same address and bucket names, and its first
//! sync must not empty the copy that it is about to be restored from.

use std::path::PathBuf;
use std::{fs, io};

use protocol::api::Cluster;
use protocol::{Fault, Kind};

use super::{Mirror, Side};
use crate::client::metadata::read_bucket;
use crate::client::request::ApiRequest;
use crate::transfer::cache;
use crate::transfer::sync::gate;

/// How much of the folders a pass compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Folder,
    Keys,
}

#[derive(Debug)]
pub(super) struct Guard<'a> {
    mirror: Mirror<'a>,
    source_cluster: String,
    destination_cluster: String,
}

impl<'a> Guard<'a> {
    /// Identifies both clusters by their ids, because one cluster has many addresses.
    ///
    /// # Errors
    /// [`Kind::Invalid`] if the folders overlap.
    pub(super) async fn open(mirror: Mirror<'a>) -> Result<Self, Fault> {
        let source_cluster = cluster_id(mirror.source, "source").await?;
        let destination_cluster = cluster_id(mirror.destination, "destination").await?;
        let (source, destination) = (mirror.source.folder, mirror.destination.folder);
        if source_cluster == destination_cluster
            && (source.contains(destination) || destination.contains(source))
        {
            let detail = format!(
                "cannot sync: {source} and {destination} overlap in the same cluster; choose another folder, or name the other cluster with --from-profile or --to-profile"
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        Ok(Self { mirror, source_cluster, destination_cluster })
    }

    /// Whether an earlier sync found objects in a source of this name.
    pub(super) fn has_record(&self) -> bool {
        self.record_path().is_ok_and(|path| path.exists())
    }

    /// Returns whether the pass may delete its `extraneous` objects, and reports a failure if
    /// `--delete` is refused. Call it after reading the source, so that a bucket that was replaced
    /// meanwhile is noticed.
    pub(super) async fn allows(
        &self,
        scope: Scope,
        has_files: bool,
        extraneous: usize,
    ) -> Result<bool, Fault> {
        let Mirror { source, destination, report, delete, .. } = self.mirror;
        let (source, destination) = (source.folder, destination.folder);
        let current = self.identify_source().await?;
        let recorded = self.record_path().and_then(fs::read_to_string).ok();
        let is_recorded = recorded.is_some() && recorded == current;
        let is_suspect = extraneous > 0
            && !self.mirror.trust_source
            && !is_recorded
            && (recorded.is_some() || !has_files);
        // A few keys cannot show that a new source has everything that the old one had.
        let may_record = scope == Scope::Folder || recorded.is_none();
        if let Some(current) = current
            && has_files
            && may_record
            && !is_suspect
            && !is_recorded
            && !self.mirror.dry_run
            && let Err(error) = self.record(&current)
            && delete
        {
            report.warn(&format!(
                "cannot record this sync, so the next one may not notice a replaced source: {error}; set XDG_CACHE_HOME to a writable directory"
            ));
        }
        if !delete {
            return Ok(false);
        }
        let reason = if is_suspect {
            let state = if has_files { "" } else { "is empty and " };
            format!(
                "the source {source} {state}is not in the cluster and bucket that the destination {destination} was last synced from; {}",
                gate::remedy(self.mirror.gate.is_some())
            )
        } else if let Some(limit) = self.mirror.max_delete.filter(|limit| extraneous > *limit) {
            format!(
                "the number of deletions, {extraneous}, exceeds --max-delete {limit}; list them with --dry-run and a higher limit"
            )
        } else {
            return Ok(true);
        };
        report.fail(Fault::new(Kind::Conflict, format!("nothing was deleted: {reason}")));
        Ok(false)
    }

    /// Returns the source's cluster id and its bucket's creation time, if the user may read that.
    async fn identify_source(&self) -> Result<Option<String>, Fault> {
        let Side { endpoints, folder } = self.mirror.source;
        match read_bucket(endpoints, &folder.location().bucket).await {
            Ok(info) => {
                Ok(Some(format!("{} {}\n", self.source_cluster, info.details.bucket.created)))
            }
            Err(fault) if fault.kind == Kind::Denied => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    fn record_path(&self) -> io::Result<PathBuf> {
        let (source, destination) = (self.mirror.source.folder, self.mirror.destination.folder);
        let key = format!("{source}\0{}\0{destination}", self.destination_cluster);
        cache::path("syncs", key.as_bytes())
    }

    fn record(&self, source: &str) -> io::Result<()> {
        cache::write(&self.record_path()?, source.as_bytes())
    }
}

async fn cluster_id(side: Side<'_>, role: &str) -> Result<String, Fault> {
    let request = ApiRequest::get("cluster", format!("reach the {role} cluster"));
    Ok(request.send::<Cluster>(side.endpoints).await?.id)
}
