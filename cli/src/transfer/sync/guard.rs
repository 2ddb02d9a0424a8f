//! Decides which deletions a sync may make. A sync deletes nothing under a source directory that
//! looks missing, and nothing at all if the number of deletions exceeds `--max-delete`.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{Fault, Kind};

use super::SyncContext;
use super::baseline::{Baseline, Layout, ROOT, enclosing};
use crate::transfer::scan::Scan;

/// Returns whether `--max-delete`, or the gate of a watch, allows `count` deletions. Reports a
/// failure if not.
pub(super) async fn allows_deletions(sync: SyncContext<'_>, count: usize) -> bool {
    if let Some(pass) = sync.pass {
        return pass.gate.allows(sync.report, count).await;
    }
    let Some(limit) = sync.max_delete.filter(|limit| count > *limit) else { return true };
    sync.report.fail(Fault::new(
        Kind::Conflict,
        format!(
            "nothing was deleted: the number of deletions, {count}, exceeds --max-delete {limit}; list them with --dry-run and a higher limit"
        ),
    ));
    false
}

/// Returns whether an empty remote folder can be trusted to have been emptied on purpose. Reports a
/// failure if the user may have named the wrong cluster or bucket instead.
pub(super) async fn is_remote_emptied(sync: SyncContext<'_>) -> bool {
    let recorded = Baseline::load(sync).bucket_created;
    if sync.trust_source
        || (recorded.is_some() && recorded == sync.folder.bucket_created(sync.endpoints).await)
    {
        return true;
    }
    let (folder, directory) = (sync.folder, sync.directory.display());
    let remedy = sync.remedy();
    sync.report.fail(Fault::new(
        Kind::Conflict,
        format!(
            "nothing was deleted: {folder} is empty and is not the folder that was last synced with {directory}; check the cluster and bucket; {remedy}"
        ),
    ));
    false
}

/// Returns whether the last sync of this directory and folder had another source directory.
pub(super) async fn is_directory_replaced(sync: SyncContext<'_>) -> Result<bool, Fault> {
    let (old, now) = (Baseline::load(sync).layout, Layout::of(sync.directory, []).await?);
    Ok(old.directories.get(ROOT).is_some_and(|id| now.directories.get(ROOT) != Some(id)))
}

/// Returns whether the last sync of this directory and folder had another bucket than the one that
/// was `created` at this time.
pub(super) fn is_bucket_replaced(sync: SyncContext<'_>, created: Option<&str>) -> bool {
    Baseline::load(sync).bucket_created.zip(created).is_some_and(|(old, now)| old != now)
}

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
pub(super) struct SourceCheck {
    baseline: Baseline,
    before: Layout,
}

impl SourceCheck {
    pub(super) async fn start(sync: SyncContext<'_>) -> Result<Self, Fault> {
        let mut baseline = Baseline::load(sync);
        if let Some(scope) = sync.scope() {
            let is_relevant =
                |path: &str| path == ROOT || path.starts_with('/') || scope.touches(path);
            baseline.layout.directories.retain(|path, _| is_relevant(path));
            baseline.layout.mounts.retain(|path| is_relevant(path));
        }
        let before = Layout::of(sync.directory, baseline.layout.paths()).await?;
        Ok(Self { baseline, before })
    }

    /// Reports the directories that look missing and saves the new baseline. `extraneous` holds the
    /// remote keys that are absent from `scan`, which must be complete. Returns the keys whose
    /// local files were really deleted, omitting those under a directory that looks missing.
    pub(super) async fn finish<'k>(
        self,
        sync: SyncContext<'_>,
        scan: &Scan,
        mut extraneous: Vec<&'k str>,
    ) -> Result<Vec<&'k str>, Fault> {
        let mut after = Layout::of(sync.directory, scan.directories()).await?;
        if self.before.directories.get(ROOT) != after.directories.get(ROOT) {
            let directory = sync.directory.display();
            let detail = format!(
                "{directory} was replaced or unmounted during the sync, so the copy may be incomplete; run the command again"
            );
            sync.report.fail(Fault::new(Kind::Conflict, detail));
            return Ok(Vec::new());
        }
        let suspects = self.suspects(sync, scan, &after);
        let mut missing: BTreeMap<&str, (Suspicion<'_>, usize)> = BTreeMap::new();
        extraneous.retain(|key| {
            let Some((directory, suspicion)) =
                enclosing(key).find_map(|at| suspects.get_key_value(at))
            else {
                return true;
            };
            missing.entry(directory).or_insert((*suspicion, 0)).1 += 1;
            false
        });
        if sync.scope().is_some() {
            // A partial pass has not seen the other files of a directory, so it cannot tell whether
            // the directory is empty. It only adds to the baseline.
            if !missing.is_empty() {
                sync.request_rescan();
                return Ok(Vec::new());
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
        after.mounts.extend(old.mounts.iter().filter(|path| is_missing(path)).cloned());
        let mut bucket_created = self.baseline.bucket_created.clone();
        if scan.files().next().is_some() && sync.report.first_failure().is_none() {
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
        if sync.trust_source {
            return suspects;
        }
        let (old, now) = (&self.baseline.layout, [&self.before, after]);
        let with_files: BTreeSet<&str> =
            scan.files().flat_map(|(path, _)| enclosing(path)).collect();
        for path in scan.directories().chain([ROOT]).filter(|path| !with_files.contains(path)) {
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
        sync.remedy()
    );
    if sync.delete || matches!(suspicion, Suspicion::Unmounted(_)) {
        sync.report.fail(Fault::new(Kind::Conflict, detail));
    } else {
        sync.report.warn(&detail);
    }
}
