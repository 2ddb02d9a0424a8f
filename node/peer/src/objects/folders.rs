//! Begins a folder operation for a client, and waits for it.
//!
//! Below feature level 8 the cluster cannot record one, so the peer that received the request proposes
//! the command for each file itself.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use node_runtime::env::Env;
use node_services::meta::{Freshness, Meta};
use protocol_base::limits::FOLDER_REMARKS_MAX;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::folders::plan::{Examined, PlannedFile, Planner};
use protocol_metadata::metadata::folders::record::{
    self, Counts, Ending, FolderOperation, HandledFile, Remark, Stage,
};
use protocol_metadata::metadata::folders::{FolderOp, FolderRefusal, FolderRequest};
use protocol_metadata::metadata::{
    Actor, FeatureLevel, Op, Outcome, Principal, Refusal, RequestId, RequestParams, Source,
    SourceError, query,
};

use super::idempotency::request_of;
use super::propose::{decide, new_request, submit};
use super::write::unexpected_outcome;

/// Calls of [`Planner::examine`] in one read of the state.
const PAGE_STEPS: usize = 500;

/// Commands that are proposed at once without a record, so that they share their syncs.
const PROPOSALS_MAX: usize = 64;

/// The range of the pause between two reads of a running operation.
const POLL_MIN: Duration = Duration::from_millis(2);
const POLL_MAX: Duration = Duration::from_millis(50);

/// A client's request for an operation.
#[derive(Clone, Debug)]
pub struct FolderCall {
    pub id: RequestId,
    pub request: FolderRequest,
    pub actor: Actor,
    pub principal: Principal,
}

/// How an operation has begun.
#[derive(Debug)]
pub enum Begun {
    /// The cluster finishes the operation with this id.
    Recorded(u64),
    /// This peer has handled the files. The caller still has to move the folder's shares.
    Unrecorded(Box<FolderOperation>, Vec<Remark>, Vec<HandledFile>),
}

/// Begins an operation, or returns the one that the same request has begun. `meta` has the client's context.
///
/// # Errors
/// Nothing has changed if the request is refused, if it selects nothing, or if one of its files would
/// split the folder.
pub async fn begin<E: Env>(meta: &Meta<E>, call: FolderCall) -> Result<Begun, Fault> {
    let begin =
        |files| Op::from(FolderOp::Begin { request: Box::new(call.request.clone()), files });
    // A retry counts fewer files, so the count is no part of the request's id.
    let id = request_of(call.id, &call.actor, &RequestParams::Change(&begin(0)))?;
    let read = move |state: &dyn Source| Ok((query::level(state)?, record::begun_by(state, id)?));
    let (level, earlier) = meta.read(Freshness::Latest, read).await?;
    if let Some(earlier) = earlier {
        return Ok(Begun::Recorded(earlier));
    }
    let began = meta.applied().saturating_sub(1);
    let call = Arc::new(call.clone());
    let files = match survey(meta, &call).await {
        Ok(files) => files,
        // An earlier attempt may have begun it meanwhile.
        Err(fault) => {
            return meta.read(Freshness::Latest, read).await?.1.map(Begun::Recorded).ok_or(fault);
        }
    };
    if level < FeatureLevel::FOLDER_OPERATIONS {
        return run_unrecorded(meta, &call, began, files).boxed().await;
    }
    let outcome = submit(meta, id, begin(files), call.actor.clone()).await?;
    outcome.created_id().map(Begun::Recorded).ok_or_else(unexpected_outcome)
}

