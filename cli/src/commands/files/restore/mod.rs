//! `shoal restore`: brings back an older version, deleted objects, or the state at an earlier time,
//! or undoes a row of activity.
//!
//! The cluster restores a folder from the trash by itself. Otherwise the whole plan is read before the first
//! change, and each change requires the version that the plan saw. An object that someone else writes meanwhile is therefore reported and left alone.

mod history;
#[cfg(test)]
mod model_bucket;
#[cfg(test)]
mod model_test;
mod procedure;
mod selection;

use std::time::Duration;

use cli_base::failure::Failure;
use cli_base::output;
use cli_base::target::{BucketPrefix, Name, segment};
use cli_client::endpoint::Endpoints;
use cli_client::moves::restore_shares;
use cli_client::request::ApiRequest;
use cli_transfer::report::Report;
use protocol_api::{ObjectOp, OperationFile, OperationRequest, RestoreCheck, RestoreForecast};
use protocol_base::{Fault, Kind};
use reqwest::Method;
use serde::Serialize;

use self::history::Planner;
use self::procedure::{Change, Changes, RestoreMode, RestoreResult, RestoreSite};
use crate::args::Restore;
use crate::common::{operation, suggest, trash};
use crate::paths::{Resolver, Use, name_of};
use crate::render;
use crate::render::totals::Totals;

/// Timeout for one check, which looks for the blocks of objects of any size.
const CHECK_TIMEOUT: Duration = Duration::from_secs(600);

/// The JSON output.
#[derive(Debug, Default, Serialize)]
struct Summary {
    at: Option<String>,
    undo_at: Option<String>,
    dry_run: bool,
    /// The files that stay, because someone has changed them or moved them in since.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed_since: Vec<String>,
    #[serde(flatten)]
    result: RestoreResult,
}

/// # Errors
/// The status of the first failed change, or that of [`Kind::NotFound`] if nothing failed but an
/// earlier version is no longer retained.
pub(crate) async fn run(paths: &Resolver<'_>, args: &Restore, json: bool) -> Result<(), Failure> {
    let (endpoints, target) = (paths.endpoints, &paths.stored(&args.target, Use::Change).await?);
    if let Some(version) = args.version() {
        return restore_version(endpoints, &name_of(target)?, version, args, json).await;
    }
    let mut summary = Summary { dry_run: args.dry_run, ..Summary::default() };
    let report = Report::new(true);
    let target = &if args.undo.is_some() { target.to_folder() } else { target.clone() };
    let planner = Planner { endpoints, target, args, report: &report };
    let (mut folder_request, mut folder_status) = (None, Ok(()));
    let changes = match (&args.at, args.undo) {
        (Some(at), _) => Box::pin(planner.to_time(at, &mut summary)).await?,
        (None, Some(id)) => Box::pin(planner.undo(id, &mut summary)).await?,
        (None, None) => {
            let versions;
            (versions, folder_request) =
                Box::pin(selection::from_trash(endpoints, target, args, &report)).await?;
            Changes::from_trash(versions)
        }
    };
    let totals = (!json && !args.dry_run && !output::shows_ids())
        .then(|| [Totals::of("Restored"), Totals::of("Deleted")]);
    let has_totals = totals.is_some();
    let mut runner = Runner { endpoints, target, args, json, report, totals };
    let mode = RestoreMode { dry_run: args.dry_run, force: args.force };
    summary.result = procedure::restore(&runner, changes, mode).await?;
    if let Some(body) = &folder_request {
        folder_status = Box::pin(runner.restore_folder(body, &mut summary.result)).await?;
    }
    drop(runner.totals.take());
    if let Some(at) = summary.at.as_ref().filter(|_| !args.dry_run) {
        match restore_shares(endpoints, target, at).await {
            Ok(notices) => summary.result.notices.extend(notices),
            // Someone who may not write there has no shares to move.
            Err(fault) if fault.kind == Kind::Denied => {}
            Err(fault) => runner.report.fail(fault),
        }
    }
    summary.result.notices.iter().for_each(|notice| output::warning(notice));
    if let count @ 1.. = summary.result.kept.len() {
        output::warning(&format!(
            "newer objects are not deleted, because they may hold the only copy of what was not \
             restored: {count}; if the earlier content is gone for good, --force deletes them"
        ));
    }
    for key in &summary.result.not_retained {
        let detail =
            format!("{}/{key}: the version of that time is no longer retained", target.bucket);
        runner.report.fail(Fault::new(Kind::NotFound, detail));
    }
    let printed =
        if json { output::json(&summary) } else { summary.print(target, args, has_totals) };
    runner.report.status().and(folder_status).and(printed)
}

async fn restore_version(
    endpoints: &Endpoints,
    name: &Name,
    version: &str,
    args: &Restore,
    json: bool,
) -> Result<(), Failure> {
    let op = ObjectOp::Restore { version: version.to_owned() };
    let request = ApiRequest::on_object(name, &op, format!("restore version {version} of {name}"));
    let object =
        request.if_match(args.if_match.as_ref()).send(endpoints).await.map_err(|mut fault| {
            if fault.kind == Kind::NotFound {
                let command = suggest::command(&["versions", &name.to_string()]);
                let reason = fault.detail.trim_end_matches("; list the object's versions");
                fault.detail = format!("{reason}; `{command}` lists the version numbers");
            }
            fault
        })?;
    render::object(object, Totals::of(&format!("Restored version {version} of")), json)
}

