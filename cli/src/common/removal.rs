//! Reports removals, and removes files from the trash.

use cli_base::failure::Failure;
use cli_base::output::{self, JsonRows};
use cli_base::target::BucketPrefix;
use cli_client::endpoint::Endpoints;
use futures::stream::{self, StreamExt};
use protocol_api::TrashRequest;
use protocol_base::{Fault, Kind};
use serde::Serialize;

use super::trash;
use crate::render::totals::Totals;

/// Concurrent requests. Each waits for a metadata commit.
pub(crate) const REQUESTS_IN_FLIGHT: usize = 16;

/// What was removed.
#[derive(Debug, Default, Serialize)]
pub(crate) struct RemovedRow {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) cid: Option<String>,
    /// The delete marker, or the version that was removed.
    pub(crate) version: Option<String>,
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

/// Removes deleted objects permanently. A failure does not stop the others, because a locked object
/// would then keep the rest of the trash from being emptied.
pub(crate) async fn purge(
    endpoints: &Endpoints,
    location: &BucketPrefix,
    is_recursive: bool,
    report: &mut Removals,
) -> Result<(), Failure> {
    let entries = trash::entries(endpoints, location, is_recursive).await?;
    if entries.is_empty() {
        let detail = format!("cannot remove {location}: it is not in the trash");
        return Err(Fault::new(Kind::NotFound, detail).into());
    }
    let bucket = &location.bucket;
    let removals = stream::iter(entries).map(|entry| async move {
        let body = TrashRequest::Purge { key: entry.key.clone(), marker: entry.marker.clone() };
        let operation = format!("remove {bucket}/{} from the trash", entry.key);
        trash::change(bucket, &body, operation).execute(endpoints).await.map(|()| entry)
    });
    let (mut removals, mut status) = (removals.buffered(REQUESTS_IN_FLIGHT), None);
    while let Some(removal) = removals.next().await {
        match removal {
            Ok(entry) => report.add(RemovedRow {
                bucket: Some(bucket.clone()),
                key: Some(entry.key),
                version: Some(entry.marker),
                ..RemovedRow::default()
            })?,
            Err(fault) if fault.kind == Kind::Unavailable => return Err(fault.into()),
            Err(fault) => {
                output::fault(&fault);
                status = status.or(Some(fault.kind.exit_status()));
            }
        }
    }
    status.map_or(Ok(()), |status| Err(Failure::Status(status)))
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