/// Returns an operation once it has ended, or as it is after `timeout`.
///
/// # Errors
/// [`Kind::NotFound`] if it has no record.
pub async fn wait<E: Env>(
    meta: &Meta<E>,
    id: u64,
    timeout: Duration,
) -> Result<FolderOperation, Fault> {
    let (env, mut freshness) = (meta.env(), Freshness::Latest);
    let start = env.now();
    loop {
        let found = meta.read(freshness, move |state| record::operation(state, id)).await?;
        let operation = found.ok_or(Refusal::from(FolderRefusal::NoOperation(id)))?;
        let waited = env.now().since(start);
        if operation.ending().is_some() || waited >= timeout {
            return Ok(operation);
        }
        // A follower learns of steps with a short delay, which only a small folder would notice.
        freshness = if waited < POLL_MAX { Freshness::Latest } else { Freshness::Local };
        env.sleep_until(env.now().after((waited / 4).clamp(POLL_MIN, POLL_MAX))).await;
    }
}

/// The files that one read of the state has planned.
struct Page {
    files: Vec<PlannedFile>,
    next: Option<String>,
}

/// Plans the files from the cursor `start` on, and passes them to `check` in the same read.
async fn page<E: Env, T: Send + 'static>(
    meta: &Meta<E>,
    call: &Arc<FolderCall>,
    (began, start): (u64, String),
    check: fn(&Planner<'_>, &Actor, &[PlannedFile]) -> Result<T, SourceError>,
) -> Result<(Page, T), Fault> {
    let (call, now) = (Arc::clone(call), meta.env().wall());
    let read = move |source: &dyn Source| {
        let FolderCall { request, principal, actor, .. } = &*call;
        let planner = Planner { source, principal, request, began, now };
        let mut page = Page { files: Vec::new(), next: Some(start.clone()) };
        for _ in 0..PAGE_STEPS {
            let Some(cursor) = page.next.take() else { break };
            let Examined { file, next } = planner.examine(&cursor)?;
            page.files.extend(file);
            page.next = next;
        }
        let checked = check(&planner, actor, &page.files)?;
        Ok((page, checked))
    };
    meta.read(Freshness::Local, read).await
}

/// Fails if one of the files would split the folder. Otherwise returns a denial if all of them get one.
fn check_files(
    planner: &Planner<'_>,
    actor: &Actor,
    files: &[PlannedFile],
) -> Result<Result<Option<Refusal>, Refusal>, SourceError> {
    for file in files {
        if let Some(obstacle) = planner.obstacle(file, actor)? {
            return Ok(Err(obstacle));
        }
    }
    let mut denial = None;
    for file in files {
        let refusal =
            file.command.as_ref().ok().map(|op| planner.rehearse(op, actor)).transpose()?;
        match refusal.flatten().filter(|refusal| refusal.kind() == Kind::Denied) {
            Some(refusal) => denial = denial.or(Some(refusal)),
            None => return Ok(Ok(None)),
        }
    }
    Ok(Ok(denial))
}

/// Checks an operation, and counts its files.
async fn survey<E: Env>(meta: &Meta<E>, call: &Arc<FolderCall>) -> Result<u64, Fault> {
    let (whole, now) = (Arc::clone(call), meta.env().wall());
    let check_request = move |source: &dyn Source| {
        let FolderCall { request, principal, .. } = &*whole;
        Planner { source, principal, request, began: u64::MAX, now }.check_request()
    };
    meta.read(Freshness::Local, check_request).await??;
    let (mut count, mut is_allowed, mut denial, mut next) = (0, false, None, Some(String::new()));
    while let Some(start) = next {
        let (page, checked) = page(meta, call, (u64::MAX, start), check_files).await?;
        let denied = checked?;
        is_allowed |= denied.is_none() && !page.files.is_empty();
        denial = denial.or(denied);
        count += page.files.iter().filter(|file| !file.is_marker()).count() as u64;
        next = page.next;
    }
    // Only a policy gets this far. A user who may change nothing must not fill the log with steps.
    if let Some(denial) = denial.filter(|_| !is_allowed) {
        return Err(denial.into());
    }
    let detail = match &call.request {
        _ if is_allowed => return Ok(count),
        FolderRequest { written_by: Some(_), .. } => {
            "every file of that operation has been changed or moved since"
        }
        request if request.is_in_trash() => "the trash holds nothing there",
        FolderRequest { .. } => "no object has this prefix",
    };
    Err(Fault::new(Kind::NotFound, detail))
}

