//! Sends every S3 operation and native route as each kind of user, and compares the results with
//! `table.txt`.
//!
//! To add a route, give it a row there. If it needs a body or a query, add it to `requests.rs`.

mod accounts;
mod conditions;
mod dav;
mod plain;
mod recipients;
mod requests;
mod routes;
mod settings;
mod shares;
mod snapshot;
mod table;
mod world;

use std::collections::BTreeSet;
use std::ops::Range;

use reqwest::RequestBuilder;

use super::daemon::Daemon;
pub(super) use settings::sample as sample_setting;
use table::{ACTORS, Expected, FIRST_POLICY_COLUMN, FIRST_SHARE_COLUMN, MODES, Row};
use world::{CONTENT_MARKER, World};

/// One cell of the table, ready to be sent.
struct Cell<'a> {
    row: &'a Row,
    actor: &'static str,
    expected: Expected,
    request: RequestBuilder,
    /// Text whose presence in the response means that the requested data was returned.
    shows: String,
}

impl<'a> Cell<'a> {
    async fn prepare(world: &mut World, row: &'a Row, column: usize) -> Self {
        let actor = ACTORS[column];
        let (request, shows) = world.build(&requests::of(row), actor).await;
        Self { row, actor, expected: row.cells[column], request, shows }
    }

    /// Sends the request. Returns a description if the result differs from the table.
    async fn difference(self) -> Option<String> {
        let Self { row, actor, expected, request, shows } = self;
        let mut response = request.send().await.unwrap();
        let (status, headers) = (response.status(), format!("{:?}", response.headers()));
        let body = if headers.contains("text/event-stream") {
            response.chunk().await.unwrap().unwrap()
        } else {
            response.bytes().await.unwrap()
        };
        let text = format!("{} {headers}", String::from_utf8_lossy(&body));
        // S3 reports some failures in the body of a 200 response.
        let has_succeeded = status.is_success() && !(row.is_s3() && text.contains("<Error>"));
        let is_as_expected = match expected {
            Expected::Yes => has_succeeded && text.contains(&shows),
            Expected::Omits => has_succeeded && !text.contains(&shows),
            Expected::Status(code) => {
                let s3_code = match (code, actor) {
                    _ if !row.is_s3() || body.is_empty() => "",
                    (403, _) => "<Code>AccessDenied<",
                    (404, "none") => "<Code>NoSuchBucket<",
                    _ => "",
                };
                let is_per_key = row.operation == "DeleteObjects" && status == 200;
                (status == code || (is_per_key && code == 403))
                    && text.contains(s3_code)
                    && !text.contains(CONTENT_MARKER)
            }
        };
        (!is_as_expected)
            .then(|| format!("{row} as {actor}: expected {expected:?}, got {status} {text:.300}"))
    }
}

fn needs_failed_job(row: &Row) -> bool {
    let template = requests::of(row);
    [template.line.as_str(), template.shows].iter().any(|text| text.contains("{failed_job"))
}

/// Checks the rows that apply to the bucket mode `mode`. If `mode` is `None`, checks the rows that
/// involve no bucket.
async fn check(mode: Option<&'static str>) {
    let mut rows = table::rows();
    rows.retain(|row| mode.map_or(row.modes.is_empty(), |mode| row.modes.contains(&mode)));
    rows.retain(|row| !needs_failed_job(row));
    let mut world = World::start(mode).await;
    let mut differences = check_columns(&mut world, &rows, 0..FIRST_POLICY_COLUMN).await;
    if mode.is_some() {
        world.use_policy(settings::table_policy);
        differences.extend(
            check_columns(&mut world, &rows, FIRST_POLICY_COLUMN..FIRST_SHARE_COLUMN).await,
        );
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Returns the differences from the table.
async fn check_columns(world: &mut World, rows: &[Row], columns: Range<usize>) -> Vec<String> {
    let (mut inert, mut changing, mut differences) = (Vec::new(), Vec::new(), Vec::new());
    for row in rows {
        for column in columns.clone() {
            if row.cells[column] == Expected::Yes && !requests::of(row).is_read() {
                changing.push((row, column));
            } else {
                inert.push(Cell::prepare(world, row, column).await);
            }
        }
    }

    // Reads and denied requests share their fixtures, because they must change nothing.
    let before = world.state().await;
    for cell in inert {
        differences.extend(cell.difference().await);
    }
    let after = world.state().await;
    // The tombstones of earlier uploads (table `z`) go whenever the peer replaces its session.
    let removed = before.difference(&after).filter(|row| !row.starts_with('z'));
    let changed = removed.chain(after.difference(&before));
    differences.extend(changed.map(|row| format!("a read or a denied request changed {row:.200}")));

    for (row, column) in changing {
        world.forget_fixtures();
        differences.extend(Cell::prepare(world, row, column).await.difference().await);
    }
    differences
}

#[tokio::test]
#[ignore = "long"]
async fn native_buckets() {
    check(Some("native")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn unversioned_buckets() {
    check(Some("unversioned")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn versioned_buckets() {
    check(Some("enabled")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn suspended_buckets() {
    check(Some("suspended")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn locked_buckets() {
    check(Some("locked")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn routes_without_a_bucket() {
    check(None).await;
}

/// These rows have a daemon to themselves. A daemon retries its failed jobs whenever the members
/// change, and other rows add, drain and remove peers.
#[tokio::test]
async fn routes_of_failed_jobs() {
    let mut rows = table::rows();
    rows.retain(needs_failed_job);
    assert!(!rows.is_empty() && rows.iter().all(|row| row.modes.is_empty()), "{rows:?}");
    let mut world = World::start(None).await;
    let differences = check_columns(&mut world, &rows, 0..FIRST_POLICY_COLUMN).await;
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[tokio::test]
async fn the_home_of_another_user_hides_the_cids_of_failed_jobs() {
    let world = World::start(None).await;
    world.failed_job().await;
    for (home_owner, shown) in [("unres", 2), ("owner", 0)] {
        world::succeed(world.api(home_owner, "POST home")).await;
        for (actor, expected) in [("unres", shown), ("admin", 2)] {
            let queue = world::succeed(world.api(actor, "GET queue")).await.json();
            assert_eq!(queue["dead_letters"].as_array().unwrap().len(), expected, "{actor}");
        }
    }
}

#[tokio::test]
async fn the_table_has_every_operation_in_every_mode() {
    let served = routes::served(&Daemon::start(&[]).await).await;
    let rows = table::rows();
    for mode in MODES {
        let applying = rows.iter().filter(|row| row.modes.is_empty() || row.modes.contains(&mode));
        let listed: BTreeSet<String> = applying.map(|row| row.operation.to_owned()).collect();
        let (missing, stale) = (&served - &listed, &listed - &served);
        assert!(missing.is_empty(), "add rows to table.txt for {missing:?} in mode {mode}");
        assert!(stale.is_empty(), "table.txt has rows for {stale:?}, which are not served");
    }
}
