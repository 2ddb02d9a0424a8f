//! Recognises the directories that an export reads, and unlocks the encrypted ones.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use protocol_base::ClusterId;
use protocol_base::sealing::Cipher;
use tracing::warn;

use crate::daemon::blocks_dir::{self, MARKER};
use crate::daemon::encryption::{self, KeyFile};
use crate::daemon::file_system::may_exist;
use crate::daemon::rescue::RESCUE;
use crate::daemon::rescue::manifest::Manifest;
use crate::daemon::{format, random};

/// Where `shoald setup` puts the blocks below a mount point.
const SUBDIRECTORY: &str = "shoal";

/// A blocks directory or a data directory.
#[derive(Debug)]
pub(super) struct SourceDir {
    pub(super) path: PathBuf,
    pub(super) cluster: Option<ClusterId>,
    pub(super) cipher: Option<Cipher>,
}

pub(super) fn open_all(paths: &[PathBuf], keys: &[KeyFile]) -> anyhow::Result<Vec<SourceDir>> {
    let sources = paths.iter().map(|path| open(path, keys)).collect::<anyhow::Result<Vec<_>>>()?;
    let known: Vec<_> = sources.iter().filter(|source| source.cluster.is_some()).collect();
    for pair in known.windows(2) {
        ensure!(
            pair[0].cluster == pair[1].cluster,
            "{} and {} belong to different clusters; export them separately",
            pair[0].path.display(),
            pair[1].path.display()
        );
    }
    Ok(sources)
}

fn open(given: &Path, keys: &[KeyFile]) -> anyhow::Result<SourceDir> {
    let shown = given.display();
    fs::read_dir(given).with_context(|| format!("cannot read {shown}"))?;
    let path = [given.to_owned(), given.join(SUBDIRECTORY)]
        .into_iter()
        .find(|path| blocks_dir::holds_a_peer(path) || may_exist(&path.join(MARKER)))
        .with_context(|| format!("{shown} is neither a blocks directory nor a data directory"))?;
    format::check(&path)?;
    let manifest = Manifest::read(&path).unwrap_or_else(|error| {
        warn!(err = %format_args!("{error:#}"), "cannot tell which cluster a disk belongs to");
        None
    });
    let cluster = manifest.map(|it| it.cluster).or_else(|| format::cluster_of(&path));
    let key_dir =
        [path.clone(), path.join(RESCUE)].into_iter().find(|it| encryption::is_encrypted(it));
    let cipher = key_dir.map(|dir| unlock(&dir, keys)).transpose()?;
    Ok(SourceDir { path, cluster, cipher })
}

fn unlock(dir: &Path, keys: &[KeyFile]) -> anyhow::Result<Cipher> {
    let shown = dir.display();
    fs::read_dir(dir).with_context(|| format!("cannot read {shown}"))?;
    let mut opened = Err(anyhow!("{shown} is encrypted; give its key with --key-file"));
    for key in keys {
        opened = opened.or_else(|_| key.open(dir));
    }
    Ok(Cipher::new(opened?.0, random()))
}
