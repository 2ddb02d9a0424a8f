//! Syncs one remote folder to another, in the same cluster or a different one.
//!
//! The client relays the blocks, so neither cluster gets the other's address or credentials. Every
//! write and deletion is conditional on the version that was read. Deletions come last, so a renamed
//! object can reuse the blocks of its old name.

mod blocks;
mod guard;
mod object;
mod side;

use std::cell::RefCell;
use std::collections::BTreeSet;

use futures::stream::{self, StreamExt};
use protocol::{Fault, Kind};
use reqwest::Method;

use self::guard::{Guard, Scope};
use self::object::Copier;
pub(crate) use self::side::Side;
use self::side::{Entries, Entry, is_file};
use super::gate::Gate;
use super::renames::FailedSizes;
use crate::args::Match;
use crate::client::request::ApiRequest;
use crate::transfer::filter::Filter;
use crate::transfer::report::Report;
use crate::transfer::{FILE_ATTEMPTS_MAX, is_transient};

/// One pass of a sync between two remote folders.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mirror<'a> {
    pub(crate) source: Side<'a>,
    pub(crate) destination: Side<'a>,
    pub(crate) filter: &'a Filter,
    pub(crate) report: &'a Report,
    pub(crate) jobs: usize,
    pub(crate) delete: bool,
    pub(crate) max_delete: Option<usize>,
    pub(crate) trust_source: bool,
    pub(crate) dry_run: bool,
    /// Limits deletions across the passes of `--watch`.
    pub(crate) gate: Option<&'a Gate<'a>>,
}

