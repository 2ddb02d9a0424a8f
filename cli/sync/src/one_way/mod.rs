//! Makes a directory or a remote folder match another.
//!
//! `push`, `pull` and `mirror` list both sides and move the bytes, and `execute` connects them to the planner.

mod all_buckets;
mod baseline;
mod check;
mod claim;
mod compare;
pub mod continuous;
mod destination;
mod execute;
mod identity;
mod interim;
mod ledger;
mod lineage;
mod mirror;
mod missing;
mod pass;
pub mod pull;
mod push;
pub mod repair;
mod route;
mod scoped_listing;

use std::path::Path;

use cli_client::endpoint::Endpoints;
use cli_transfer::filter::Filter;
use cli_transfer::jobs::Jobs;
use cli_transfer::remote::{Folder, RemoteFiles};
use cli_transfer::report::Report;
use cli_transfer::scan::{Role, Scan};
use cli_transfer::scope::Scope;
use protocol_base::Fault;

pub use self::all_buckets::AllBuckets;
pub use self::check::{Checked, Comparison, Discrepancy, check};
pub use self::claim::claim;
pub use self::mirror::{Mirror, copy_content};
pub use self::pass::Pass;
pub use self::route::Route;
use crate::remote::Side;

/// What all directions of a sync share.
#[derive(Clone, Copy, Debug)]
pub struct SyncOptions<'a> {
    pub filter: &'a Filter,
    pub report: &'a Report,
    pub jobs: Jobs,
    pub delete: bool,
    pub max_delete: Option<usize>,
    pub trust_source: bool,
    pub dry_run: bool,
    /// Set under `--watch`.
    pub pass: Option<&'a Pass<'a>>,
}

/// The context shared by push and pull syncs.
#[derive(Clone, Copy, Debug)]
pub struct SyncContext<'a> {
    pub endpoints: &'a Endpoints,
    pub directory: &'a Path,
    pub folder: &'a Folder,
    pub preserve: bool,
    pub options: SyncOptions<'a>,
}

impl<'a> SyncOptions<'a> {
    fn scope(self) -> Option<&'a Scope> {
        self.pass?.scope
    }

    fn index(self) -> Option<&'a ledger::Index> {
        self.pass?.index
    }

    fn remedy(self) -> &'static str {
        pass::remedy(self.pass.is_some())
    }

    fn request_rescan(self) {
        if let Some(pass) = self.pass {
            pass.needs_rescan.set(true);
        }
    }
}

impl<'a> SyncContext<'a> {
    const fn side(self) -> Side<'a> {
        Side { endpoints: self.endpoints, folder: self.folder }
    }

    /// Lists the objects to sync. Returns `None` if the whole folder is empty.
    async fn list_remote(self) -> Result<Option<RemoteFiles>, Fault> {
        match self.options.scope() {
            Some(scope) => Box::pin(scoped_listing::list(scope, self)).await.map(Some),
            None => self.folder.list(self.endpoints, self.options.filter).await,
        }
    }

    async fn scan(self, role: Role) -> Result<Scan, Fault> {
        let scope = self.options.scope().cloned();
        Scan::within(self.directory, self.options.filter, role, scope).await
    }

    async fn retrying<T>(self, work: impl AsyncFn(bool) -> Result<T, Fault>) -> Result<T, Fault> {
        self.folder.retrying(self.endpoints, self.options.report, work).await
    }
}
