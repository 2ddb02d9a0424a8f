//! Deletes, copies or moves everything below a folder, with one atomic command for each object.
//!
//! A member that fails stays where it was, and so keeps its folders in existence.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt as _, stream};
use node_services::meta::Freshness;
use protocol_api::dav::DavPath;
use protocol_base::Kind;
use protocol_metadata::metadata::{ObjectName, ObjectVersion, Op, Outcome, Precondition, Tag};

use super::call::{Call, DavView};
use super::error::{DavError, Result};
use super::lock::{self, FileLock};
use super::multistatus;
use crate::common::auth::GUARDED;

/// Commands in flight for one request. They share Raft's syncs.
const COMMANDS_MAX: usize = 32;

/// Failures after which a request gives up. It bounds the response.
const FAILURES_MAX: usize = 100;

/// What happens to each member.
#[derive(Clone)]
pub(super) enum MemberJob {
    /// Deletes the members whose version is below `before`.
    Delete { before: u64 },
    /// Copies or moves the members to the same names below `target`.
    Transfer { target: DavPath, is_move: bool, precondition: Precondition },
}

impl MemberJob {
    pub(super) const DELETE_ALL: Self = Self::Delete { before: u64::MAX };
}

/// One command, and the lock that ends with it.
pub(super) struct MemberStep {
    op: Op,
    lock: Option<FileLock>,
}

impl MemberStep {
    pub(super) fn delete(
        view: &DavView<'_>,
        path: &DavPath,
        precondition: Precondition,
    ) -> Result<Self> {
        let ObjectName { bucket, key } = path.object()?;
        Ok(Self { op: Op::Delete { bucket, key, precondition }, lock: view.check_unlocked(path)? })
    }

    /// Plans a copy or a move. Each side has its precondition. A lock on the target stays.
    pub(super) fn transfer(
        view: &DavView<'_>,
        is_move: bool,
        (source, from_precondition): (&DavPath, Precondition),
        (target, to_precondition): (&DavPath, Precondition),
    ) -> Result<Self> {
        let from = source.object()?;
        let to = target.object()?;
        view.check_unlocked(target)?;
        if is_move {
            let op = Op::Move { from, to, from_precondition, to_precondition };
            return Ok(Self { op, lock: view.check_unlocked(source)? });
        }
        let version = None;
        let tags = None;
        let content_type = None;
        let op =
            Op::Copy { from, version, to, from_precondition, to_precondition, tags, content_type };
        Ok(Self { op, lock: None })
    }

    /// Makes a copy end the lock on its source, as a move does.
    pub(super) fn unlocking(self, view: &DavView<'_>, source: &DavPath) -> Result<Self> {
        Ok(Self { lock: view.check_unlocked(source)?, ..self })
    }

    /// Returns the version that the command wrote, unless it deleted.
    pub(super) async fn run(self, call: &Call) -> Result<Option<u64>> {
        let outcome = call.propose(self.op).await?;
        lock::discard(call, self.lock).await;
        Ok(if let Outcome::Written(written) = outcome { Some(written.version) } else { None })
    }
}

/// The results of a request's commands.
#[derive(Default)]
pub(super) struct MemberReport {
    has_changed: bool,
    /// The lowest version that the request wrote. Versions are log indexes.
    pub(super) first_version: Option<u64>,
    failures: Vec<(DavPath, DavError)>,
}

