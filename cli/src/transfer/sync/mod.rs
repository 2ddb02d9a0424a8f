//! Makes a directory or a remote folder match another, once or continuously.
//!
//! `push`, `pull` and `mirror` list both sides and move the bytes. `plan` makes every decision to
//! overwrite or delete, and `execute` connects the two. `two_way` does the same for both directions at once.

mod backlog;
mod baseline;
mod compare;
mod destination;
mod execute;
mod gate;
mod identity;
mod index;
mod interim;
mod lineage;
pub(crate) mod mirror;
mod missing;
mod plan;
pub(crate) mod pull;
mod push;
pub(crate) mod route;
pub(super) mod scope;
mod snapshot;
pub(crate) mod two_way;
mod unreadable;
pub(crate) mod watch;

use std::cell::Cell;
use std::path::Path;

use protocol_base::Fault;

use self::scope::Scope;
use super::filter::Filter;
use super::remote::{Folder, RemoteFiles};
use super::report::Report;
use super::scan::Scan;
use crate::client::endpoint::Endpoints;

/// What all directions of a sync share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncOptions<'a> {
    pub(crate) filter: &'a Filter,
    pub(crate) report: &'a Report,
    pub(crate) jobs: usize,
    pub(crate) delete: bool,
    pub(crate) max_delete: Option<usize>,
    pub(crate) trust_source: bool,
    pub(crate) dry_run: bool,
    /// Set under `--watch`.
    pub(crate) pass: Option<&'a Pass<'a>>,
}

/// The context shared by push and pull syncs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncContext<'a> {
    pub(crate) endpoints: &'a Endpoints,
    pub(crate) directory: &'a Path,
    pub(crate) folder: &'a Folder,
    pub(crate) preserve: bool,
    pub(crate) options: SyncOptions<'a>,
}

/// What `--watch` adds to one run of a sync.
#[derive(Debug)]
pub(crate) struct Pass<'a> {
    gate: &'a gate::Gate<'a>,
    queue: &'a watch::Queue,
    interims: &'a interim::Interims,
    started: backlog::Tick,
    /// The paths to sync, or `None` for all.
    scope: Option<&'a Scope>,
    index: Option<&'a index::Index>,
    /// Set by a partial pass that leaves a decision to a full one.
    needs_rescan: Cell<bool>,
}

impl Pass<'_> {
    /// Records what the pass has stored, and returns the deletions that must wait for other passes.
    fn settle<'a>(&self, state: &plan::SyncState<'a>, with_descendants: bool) -> Vec<&'a str> {
        let Some(scope) = self.scope else { return self.queue.settle(state, None, self.started) };
        let covers = |path: &str| match with_descendants {
            true => scope.contains(path),
            false => scope.paths.contains(path),
        };
        self.queue.settle(state, Some(&covers), self.started)
    }
}

impl<'a> SyncOptions<'a> {
    fn scope(self) -> Option<&'a Scope> {
        self.pass?.scope
    }

    fn index(self) -> Option<&'a index::Index> {
        self.pass?.index
    }

    fn remedy(self) -> &'static str {
        gate::remedy(self.pass.is_some())
    }

    fn request_rescan(self) {
        if let Some(pass) = self.pass {
            pass.needs_rescan.set(true);
        }
    }
}

impl<'a> SyncContext<'a> {
    const fn side(self) -> mirror::Side<'a> {
        mirror::Side { endpoints: self.endpoints, folder: self.folder }
    }

    /// Lists the objects to sync. Returns `None` if the whole folder is empty.
    async fn list_remote(self) -> Result<Option<RemoteFiles>, Fault> {
        match self.options.scope() {
            Some(scope) => Box::pin(scope.list(self)).await.map(Some),
            None => self.folder.list(self.endpoints, self.options.filter, self.preserve).await,
        }
    }

    async fn scan(self, follow_symlinks: bool) -> Result<Scan, Fault> {
        let scope = self.options.scope().cloned();
        Scan::within(self.directory, self.options.filter, follow_symlinks, scope).await
    }

    async fn retrying<T>(self, work: impl AsyncFn(bool) -> Result<T, Fault>) -> Result<T, Fault> {
        self.folder.retrying(self.endpoints, self.options.report, work).await
    }
}
