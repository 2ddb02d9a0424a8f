//! Syncs one remote folder to another, in the same cluster or a different one.
//!
//! The client relays the blocks, so neither cluster gets the other's address or credentials. Every
//! write and deletion is conditional on the version that was read. Deletions come last, so a renamed
//! object can reuse the blocks of its old name.

pub(super) mod blocks;
mod object;
mod side;

use std::collections::BTreeMap;
use std::fs;

use cli_client::metadata::customer_key_fault;
use cli_client::request::ApiRequest;
use cli_plan::one_way::{Difference, Listed, PathOutcome, PathState, SyncState, Uncopyable};
use cli_transfer::{FILE_ATTEMPTS_MAX, cache, is_transient};
use futures::stream::{self, StreamExt};
use protocol_api::Cluster;
use protocol_base::{Fault, Kind};

pub use self::blocks::copy_content;
use self::object::Copier;
pub(crate) use self::side::is_file;
use self::side::{Entries, Entry};
use super::SyncOptions;
use super::destination::{self, Listings};
use super::execute::{Execution, Transport};
use super::lineage::{Lineage, Place};
use crate::remote::{Side, deletion};

/// One pass of a sync between two remote folders.
#[derive(Clone, Copy, Debug)]
pub struct Mirror<'a> {
    pub source: Side<'a>,
    pub destination: Side<'a>,
    pub options: SyncOptions<'a>,
}

impl Mirror<'_> {
    /// Syncs the whole folder, or exactly the keys of a partial pass.
    ///
    /// # Errors
    /// Fails if the folders overlap or cannot be listed. Other failures go to the report.
    pub async fn run(self) -> Result<(), Fault> {
        let Self { source, destination, options } = self;
        // One cluster has many addresses, so only the ids show whether both sides are in the same.
        let from = cluster_id(source, "source").await?;
        let to = cluster_id(destination, "destination").await?;
        if from == to
            && (source.folder.contains(destination.folder)
                || destination.folder.contains(source.folder))
        {
            let detail = format!(
                "cannot sync: {} and {} overlap in the same cluster; choose another folder, or name the other cluster with --from-profile or --to-profile",
                source.folder, destination.folder
            );
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let mut lineage = Lineage::new(
            Place::Remote { side: source, cluster: Some(&from) },
            Place::Remote { side: destination, cluster: Some(&to) },
            options,
        );
        if !lineage.has_record() {
            lineage.known_bucket = self.bucket_in_old_record(&to);
        }
        let listings = destination::list(
            destination,
            options,
            self.list(destination),
            self.list_source(&lineage),
        );
        let listings = &Box::pin(listings).await?;
        let mut state = SyncState::new(paths(listings, destination.folder.has_own_marker()));
        let changed = state.paths.iter().filter(|path| path.is_unstored());
        let changed = changed.filter_map(|path| path.source.file());
        let bytes = changed.clone().map(|file| file.size).fold(0, u64::saturating_add);
        let progress = &options.report.start_progress(&destination.folder.to_string(), Some(bytes));
        let wanted = changed.filter_map(|file| file.cid.copied()).collect();
        let copier = Copier::new(self, progress, &wanted, listings);
        Execution { transport: &copier, options, lineage: &lineage }.run(&mut state).await
    }

    /// Returns the source bucket that an earlier release recorded for these folders.
    fn bucket_in_old_record(self, destination_cluster: &str) -> Option<String> {
        let key =
            format!("{}\0{destination_cluster}\0{}", self.source.folder, self.destination.folder);
        let text = cache::path("syncs", key.as_bytes()).and_then(fs::read_to_string).ok()?;
        Some(text.trim_end().to_owned())
    }

    async fn list_source(self, lineage: &Lineage<'_>) -> Result<Entries, Fault> {
        let folder = self.source.folder;
        match self.list(self.source).await? {
            Some(source) => Ok(source),
            // A watcher must survive the deletion of the last object.
            None if folder.is_bucket()
                || folder.is_tree()
                || (self.options.pass.is_some() && lineage.has_record()) =>
            {
                Ok(Entries::new())
            }
            // A mistyped prefix must not empty the destination.
            None => {
                let detail = format!("cannot sync {folder}: no object has this prefix");
                Err(Fault::new(Kind::NotFound, detail))
            }
        }
    }

    /// Returns the objects of the pass on one side, or `None` if the whole folder is empty.
    async fn list(self, side: Side<'_>) -> Result<Option<Entries>, Fault> {
        let SyncOptions { filter, jobs, .. } = self.options;
        let Some(scope) = self.options.scope() else { return Box::pin(side.list(filter)).await };
        let keys = scope.paths.iter().filter(|key| !filter.excludes_key(key));
        let reads = stream::iter(keys).map(|key| async move { (key, side.read(key).await) });
        let mut reads = reads.buffer_unordered(jobs.slots);
        let mut entries = Entries::new();
        while let Some((key, object)) = reads.next().await {
            entries.extend(object?.map(|object| (key.clone(), Entry::of(&object))));
        }
        if entries.is_empty() {
            // A read does not tell a missing object from a missing bucket.
            Box::pin(side.folder.probe(side.endpoints)).await?;
        }
        Ok(Some(entries))
    }

    /// Runs `work` and retries it after a transient failure. The argument of `work` is true on a
    /// retry. If either cluster is unavailable, stops the pass, because every other object would time
    /// out too.
    async fn retrying(self, work: impl AsyncFn(bool) -> Result<(), Fault>) -> Result<(), Fault> {
        let mut attempt = 1;
        loop {
            let outcome = Box::pin(work(attempt > 1)).await;
            if !outcome.as_ref().is_err_and(is_transient) || attempt == FILE_ATTEMPTS_MAX {
                return outcome;
            }
            for (side, role) in [(self.source, "source"), (self.destination, "destination")] {
                if side.folder.probe(side.endpoints).await.is_err_and(|fault| is_transient(&fault))
                {
                    self.options.report.stop(&format!(
                        "stopping: the {role} cluster is unavailable; run the same command to resume"
                    ));
                    return outcome;
                }
            }
            attempt += 1;
        }
    }
}

