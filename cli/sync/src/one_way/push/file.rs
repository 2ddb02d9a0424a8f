//! Uploads one file of a sync as the next version of its object.

use std::path::PathBuf;

use cli_base::target::Name;
use cli_client::metadata::read_object;
use cli_plan::one_way::PathOutcome;
use cli_transfer::remote::RemoteFile;
use cli_transfer::scan::VANISHED;
use cli_transfer::symlink::Signer;
use cli_transfer::upload::lease::Lease;
use cli_transfer::upload::options::Labels;
use cli_transfer::upload::source::Source;
use cli_transfer::upload::store::{Basis, Uploader, with_live_file};
use protocol_base::{Fault, Kind};

use crate::local::Stamp;
use crate::one_way::SyncContext;
use crate::one_way::interim::{self, History};
use crate::one_way::ledger::Ledger;
use crate::remote::{compare, replacing};
use crate::snapshot;
use crate::watch::OpenFile;

pub(super) struct FileUpload<'a> {
    pub(super) sync: SyncContext<'a>,
    pub(super) uploader: Uploader<'a>,
    pub(super) relative: &'a str,
    pub(super) path: PathBuf,
    pub(super) name: Name,
    pub(super) listed_object: Option<&'a RemoteFile>,
    /// The object whose blocks the upload reuses.
    pub(super) similar: Option<(Name, &'a RemoteFile)>,
    pub(super) ledger: &'a Ledger<'a>,
    /// Set if the file is a symlink.
    pub(super) signer: Option<&'a Signer>,
    /// Set if a watch knew of a writer when the pass began.
    pub(super) open: Option<OpenFile>,
}