impl MemberReport {
    pub(super) fn record(&mut self, path: DavPath, result: Result<Option<u64>>) {
        match result {
            Ok(version) => {
                self.has_changed = true;
                self.first_version = self.first_version.into_iter().chain(version).min();
            }
            Err(error) => self.failures.push((path, error)),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Responds with 207 only after a partial change, because some clients take it for success.
    pub(super) fn respond(mut self, success: StatusCode) -> Result<Response> {
        if !self.has_failed() {
            return Ok(success.into_response());
        }
        if !self.has_changed {
            return Err(self.failures.swap_remove(0).1);
        }
        let failures = self.failures.iter().map(|(path, error)| multistatus::failure(path, error));
        Ok(multistatus::whole(&failures.collect::<String>()))
    }
}

type PlannedSteps = Vec<(DavPath, Result<MemberStep>)>;

struct MemberPage {
    steps: PlannedSteps,
    next: Option<String>,
}

fn step(
    view: &DavView<'_>,
    folder: &DavPath,
    job: &MemberJob,
    path: &DavPath,
    object: &ObjectVersion,
) -> Result<MemberStep> {
    match job {
        MemberJob::Delete { .. } if !path.has_url() || (path.is_folder() && object.size() > 0) => {
            let detail = format!(
                "the folder holds the object {:?}, which WebDAV cannot show; remove it with shoal rm",
                path.key()
            );
            Err(DavError::new(Kind::Conflict, detail))
        }
        MemberJob::Delete { .. } => {
            MemberStep::delete(view, path, Precondition::is(Tag::Version(object.version)))
        }
        MemberJob::Transfer { target, is_move, precondition } => {
            let relative = path.key().strip_prefix(folder.key()).unwrap_or_default();
            let target = target.with_key(format!("{}{relative}", target.key()));
            let seen = is_move.then(|| Precondition::is(Tag::Version(object.version)));
            let source = (path, seen.unwrap_or_default());
            MemberStep::transfer(view, *is_move, source, (&target, precondition.clone()))
        }
    }
}

async fn page(
    call: &Call,
    freshness: Freshness,
    folder: DavPath,
    job: MemberJob,
    after: Option<String>,
) -> Result<MemberPage> {
    let read = move |view: &DavView<'_>| -> Result<MemberPage> {
        let listing = view.tree(&folder)?.page(&folder, true, after.as_deref())?;
        let mut steps = Vec::new();
        for found in listing.objects {
            if matches!(job, MemberJob::Delete { before } if found.object.version >= before) {
                continue;
            }
            let path = folder.with_key(found.name.key);
            match step(view, &folder, &job, &path, &found.object) {
                Err(error @ DavError::Unreadable(_)) => return Err(error),
                planned => steps.push((path, planned)),
            }
        }
        Ok(MemberPage { steps, next: listing.next })
    };
    call.read(freshness, read).await
}

/// Fails if a member is locked or cannot have its new name, so that the folder is not split.
pub(super) async fn check(call: &Call, folder: &DavPath, job: &MemberJob) -> Result<()> {
    let mut after = None;
    loop {
        let MemberPage { steps, next } =
            page(call, GUARDED, folder.clone(), job.clone(), after).await?;
        steps.into_iter().try_for_each(|(_, step)| step.map(drop))?;
        after = next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Runs a job. If it stops early, the folder itself is among the failures.
pub(super) async fn run(call: &Call, folder: &DavPath, job: &MemberJob, report: &mut MemberReport) {
    if let Err(error) = run_pages(call, folder, job, report).await {
        report.record(folder.clone(), Err(error));
    }
}

async fn run_pages(
    call: &Call,
    folder: &DavPath,
    job: &MemberJob,
    report: &mut MemberReport,
) -> Result<()> {
    let mut after = None;
    loop {
        let MemberPage { steps, next } =
            page(call, Freshness::Latest, folder.clone(), job.clone(), after).await?;
        for batch in batches(job, steps) {
            let mut results = stream::iter(batch)
                .map(|(path, step)| run_step(call, path, step))
                .buffer_unordered(COMMANDS_MAX);
            while let Some((path, result)) = results.next().await {
                match result {
                    Err(error) if error.is(Kind::Unavailable) => return Err(error),
                    result => report.record(path, result),
                }
            }
        }
        after = next;
        if after.is_none() {
            return Ok(());
        }
        if report.failures.len() >= FAILURES_MAX {
            let detail = "too many members failed, so the remaining ones were not attempted";
            return Err(DavError::Status(StatusCode::FAILED_DEPENDENCY, detail.to_owned()));
        }
    }
}

/// Splits a page into batches that run one after another. A folder's marker moves before its members,
/// so that recipients of the folder do not take the move for deletions. A marker sorts before its
/// members, so it is never on a later page.
fn batches(job: &MemberJob, steps: PlannedSteps) -> Vec<PlannedSteps> {
    if !matches!(job, MemberJob::Transfer { is_move: true, .. }) {
        return vec![steps];
    }
    let mut by_depth = BTreeMap::<usize, PlannedSteps>::new();
    for (path, step) in steps {
        let depth = if path.is_folder() { path.key().matches('/').count() } else { usize::MAX };
        by_depth.entry(depth).or_default().push((path, step));
    }
    by_depth.into_values().collect()
}

async fn run_step(
    call: &Call,
    path: DavPath,
    step: Result<MemberStep>,
) -> (DavPath, Result<Option<u64>>) {
    match step {
        Ok(step) => (path, step.run(call).await),
        Err(error) => (path, Err(error)),
    }
}