impl Transport for Copier<'_> {
    async fn compare(&self, keys: &[&str]) -> Vec<Result<Difference, Fault>> {
        let Listings { source, destination, .. } = self.listings;
        keys.iter().map(|key| Ok(source[*key].difference(&destination[*key]))).collect()
    }

    async fn copy(&self, path: &PathState<'_>) -> Result<PathOutcome, Fault> {
        self.mirror.retrying(async |is_retry| self.sync_key(path.path, is_retry).await).await?;
        Ok(PathOutcome::Done)
    }

    async fn relabel(&self, path: &PathState<'_>) -> Result<(), Fault> {
        self.copy(path).await.map(drop)
    }

    async fn delete(&self, key: &str) -> Result<(), Fault> {
        let Mirror { destination, options, .. } = self.mirror;
        let request = deletion(destination, key, &self.listings.destination[key].version)?;
        if !options.dry_run {
            self.mirror.retrying(async |_| request.execute(destination.endpoints).await).await?;
        }
        options.report.deleted(key);
        Ok(())
    }

    fn report_uncopyable(&self, key: &str, _: Uncopyable) {
        let Mirror { source, destination, options } = self.mirror;
        let side = if self.listings.source[key].customer_key { source } else { destination };
        options.report.fail(customer_key_fault("sync", &side.folder.listed_name(key)));
    }

    fn includes_descendants(&self) -> bool {
        false
    }
}

/// Leaves out the marker of the folder itself, unless it records a mode that the destination can take.
fn paths(listings: &Listings<Entries, Entry>, takes_marker: bool) -> Vec<PathState<'_>> {
    let Listings { source, destination, lost } = listings;
    let mut paths = Vec::with_capacity(source.len());
    for (key, entry) in source.iter().filter(|(key, entry)| {
        !key.is_empty() || entry.size > 0 || (takes_marker && entry.has_mode)
    }) {
        let copy = destination.get(key);
        let listed = copy.map_or(Listed::Absent, |copy| copy.listed(lost));
        let path = PathState::new(key, entry.listed(&BTreeMap::new()), listed);
        paths.push(PathState { difference: copy.map(|copy| entry.difference(copy)), ..path });
    }
    let extraneous =
        destination.iter().filter(|(key, _)| !key.is_empty() && !source.contains_key(*key));
    paths.extend(extraneous.map(|(key, it)| PathState::new(key, Listed::Absent, it.listed(lost))));
    paths
}

async fn cluster_id(side: Side<'_>, role: &str) -> Result<String, Fault> {
    let request = ApiRequest::get("cluster", format!("reach the {role} cluster"));
    Ok(request.send::<Cluster>(side.endpoints).await?.id)
}