async fn run_unrecorded<E: Env>(
    meta: &Meta<E>,
    call: &Arc<FolderCall>,
    began: u64,
    files: u64,
) -> Result<Begun, Fault> {
    let started = meta.env().wall();
    let mut run =
        UnrecordedRun { counts: Counts::of(files), remarks: Vec::new(), files: Vec::new() };
    run.handle(meta, call, began, false).await?;
    if let Some(request) = call.request.leftovers().filter(|_| run.counts.refused == 0) {
        run.handle(meta, &Arc::new(FolderCall { request, ..(**call).clone() }), began, true)
            .await?;
    }
    // The caller describes the files from this peer's state.
    meta.read(Freshness::Latest, |_| Ok(())).await?;
    let operation = FolderOperation {
        id: began,
        started,
        request: call.request.clone(),
        actor: call.actor.clone(),
        scope: None,
        context: (**call.principal.context()).clone(),
        counts: run.counts,
        stage: Stage::Ended(meta.applied(), Ending::Finished),
    };
    Ok(Begun::Unrecorded(Box::new(operation), run.remarks, run.files))
}

struct UnrecordedRun {
    counts: Counts,
    remarks: Vec<Remark>,
    files: Vec<HandledFile>,
}

impl UnrecordedRun {
    async fn handle<E: Env>(
        &mut self,
        meta: &Meta<E>,
        call: &Arc<FolderCall>,
        began: u64,
        is_leftovers: bool,
    ) -> Result<(), Fault> {
        let mut next = Some(String::new());
        while let Some(start) = next {
            let mut files;
            (Page { files, next }, ()) = page(meta, call, (began, start), |_, _, _| Ok(())).await?;
            files.retain(|file| !is_leftovers || file.command != Err(FolderRefusal::Newer));
            // A marker moves before the files that follow it.
            for group in files.split_inclusive(PlannedFile::is_marker) {
                let commands = Vec::from_iter(group.iter().map(|file| file.command.clone()));
                let run = |command| run_file(meta, command, call.actor.clone()).boxed();
                let results = stream::iter(commands).map(run).buffered(PROPOSALS_MAX);
                for (file, result) in group.iter().zip(results.try_collect::<Vec<_>>().await?) {
                    self.note(file, result, is_leftovers);
                }
            }
        }
        Ok(())
    }

    fn note(
        &mut self,
        file: &PlannedFile,
        result: Result<Option<u64>, Refusal>,
        is_leftover: bool,
    ) {
        let key = file.key.clone();
        match result {
            Ok(_) if is_leftover => self.counts.replaced += 1,
            Ok(version) => {
                self.counts.done += u64::from(!file.is_marker());
                self.files.push(HandledFile { operation: 0, key, version });
            }
            Err(refusal) => {
                self.counts.refused += 1;
                if self.remarks.len() < FOLDER_REMARKS_MAX {
                    self.remarks.push(Remark::Refused(key, refusal));
                }
            }
        }
    }
}

/// Returns the [`HandledFile::version`], or why the file was refused.
async fn run_file<E: Env>(
    meta: &Meta<E>,
    command: Result<Op, FolderRefusal>,
    actor: Actor,
) -> Result<Result<Option<u64>, Refusal>, Fault> {
    let op = match command {
        Ok(op) => op,
        Err(refusal) => return Ok(Err(refusal.into())),
    };
    loop {
        return Ok(
            match decide(meta, new_request(meta.env()), op.clone(), actor.clone()).await? {
                Ok(Outcome::Purged { more: true, .. }) => continue,
                result => result.map(|outcome| HandledFile::version_of(&op, &outcome)),
            },
        );
    }
}