impl FileUpload<'_> {
    pub(super) async fn run(&self, is_retry: bool) -> Result<PathOutcome, Fault> {
        let SyncContext { endpoints, options, .. } = self.sync;
        let mut labels = Labels::default();
        let mut current = None;
        if self.listed_object.is_some() || is_retry {
            match read_object(endpoints, &self.name, None).await {
                Ok(object) => {
                    current = Some(RemoteFile::of(&self.name, &object)?);
                    labels = Labels::of(object);
                }
                Err(fault) if fault.kind == Kind::NotFound => {}
                Err(fault) => return Err(fault),
            }
        }
        // The failed attempt may have been committed. The listed version may be equal but lost.
        if let Some(current) = current.as_ref().filter(|_| is_retry && self.signer.is_none())
            && self
                .listed_object
                .is_none_or(|listed_object| listed_object.version != current.version)
            && compare::is_identical(endpoints, &self.path, &self.name, current).await?
        {
            self.ledger.transferred(self.relative, current.cid, None);
            options.report.transferred("upload", self.relative, current.size);
            return Ok(PathOutcome::Done);
        }
        let seen =
            options.pass.filter(|_| self.signer.is_none()).and_then(|_| Stamp::at(&self.path));
        let upload = async |source: &Source| {
            if !options.dry_run {
                let stamp = source.metadata().map(Stamp::of);
                let stored = Box::pin(self.store(source, &labels, current.as_ref())).await?;
                let Some(stored) = stored else { return Ok(PathOutcome::Postponed) };
                self.ledger.transferred(self.relative, stored.cid, stamp);
            }
            options.report.transferred("upload", self.relative, source.bytes().unwrap_or_default());
            Ok(PathOutcome::Done)
        };
        let uploaded = with_live_file(|| Source::entry(&self.path, self.signer), &upload).await;
        // A file that never stops growing would otherwise never reach a watch's destination.
        if uploaded.as_ref().is_err_and(|fault| fault.kind == Kind::Conflict)
            && seen.is_some_and(|seen| !seen.is_current(&self.path))
        {
            let copy = snapshot::take(&self.path).await?;
            return Box::pin(upload(&copy)).await;
        }
        Ok(uploaded?.unwrap_or_else(|| {
            options.report.skip(&self.path.display(), VANISHED);
            PathOutcome::Done
        }))
    }

    /// Returns the new version, or `None` if the file is left for a later pass.
    async fn store(
        &self,
        source: &Source,
        labels: &Labels,
        current: Option<&RemoteFile>,
    ) -> Result<Option<RemoteFile>, Fault> {
        let Some(pass) = self.sync.options.pass else {
            return self.put(source, labels, current).await.map(Some);
        };
        // A writer may have opened the file since the pass began.
        if self.open.is_none() && pass.queue.is_open(self.relative) {
            pass.queue.postpone(self.relative);
            return Ok(None);
        }
        let stored = match current {
            Some(current) if pass.interims.contains(self.relative, current) => {
                Box::pin(self.replace_interim(source, labels, current)).await?
            }
            Some(current) if Box::pin(self.would_destroy(current)).await? => {
                pass.queue.postpone(self.relative);
                return Ok(None);
            }
            _ => self.put(source, labels, current).await?,
        };
        match self.open {
            Some(_) => pass.interims.insert(self.relative, &stored),
            None => pass.interims.remove(self.relative),
        }
        Ok(Some(stored))
    }

    /// Whether an unfinished file would take the place of the only finished version.
    async fn would_destroy(&self, current: &RemoteFile) -> Result<bool, Fault> {
        let endpoints = self.sync.endpoints;
        Ok(self.open == Some(OpenFile::Due)
            && interim::history(endpoints, &self.name, current.size, 0).await? == History::NotKept
            && !compare::starts_with(endpoints, &self.path, &self.name, current).await?)
    }

    async fn put(
        &self,
        source: &Source,
        labels: &Labels,
        current: Option<&RemoteFile>,
    ) -> Result<RemoteFile, Fault> {
        let conditions = replacing(current.map(|current| current.version.as_str()));
        let basis = self.similar.as_ref().map(|(name, object)| Basis {
            name,
            version: &object.version,
            cid: object.cid,
        });
        let (_, object) =
            self.uploader.put_changed(source, &self.name, labels, &conditions, basis).await?;
        RemoteFile::of(&self.name, &object)
    }

    async fn replace_interim(
        &self,
        source: &Source,
        labels: &Labels,
        old: &RemoteFile,
    ) -> Result<RemoteFile, Fault> {
        let endpoints = self.sync.endpoints;
        let bytes = source.bytes().unwrap_or_default();
        let history = interim::history(endpoints, &self.name, old.size, bytes).await?;
        if let History::Full { previous } = &history {
            let lease = Lease::begin(endpoints, &format!("upload {}", source.name()), None).await?;
            let lease = lease.for_object(Some(&self.name));
            let swapped =
                Box::pin(self.swap(&lease, source, labels, old, previous.as_deref())).await;
            lease.end(endpoints).await;
            return swapped;
        }
        let is_redundant = history == History::HasRoom
            && compare::starts_with(endpoints, &self.path, &self.name, old).await?;
        let stored = self.put(source, labels, Some(old)).await?;
        if is_redundant
            && let Err(fault) = interim::removal(&self.name, &old.version).execute(endpoints).await
        {
            self.sync.options.report.warn(&fault.detail);
        }
        Ok(stored)
    }

    /// Removes the interim version between sending the file and committing it. A commit before the
    /// removal would evict an older version or exceed the quota.
    async fn swap(
        &self,
        lease: &Lease,
        source: &Source,
        labels: &Labels,
        old: &RemoteFile,
        previous: Option<&str>,
    ) -> Result<RemoteFile, Fault> {
        let root = lease.stream(self.uploader, source).await?;
        let replaced = match interim::removal(&self.name, &old.version)
            .execute(self.sync.endpoints)
            .await
        {
            Ok(()) => previous,
            // The finished file is worth a version of its own.
            Err(fault) if fault.kind == Kind::Denied && self.open.is_none() => Some(&*old.version),
            Err(fault) => return Err(fault),
        };
        let commit = lease.name(root, source, &self.name, labels).conditions(&replacing(replaced));
        RemoteFile::of(&self.name, &commit.send(self.sync.endpoints).await?)
    }
}
