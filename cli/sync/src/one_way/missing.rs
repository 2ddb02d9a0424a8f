//! Detects local source directories that look unmounted or replaced, by comparing them with the baseline.

use std::collections::{BTreeMap, BTreeSet};

use cli_transfer::scan::Scan;
use protocol_base::{Fault, Kind};

use super::SyncContext;
use super::baseline::{Baseline, Layout, ROOT, enclosing};
use super::push::leftovers::in_repository;

/// Why a local directory may not be the one that the remote objects came from.
#[derive(Clone, Copy, Debug)]
enum Suspicion<'a> {
    /// The directory was on the file system at this mount point, which is no longer mounted.
    Unmounted(&'a str),
    /// The directory has no files, and no earlier sync has seen files in it.
    Empty,
}

/// Detects local source directories that are missing, such as an unmounted disk.
///
/// The directories are identified before the scan and again after the uploads, because a file
/// system can be mounted or unmounted in between.
#[derive(Debug)]
pub(crate) struct SourceCheck {
    pub(crate) baseline: Baseline,
    before: Layout,
}

impl SourceCheck {
    pub(crate) async fn start(sync: SyncContext<'_>) -> Result<Self, Fault> {
        let mut baseline = Baseline::load(sync);
        if let Some(scope) = sync.options.scope() {
            let is_relevant =
                |path: &str| path == ROOT || path.starts_with('/') || scope.touches(path);
            baseline.layout.directories.retain(|path, _| is_relevant(path));
            baseline.layout.mounts.retain(|path| is_relevant(path));
        }
        let before = Layout::of(sync.directory, baseline.layout.paths()).await?;
        Ok(Self { baseline, before })
    }

    /// Reports the directories that look missing and saves the new baseline. `extraneous` holds the
    /// remote keys that are absent from `scan`, which must be complete. Returns those of them that
    /// are under a directory that looks missing.
    pub(crate) async fn finish<'k>(
        &self,
        sync: SyncContext<'_>,
        scan: &Scan,
        mut extraneous: BTreeSet<&'k str>,
    ) -> Result<BTreeSet<&'k str>, Fault> {
        let mut after = Layout::of(sync.directory, scan.directories()).await?;
        if self.before.directories.get(ROOT) != after.directories.get(ROOT) {
            let directory = sync.directory.display();
            let detail = format!(
                "{directory} was replaced or unmounted during the sync, so the copy may be incomplete; run the command again"
            );
            sync.options.report.fail(Fault::new(Kind::Conflict, detail));
            return Ok(extraneous);
        }
        let suspects = self.suspects(sync, scan, &after);
        let mut missing: BTreeMap<&str, (Suspicion<'_>, usize)> = BTreeMap::new();
        let all = extraneous.clone();
        // A folder that held only empty folders has nothing to lose.
        for key in all.iter().filter(|key| !key.ends_with('/')) {
            if let Some((directory, suspicion)) =
                enclosing(key).find_map(|at| suspects.get_key_value(at))
            {
                missing.entry(directory).or_insert((*suspicion, 0)).1 += 1;
            }
        }
        extraneous.retain(|key| enclosing(key).any(|at| missing.contains_key(at)));
        if sync.options.scope().is_some() {
            // A partial pass has not seen the other files of a directory, so it cannot tell whether
            // the directory is empty. It only adds to the baseline.
            if !missing.is_empty() {
                sync.options.request_rescan();
                return Ok(all);
            }
            let is_suspect = |path: &str| {
                matches!(suspects.get(path), Some(Suspicion::Empty))
                    || enclosing(path)
                        .chain([path])
                        .any(|at| matches!(suspects.get(at), Some(Suspicion::Unmounted(_))))
            };
            let mut baseline = Baseline::load(sync);
            let trusted = after.directories.into_iter().filter(|(path, _)| !is_suspect(path));
            baseline.layout.directories.extend(trusted);
            baseline.layout.mounts.extend(after.mounts);
            baseline.save(sync);
            return Ok(extraneous);
        }
        for (directory, (suspicion, objects)) in &missing {
            report_missing(sync, directory, *suspicion, *objects);
        }

        // A missing directory keeps its old record, or the next run would trust its replacement.
        let old = &self.baseline.layout;
        let is_missing =
            |path: &str| enclosing(path).chain([path]).any(|at| missing.contains_key(at));
        after.directories.retain(|path, _| {
            !is_missing(path) && !matches!(suspects.get(path), Some(Suspicion::Empty))
        });
        let kept = old.directories.iter().filter(|(path, _)| is_missing(path));
        after.directories.extend(kept.map(|(path, id)| (path.clone(), *id)));
        // So does a deleted one that still has objects, or its successor would inherit its shares.
        let present: BTreeSet<_> = after.directories.values().copied().collect();
        for path in all.iter().flat_map(|key| enclosing(key)) {
            if let Some(id) = old.directories.get(path).filter(|id| !present.contains(id)) {
                after.directories.entry(path.to_owned()).or_insert(*id);
            }
        }
        after.mounts.extend(old.mounts.iter().filter(|path| is_missing(path)).cloned());
        let mut bucket_created = self.baseline.bucket_created.clone();
        if scan.files().next().is_some() && sync.options.report.first_failure().is_none() {
            bucket_created = sync.folder.bucket_created(sync.endpoints).await.or(bucket_created);
        }
        Baseline { bucket_created, layout: after }.save(sync);
        Ok(extraneous)
    }

    fn suspects(
        &self,
        sync: SyncContext<'_>,
        scan: &Scan,
        after: &Layout,
    ) -> BTreeMap<String, Suspicion<'_>> {
        let mut suspects = BTreeMap::new();
        if sync.options.trust_source {
            return suspects;
        }
        let (old, now) = (&self.baseline.layout, [&self.before, after]);
        let with_files: BTreeSet<&str> =
            scan.files().flat_map(|(path, _)| enclosing(path)).collect();
        // `git gc` empties the directories of a repository, and creates some again.
        let is_empty = |path: &&str| !with_files.contains(path) && in_repository(path).is_none();
        for path in scan.directories().chain([ROOT]).filter(is_empty) {
            let id = old.directories.get(path);
            if id.is_none() || now.iter().any(|layout| layout.directories.get(path) != id) {
                suspects.insert(path.to_owned(), Suspicion::Empty);
            }
        }
        for mount in &old.mounts {
            if now.iter().any(|layout| !layout.mounts.contains(mount)) {
                let path = if mount.starts_with('/') { ROOT } else { mount };
                suspects.insert(path.to_owned(), Suspicion::Unmounted(mount));
            }
        }
        suspects
    }
}

fn report_missing(
    sync: SyncContext<'_>,
    directory: &str,
    suspicion: Suspicion<'_>,
    objects: usize,
) {
    let reason = match suspicion {
        Suspicion::Unmounted(mount) => {
            format!("{} is no longer mounted", sync.directory.join(mount).display())
        }
        Suspicion::Empty => format!(
            "{} is empty, and no earlier sync saw files in this directory, so a disk may be unmounted",
            sync.directory.join(directory).display()
        ),
    };
    let detail = format!(
        "{reason}; objects kept in {}{directory}: {objects}; {}",
        sync.folder,
        sync.options.remedy()
    );
    // Programs often recreate a subdirectory empty, and without --delete its objects are safe.
    if sync.options.delete || directory == ROOT || matches!(suspicion, Suspicion::Unmounted(_)) {
        sync.options.report.fail(Fault::new(Kind::Conflict, detail));
    } else {
        sync.options.report.warn(&detail);
    }
}