struct Runner<'a> {
    endpoints: &'a Endpoints,
    target: &'a BucketPrefix,
    args: &'a Restore,
    json: bool,
    report: Report,
    /// The restored and the deleted files. On a terminal, they take the place of a line for each.
    totals: Option<[Totals; 2]>,
}

const fn verb(is_deletion: bool) -> &'static str {
    if is_deletion { "delete" } else { "restore" }
}

impl Runner<'_> {
    fn operation(&self, change: &Change) -> String {
        format!("{} {}/{}", verb(change.is_deletion), self.target.bucket, change.key)
    }

    /// Has the cluster bring back the deleted files of the target folder, and returns the status of that.
    async fn restore_folder(
        &self,
        body: &OperationRequest,
        result: &mut RestoreResult,
    ) -> Result<Result<(), Failure>, Fault> {
        let (what, has_file) =
            (format!("restore {}", self.target), *result != RestoreResult::default());
        let note = |file: OperationFile| {
            self.show(&file.key, false);
            result.restored.push(file.key);
        };
        let mut report = match operation::run(self.endpoints, body, &what, note).await {
            Err(fault) if fault.kind == Kind::NotFound && has_file => return Ok(Ok(())),
            Err(fault) if fault.kind == Kind::NotFound => {
                return Err(selection::not_in_trash(self.target));
            }
            report => report?,
        };
        for file in report.refused.extract_if(.., |it| it.error.kind == Kind::NotFound.name()) {
            output::warning(&format!("{}/{} has no version left", self.target.bucket, file.key));
            report.refused_count -= 1;
        }
        result.failed.extend(report.refused.iter().map(|file| file.key.clone()));
        result.notices.extend(report.notices.drain(..));
        Ok(operation::conclude(&report, &what))
    }

    fn show(&self, key: &str, is_deletion: bool) {
        let (name, verb) = (format!("{}/{key}", self.target.bucket), verb(is_deletion));
        match (&self.totals, self.json, self.args.dry_run) {
            (Some([_, deleted]), ..) if is_deletion => deleted.add(&name, None),
            (Some([restored, _]), ..) => restored.add(&name, None),
            (None, true, _) => {}
            (None, false, true) => self.report.line(&format!("would {verb} {name}")),
            (None, false, false) => self.report.line(&format!("{verb}d {name}")),
        }
    }
}

impl RestoreSite for Runner<'_> {
    const CHECKED_TOGETHER: usize = RestoreCheck::CHANGES_MAX;

    async fn check(&self, body: &RestoreCheck) -> Result<RestoreForecast, Fault> {
        let target = self.target;
        let path = format!("restore-check/{}", segment(&target.bucket));
        let request =
            ApiRequest::write(Method::POST, path, format!("check the restore of {target}"));
        request.json(body).timeout(CHECK_TIMEOUT).send(self.endpoints).await
    }

    async fn apply(&self, change: &Change) -> Result<(), Fault> {
        let bucket = &self.target.bucket;
        trash::change(bucket, &change.request, self.operation(change)).execute(self.endpoints).await
    }

    fn report_done(&self, change: &Change) {
        self.show(&change.key, change.is_deletion);
    }

    fn report_refused(&self, change: &Change, reason: Fault) {
        let detail = format!("cannot {}: {}", self.operation(change), reason.detail);
        self.report.fail(Fault { detail, ..reason });
    }

    fn report_failed(&self, fault: Fault) {
        let is_unavailable = fault.kind == Kind::Unavailable;
        self.report.fail(fault);
        if is_unavailable {
            output::warning("stopping: the cluster is unavailable; run the command again");
        }
    }
}

impl Summary {
    fn print(
        &self,
        target: &BucketPrefix,
        args: &Restore,
        has_totals: bool,
    ) -> Result<(), Failure> {
        let RestoreResult { restored, deleted, not_retained, failed, .. } = &self.result;
        let [restored, deleted, lost, failed] =
            [restored, deleted, not_retained, failed].map(Vec::len);
        let mode = if self.dry_run { "dry run: " } else { "" };
        if !has_totals || failed + lost > 0 || restored + deleted == 0 {
            output::line(&format!(
                "{mode}{restored} restored, {deleted} deleted, {lost} no longer retained, {failed} failed"
            ))?;
        }
        if let Some((at, undo_at)) = self.at.as_ref().zip(self.undo_at.as_ref()) {
            // A relative time would mean a later one in the next command.
            if args.at.is_some() && (args.dry_run || failed + lost > 0) {
                output::warning(&format!("to restore to exactly this time, use --at {at}"));
            }
            if !args.dry_run && restored + deleted > 0 {
                let target = target.to_string();
                let mut words = vec!["restore", &target, "--at", undo_at];
                words.extend((args.recursive || args.undo.is_some()).then_some("-r"));
                output::warning(&format!("to undo this, run `{}`", suggest::command(&words)));
            }
        }
        Ok(())
    }
}
