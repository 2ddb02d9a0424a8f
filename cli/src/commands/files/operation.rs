//! `shoal operation`: lists, stops and undoes the moves, copies, deletions and restores of folders.

use cli_base::failure::Failure;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::operations::stop;
use cli_client::request::ApiRequest;
use protocol_api::{FolderName, FolderOperation, OperationList, OperationRequest, OperationState};
use protocol_base::{Fault, Kind};

use crate::args::shortcut::OperationCommand;
use crate::common::operation;

/// The operations in a table, besides all that are running.
const ENDED_SHOWN: usize = 20;

pub(crate) async fn run(
    endpoints: &Endpoints,
    command: &OperationCommand,
    json: bool,
) -> Result<(), Failure> {
    let (report, status) = match command {
        OperationCommand::Ls => return list(endpoints, json).await,
        OperationCommand::Stop { id } => (stop(endpoints, &id.to_string()).await?, Ok(())),
        OperationCommand::Undo { id } => {
            let (body, what) =
                (OperationRequest::Undo { id: id.to_string() }, format!("undo operation {id}"));
            let undone: FolderOperation =
                ApiRequest::get(format!("operations/{id}"), &what).send(endpoints).await?;
            let report = operation::run(endpoints, &body, &what, drop).await?;
            let mut status = operation::conclude(&report, &what);
            if let changed @ 1.. = undone.done.saturating_sub(report.total) {
                let files = human::count(changed, "file");
                let detail = format!(
                    "the undo has left out {files}, which someone has changed or moved since"
                );
                status = status.and(Err(Fault::new(Kind::Conflict, detail).into()));
            }
            (report, status)
        }
    };
    let sentence = format!("{}: {}, {}", subject(&report), state(&report), progress(&report));
    status.and(if json { output::json(&report) } else { output::line(&output::plain(&sentence)) })
}

async fn list(endpoints: &Endpoints, json: bool) -> Result<(), Failure> {
    let request = ApiRequest::get("operations", "list operations").parameter("after", 0);
    let OperationList { operations, .. } = request.send(endpoints).await?;
    if json {
        return output::json(&operations);
    }
    let shown = operations.iter().enumerate();
    let shown =
        shown.filter(|(rank, it)| *rank < ENDED_SHOWN || it.state == OperationState::Running);
    let rows = Vec::from_iter(shown.map(|(_, it)| {
        let id = it.id.clone().unwrap_or_default();
        [id, output::time_text(&it.started), state(it).to_owned(), progress(it), subject(it)]
    }));
    output::table(["ID", "STARTED", "STATE", "DONE", "OPERATION"], &rows)?;
    if let older @ 1.. = operations.len() - rows.len() {
        output::warning(&format!(
            "--json also lists {}",
            human::count(older as u64, "older operation")
        ));
    }
    Ok(())
}

fn subject(report: &FolderOperation) -> String {
    let path = |FolderName { bucket, prefix }: &FolderName| format!("{bucket}/{prefix}");
    let to = report.to.as_ref().map(|to| format!(" to {}", path(to))).unwrap_or_default();
    format!("{} {}{to}", report.op, path(&report.folder))
}

const fn state(report: &FolderOperation) -> &'static str {
    match report.state {
        OperationState::Running => "running",
        OperationState::Finished => "finished",
        OperationState::Stopped => "stopped",
        OperationState::Failed => "failed",
    }
}

fn progress(report: &FolderOperation) -> String {
    let all = human::count(report.total.max(report.done), "file");
    if report.done >= report.total { all } else { format!("{} of {all}", report.done) }
}
