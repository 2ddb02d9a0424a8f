//! The three directions of a sync, behind one interface.

use std::path::{Path, PathBuf};

use cli_transfer::cache;
use cli_transfer::filter::Filter;
use cli_transfer::report::Report;
use futures::future::select_all;
use protocol_base::Fault;

use super::{Mirror, Pass, SyncContext, pull, push};
use crate::local::CacheFile;
use crate::remote::Side;

#[derive(Clone, Copy, Debug)]
pub enum Route<'a> {
    Push {
        sync: SyncContext<'a>,
        follow_symlinks: bool,
        /// Whether the destination is the copy that `shoal backup` keeps of this directory.
        is_backup: bool,
    },
    Pull(SyncContext<'a>),
    Mirror {
        mirror: Mirror<'a>,
        /// The names of the source's and the destination's profiles, or empty.
        profiles: [&'a str; 2],
    },
}

impl<'a> Route<'a> {
    /// Runs one pass. Fails only if a side cannot be listed. Other failures go to the report.
    pub async fn run(self) -> Result<(), Fault> {
        for side in self.remote_sides() {
            side.folder.check_share(side.endpoints).await?;
        }
        match self {
            Self::Push { sync, follow_symlinks, is_backup } => {
                Box::pin(push::run(sync, follow_symlinks, is_backup)).await
            }
            Self::Pull(sync) => Box::pin(pull::run(sync)).await,
            Self::Mirror { mirror, .. } => Box::pin(mirror.run()).await,
        }
    }

    /// Returns when a watch needs a new route, because a share has changed.
    pub async fn outdated(self) {
        let sides = self.remote_sides().into_iter();
        select_all(sides.map(|side| Box::pin(side.folder.outdated(side.endpoints)))).await;
    }

    fn remote_sides(self) -> Vec<Side<'a>> {
        match self {
            Self::Push { sync, .. } | Self::Pull(sync) => vec![sync.side()],
            Self::Mirror { mirror, .. } => vec![mirror.source, mirror.destination],
        }
    }

    /// Returns the route for one pass of a watch.
    pub(crate) fn for_pass(
        mut self,
        pass: &'a Pass<'a>,
        report: &'a Report,
        jobs_max: usize,
    ) -> Self {
        let options = match &mut self {
            Self::Push { sync, .. } | Self::Pull(sync) => &mut sync.options,
            Self::Mirror { mirror, .. } => &mut mirror.options,
        };
        options.pass = Some(pass);
        options.report = report;
        options.jobs.slots = options.jobs.slots.min(jobs_max);
        self
    }

    /// Returns the sync of the local side, whether that is the source or the destination.
    pub(crate) const fn local(self) -> Option<SyncContext<'a>> {
        match self {
            Self::Push { sync, .. } | Self::Pull(sync) => Some(sync),
            Self::Mirror { .. } => None,
        }
    }

    pub(crate) const fn remote_source(self) -> Option<(Side<'a>, &'a Filter)> {
        match self {
            Self::Push { .. } => None,
            Self::Pull(sync) => Some((sync.side(), sync.options.filter)),
            Self::Mirror { mirror, .. } => Some((mirror.source, mirror.options.filter)),
        }
    }

    /// Returns one of the route's records. Its key has no endpoints and resolves no symlinks, so
    /// that the record still applies when a side is replaced.
    pub(crate) fn cache_file(self, kind: &str) -> CacheFile {
        let absolute = |directory: &Path| -> PathBuf {
            let path = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
            path.components().collect()
        };
        let key = match self {
            Self::Push { sync, .. } => {
                format!("{}\0{}", absolute(sync.directory).display(), sync.folder)
            }
            Self::Pull(sync) => format!("{}\0{}", sync.folder, absolute(sync.directory).display()),
            Self::Mirror { mirror, profiles: [from, to] } => {
                format!("{from}\0{}\0{to}\0{}", mirror.source.folder, mirror.destination.folder)
            }
        };
        CacheFile(cache::path(kind, key.as_bytes()))
    }
}
