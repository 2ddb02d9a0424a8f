//! Reports removals, and removes files from the trash.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use cli_client::operations::folder_name;
use protocol_api::{OperationFile, OperationRequest, TrashEntry, TrashRequest};
use protocol_base::{Fault, Kind};
use serde::Serialize;

use super::{operation, trash};
use crate::render::totals::Totals;

/// What was removed.
#[derive(Debug, Default, Serialize)]
pub(crate) struct RemovedRow {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) cid: Option<String>,
    /// The delete marker, or the version that was removed.
    pub(crate) version: Option<String>,
}

impl RemovedRow {
    pub(crate) fn of(bucket: &str, key: String, version: Option<String>) -> Self {
        Self { bucket: Some(bucket.to_owned()), key: Some(key), cid: None, version }
    }
}

/// Prints each removal as it happens, or on a terminal their total.
pub(crate) struct Removals {
    rows: Option<JsonRows>,
    pub(crate) count: u64,
    totals: Totals,
    /// Several versions of one file count once.
    last_name: String,
}

impl Removals {
    pub(crate) fn new(verb: &str, json: bool) -> Self {
        Self {
            rows: json.then(JsonRows::array),
            count: 0,
            totals: Totals::of(verb),
            last_name: String::new(),
        }
    }

    /// Ends the output. It must follow a failure too, so that a script can read what was removed.
    pub(crate) fn finish(self) -> Result<(), Failure> {
        self.rows.map_or(Ok(()), JsonRows::close_array)
    }

    pub(crate) fn add(&mut self, row: RemovedRow) -> Result<(), Failure> {
        self.count += 1;
        let printed = match (&mut self.rows, row.bucket.as_ref().zip(row.key.as_ref())) {
            (Some(rows), _) => rows.rows(&[&row]),
            (None, Some((bucket, key))) if !output::shows_ids() => {
                let name = format!("{bucket}/{key}");
                if name != self.last_name {
                    self.totals.add(&name, None);
                }
                self.last_name = name;
                Ok(())
            }
            (None, _) => output::line(&text(&row)),
        };
        // A closed pipe does not stop the work, or exit status 0 would be wrong.
        if matches!(printed, Err(Failure::OutputClosed)) { Ok(()) } else { printed }
    }
}

/// Removes a deleted object permanently, and with `is_recursive` those in the folder of that name.
pub(crate) async fn purge(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
    report: &mut Removals,
) -> Result<(), Failure> {
    let (bucket, removed_before) = (&location.bucket, report.count);
    let file = trash::file_entry(endpoints, location, is_recursive).await?;
    if let Some(TrashEntry { key, marker, .. }) = file {
        let body = TrashRequest::Purge { key: key.clone(), marker: marker.clone() };
        let what = format!("remove {bucket}/{key} from the trash");
        trash::change(bucket, &body, what).execute(endpoints).await?;
        report.add(RemovedRow::of(bucket, key, Some(marker)))?;
    }
    let body = OperationRequest::Purge { folder: folder_name(location), deletion: None };
    if is_recursive {
        remove_all(endpoints, location, &body, report.count > removed_before, report).await?;
    } else if report.count == removed_before {
        let detail = format!("cannot remove {location}: it is not in the trash");
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    Ok(())
}

/// Has the cluster delete or purge a folder. With `may_be_missing`, a file of its name has been removed.
pub(crate) async fn remove_all(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    body: &OperationRequest,
    may_be_missing: bool,
    report: &mut Removals,
) -> Result<(), Failure> {
    let place = if matches!(body, OperationRequest::Purge { .. }) { " from the trash" } else { "" };
    let (what, mut printed) = (format!("remove {location}{place}"), Ok(()));
    let add = |file: OperationFile| {
        let added = report.add(RemovedRow::of(&location.bucket, file.key, file.version));
        printed = std::mem::replace(&mut printed, Ok(())).and(added);
    };
    match operation::run(endpoints, body, &what, add).await {
        Err(fault) if fault.kind == Kind::NotFound && may_be_missing => Ok(()),
        result => operation::conclude(&result?, &what).and(printed),
    }
}

fn text(row: &RemovedRow) -> String {
    let line = match (&row.bucket, &row.key, &row.cid) {
        (Some(bucket), Some(key), _) => {
            let version = row.version.as_deref().unwrap_or("-");
            format!("removed {bucket}/{key}  version {version}")
        }
        (_, _, cid) => format!("removed {}", cid.as_deref().unwrap_or("-")),
    };
    output::plain(&line)
}
