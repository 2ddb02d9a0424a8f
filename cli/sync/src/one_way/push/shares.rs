//! Ends the shares of renamed and replaced directories. An upload copies by name, so a share cannot
//! follow its directory, and would show the files of the next one with that name.
//!
//! A build deletes its output directory and creates it again. That counts as the same directory if
//! most of its files, and at least two, have the names of stored ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use cli_base::target::parents;
use cli_client::moves::end_sharing;
use cli_transfer::is_transient;
use cli_transfer::remote::RemoteFiles;
use cli_transfer::scan::Scan;
use cli_transfer::scope::Scope;
use protocol_base::Fault;

use crate::one_way::SyncContext;
use crate::one_way::baseline::{Baseline, Layout, ROOT};

/// Must run before the uploads, and before the baseline is saved.
pub(super) async fn end_for_reused_names(
    sync: SyncContext<'_>,
    scan: &Scan,
    remote: &RemoteFiles,
) -> Result<(), Fault> {
    let old = Baseline::load(sync).layout.directories;
    let old_paths: BTreeMap<_, _> = old.iter().map(|(path, id)| (*id, path)).collect();
    let resolve = |path: &str| fs::canonicalize(sync.directory.join(path)).ok();
    let mut folders = Scope::default();
    let mut recreated = BTreeMap::new();
    for (path, id) in Layout::of(sync.directory, scan.directories()).await?.directories {
        if let Some(from) = old_paths.get(&id).copied()
            && id.created.is_some()
            && old.get(&path) != Some(&id)
            && resolve(from) != resolve(&path)
        {
            folders.paths.insert(from.clone());
            folders.paths.extend(old.contains_key(&path).then_some(path));
        } else if old.get(&path).is_some_and(|old| id.is_successor_of(*old)) {
            recreated.insert(path, id);
        }
    }
    // The user named the source itself, so a new checkout or build of it takes the old one's place.
    if recreated.contains_key(ROOT) {
        recreated.clear();
    }
    if !recreated.is_empty() {
        let mut outermost = Scope::default();
        outermost.paths.extend(recreated.keys().cloned());
        let unfamiliar = unfamiliar_directories(scan, remote);
        folders
            .paths
            .extend(outermost.roots().filter(|it| unfamiliar.contains(it)).map(str::to_owned));
    }
    let report = sync.options.report;
    for folder in folders.roots().filter(|path| *path != ROOT) {
        match end_sharing(sync.endpoints, &sync.folder.listed_name(&format!("{folder}/"))).await {
            Ok(notices) => notices.iter().for_each(|notice| report.warn(notice)),
            Err(fault) if is_transient(&fault) => return Err(fault),
            Err(fault) => report.warn(&fault.detail),
        }
    }
    if !recreated.is_empty() {
        // Even if this sync fails, the next must not end the new directories' own shares. An empty
        // directory keeps its old record, by which it looks missing.
        let with_files: BTreeSet<&str> = scan.files().flat_map(|(path, _)| parents(path)).collect();
        recreated.retain(|path, _| with_files.contains(path.as_str()));
        let mut baseline = Baseline::load(sync);
        baseline.layout.directories.extend(recreated);
        baseline.save(sync);
    }
    Ok(())
}

/// Returns the directories with files that do not look like a new build of what is stored.
fn unfamiliar_directories<'a>(scan: &'a Scan, remote: &RemoteFiles) -> BTreeSet<&'a str> {
    let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (path, _) in scan.files() {
        for directory in parents(path) {
            let (files, stored) = counts.entry(directory).or_default();
            *files += 1;
            *stored += usize::from(remote.contains_key(path));
        }
    }
    counts.retain(|_, (files, stored)| *stored < 2 || 2 * *stored <= *files);
    counts.into_keys().collect()
}