impl Mirror<'_> {
    /// Syncs the whole folder. Returns the relative keys that another pass may settle.
    ///
    /// # Errors
    /// Fails if the folders overlap or cannot be listed. Other failures go to the report.
    pub(crate) async fn run(self) -> Result<Vec<String>, Fault> {
        let guard = Guard::open(self).await?;
        // List the destination first. Otherwise an object that is created on both sides between the
        // listings would look extraneous.
        let destination = match self.destination.list(self.filter).await {
            Err(fault) if fault.kind == Kind::NotFound => {
                self.destination.folder.warn_of_missing_bucket(self.report);
                None
            }
            listed => listed?,
        };
        let destination = destination.unwrap_or_default();
        let source = match self.source.list(self.filter).await? {
            Some(source) => source,
            // A watcher must survive the deletion of the last object.
            None if self.source.folder.is_bucket()
                || (self.gate.is_some() && guard.has_record()) =>
            {
                Entries::new()
            }
            // A mistyped prefix must not empty the destination.
            None => {
                let detail =
                    format!("cannot sync {}: no object has this prefix", self.source.folder);
                return Err(Fault::new(Kind::NotFound, detail));
            }
        };
        let has_files = source.keys().any(|key| is_file(key));
        let extraneous = extraneous(&source, &destination);
        let may_delete = guard.allows(Scope::Folder, has_files, extraneous.len()).await?;
        let deletions = if may_delete { extraneous } else { Vec::new() };
        Ok(Box::pin(self.apply(&source, &destination, deletions)).await)
    }

    /// Like [`Self::run`], for the given relative keys only.
    pub(crate) async fn run_keys(self, keys: &BTreeSet<String>) -> Result<Vec<String>, Fault> {
        let guard = Guard::open(self).await?;
        let (source, destination) = Box::pin(self.read_keys(keys)).await?;
        if destination.is_empty() {
            // Only a full pass can refill a bucket that was removed.
            self.destination.folder.probe(self.destination.endpoints).await?;
        }
        let extraneous = extraneous(&source, &destination);
        let mut has_files = source.keys().any(|key| is_file(key));
        if !has_files && self.delete && !extraneous.is_empty() {
            has_files = self.source.has_files().await?;
        }
        let may_delete = guard.allows(Scope::Keys, has_files, extraneous.len()).await?;
        let deletions = if may_delete { extraneous } else { Vec::new() };
        Ok(Box::pin(self.apply(&source, &destination, deletions)).await)
    }

    /// Returns the entries of `keys` in the source and in the destination. A key that cannot be read
    /// on either side is reported and left out of both.
    async fn read_keys(self, keys: &BTreeSet<String>) -> Result<(Entries, Entries), Fault> {
        let keys = keys.iter().filter(|key| !self.filter.excludes_key(key));
        let reads = stream::iter(keys).map(|key| async move {
            let destination = self.destination.read(key).await?;
            Ok::<_, Fault>((key, self.source.read(key).await?, destination))
        });
        let mut reads = reads.buffer_unordered(self.jobs);
        let (mut source, mut destination) = (Entries::new(), Entries::new());
        while let Some(read) = reads.next().await {
            match read {
                Ok((key, from, to)) => {
                    source.extend(from.map(|object| (key.clone(), Entry::of(&object))));
                    destination.extend(to.map(|object| (key.clone(), Entry::of(&object))));
                }
                Err(fault) if is_transient(&fault) => return Err(fault),
                Err(fault) => self.report.fail(fault),
            }
        }
        Ok((source, destination))
    }

    /// Copies what differs, then deletes. Returns the keys that another pass may settle.
    async fn apply(
        self,
        source: &Entries,
        destination: &Entries,
        mut deletions: Vec<&str>,
    ) -> Vec<String> {
        let Self { report, jobs, .. } = self;
        let mut changed = Vec::new();
        // The marker of the folder itself has no counterpart if the destination is a whole bucket.
        for (key, entry) in source.iter().filter(|(key, entry)| !key.is_empty() || entry.size > 0) {
            if destination.get(key).is_some_and(|copy| copy.is_copy_of(entry)) {
                report.unchanged();
            } else {
                changed.push(key.as_str());
            }
        }
        let unsettled: RefCell<BTreeSet<&str>> =
            RefCell::new(changed.iter().chain(&deletions).copied().collect());
        let settle = |key: &str, outcome: Result<(), Fault>| {
            let may_pass = |fault: &Fault| is_transient(fault) || fault.kind == Kind::Precondition;
            if !outcome.as_ref().is_err_and(may_pass) {
                unsettled.borrow_mut().remove(key);
            }
            outcome
        };

        let bytes = changed.iter().map(|key| source[*key].size).fold(0, u64::saturating_add);
        let progress = &report.start_progress(&self.destination.folder.to_string(), Some(bytes));
        let wanted: BTreeSet<_> = changed.iter().map(|key| source[*key].cid).collect();
        let copier = Copier::new(self, progress, &wanted, destination);
        let failed = FailedSizes::default();
        let copy = async |key: &str| {
            let is_listed = destination.contains_key(key);
            let attempt = async |is_retry: bool| copier.copy(key, is_listed, is_retry).await;
            settle(key, failed.record(source[key].size, self.retrying(attempt).await))
        };
        report.for_each(changed, jobs, copy).await;

        deletions.retain(|key| failed.allows_deleting(report, key, destination[*key].size));
        if let Some(gate) = self.gate
            && !deletions.is_empty()
            && !report.is_stopped()
            && !gate.allows(report, deletions.len()).await
        {
            deletions.drain(..).for_each(|key| _ = unsettled.borrow_mut().remove(key));
        }
        let delete =
            async |key: &str| settle(key, self.delete_object(key, &destination[key]).await);
        report.for_each(deletions, jobs, delete).await;
        unsettled.take().into_iter().map(str::to_owned).collect()
    }

    async fn delete_object(self, key: &str, entry: &Entry) -> Result<(), Fault> {
        let name = self.destination.folder.name(key)?;
        if !self.dry_run {
            let request =
                ApiRequest::write(Method::DELETE, name.path("objects"), format!("delete {name}"))
                    .if_match(Some(&Match::version(&entry.version)));
            self.retrying(async |_| request.execute(self.destination.endpoints).await).await?;
        }
        self.report.deleted(key);
        Ok(())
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
                    self.report.stop(&format!(
                        "stopping: the {role} cluster is unavailable; run the same command to resume"
                    ));
                    return outcome;
                }
            }
            attempt += 1;
        }
    }
}

/// Returns the destination's keys that the source lacks, except the marker of the folder itself.
fn extraneous<'a>(source: &Entries, destination: &'a Entries) -> Vec<&'a str> {
    let keys = destination.keys().map(String::as_str);
    keys.filter(|key| !key.is_empty() && !source.contains_key(*key)).collect()
}
