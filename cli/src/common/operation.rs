//! Runs an operation on a whole folder, shows its progress, and reports what it refused.
//!
//! The cluster finishes an operation even if this process dies. Only Ctrl-C asks it to stop.

use std::sync::atomic::{AtomicBool, Ordering};

use cli_base::failure::Failure;
use cli_base::human;
use cli_base::output::{self, Progress};
use cli_client::endpoint::Endpoints;
use cli_client::operations::{begin_request, progress_request, stop};
use protocol_api::{FolderOperation, OperationFile, OperationRequest, OperationState};
use protocol_base::{Fault, Kind};

use super::suggest;

/// The exit status after Ctrl-C, as in shells.
pub(crate) const INTERRUPTED: u8 = 130;

/// The refused files that a terminal shows. A pipe gets all that the cluster names.
const REFUSALS_SHOWN: usize = 10;

static IS_RUNNING: AtomicBool = AtomicBool::new(false);
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Passes Ctrl-C on to a running operation. Returns whether there is one, which then ends the command.
pub(crate) fn interrupt() -> bool {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
    IS_RUNNING.load(Ordering::Relaxed)
}

/// Runs an operation to its end, and passes each file that it has handled to `each`. `what` completes
/// the words "cannot" in an error.
///
/// # Errors
/// The operation was refused, or its progress cannot be read. See [`conclude`] for its own result.
pub(crate) async fn run(
    endpoints: &Endpoints,
    body: &OperationRequest,
    what: &str,
    mut each: impl FnMut(OperationFile),
) -> Result<FolderOperation, Fault> {
    IS_RUNNING.store(true, Ordering::Relaxed);
    let progress = Progress::of_files(what);
    let follow = async {
        let may_continue = |fault: Fault| {
            let command = suggest::command(&["operation", "ls"]);
            let hint = format!("the cluster may be finishing it, as `{command}` shows");
            if fault.kind == Kind::Unavailable {
                Fault { detail: format!("{}; {hint}", fault.detail), ..fault }
            } else {
                fault
            }
        };
        let mut report: FolderOperation =
            begin_request(body, what).send(endpoints).await.map_err(may_continue)?;
        loop {
            progress.set(report.done + report.refused_count, report.total);
            report.files.drain(..).for_each(&mut each);
            let Some(request) = progress_request(&report, what) else { return Ok(report) };
            let id = report.id.take().unwrap_or_default();
            if IS_INTERRUPTED.load(Ordering::Relaxed) && report.state == OperationState::Running {
                stop(endpoints, &id).await.map_err(may_continue)?;
            }
            report = request.send(endpoints).await.map_err(may_continue)?;
        }
    };
    let result = Box::pin(follow).await;
    progress.finish();
    IS_RUNNING.store(false, Ordering::Relaxed);
    result
}

/// Prints what an operation has refused and what happened to its shares, and returns the command's status.
pub(crate) fn conclude(report: &FolderOperation, what: &str) -> Result<(), Failure> {
    let in_context = |what: &str, fault: Fault| Fault {
        detail: format!("cannot {what}: {}", fault.detail),
        ..fault
    };
    let verb = what.split(' ').next().unwrap_or_default();
    let named =
        if output::is_terminal() { REFUSALS_SHOWN } else { usize::MAX }.min(report.refused.len());
    let mut faults = Vec::from_iter(report.refused.iter().take(named).map(|file| {
        in_context(
            &format!("{verb} {}/{}", report.folder.bucket, file.key),
            file.error.clone().into(),
        )
    }));
    faults.extend(report.error.clone().map(|error| in_context(what, error.into())));
    if report.state == OperationState::Stopped {
        let done = format!(
            "it was stopped after {} of {}",
            report.done,
            human::count(report.total, "file")
        );
        faults.push(in_context(what, Fault::new(Kind::Conflict, done)));
    }
    faults.iter().for_each(output::fault);
    if let unnamed @ 1.. = report.refused_count.saturating_sub(named as u64) {
        output::warning(&format!(
            "the cluster also refused {}",
            human::count(unnamed, "other file")
        ));
    }
    report.notices.iter().for_each(|notice| output::warning(notice));
    if let Some(id) =
        report.id.as_ref().filter(|_| report.can_undo && report.done > 0 && !faults.is_empty())
    {
        let command = suggest::command(&["operation", "undo", id]);
        output::warning(&format!("to take back what was done, run `{command}`"));
    }
    if IS_INTERRUPTED.load(Ordering::Relaxed) {
        return Err(Failure::Status(INTERRUPTED));
    }
    faults.first().map_or(Ok(()), |fault| Err(Failure::Status(fault.kind.exit_status())))
}
