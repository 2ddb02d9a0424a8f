//! Makes each kind of account and credential without an option, and sends it every request of the
//! table. None may get more than a restricted user without a grant, and most get less.

use serde_json::json;

use super::table::{self, ACTORS, Expected, Row};
use super::world::{World, succeed};
use super::{Cell, needs_failed_job, requests};
use crate::api::s3_client::S3;

/// A new user, an administrator's device password and S3 key, an application's key for a bucket of
/// its own, and a token for metrics.
const CREDENTIALS: [&str; 4] = ["new", "device", "application", "metrics"];

async fn add_credentials(world: &mut World) {
    let token =
        async |line, body| succeed(world.api("admin", line).json(&body)).await.text("token");
    succeed(world.api("admin", "POST users").json(&json!({ "name": "new" }))).await;
    succeed(world.api("admin", "PUT buckets/application")).await;
    let key = async |body| S3::for_key(&world.daemon, &body).await;
    let new =
        (token("POST tokens", json!({ "user": "new" })).await, key(json!({ "user": "new" })).await);
    let device = (token("POST tokens?device=true", json!({})).await, key(json!({})).await);
    let application = (String::new(), key(json!({ "bucket": "application" })).await);
    let metrics = (token("POST tokens", json!({ "metrics": true })).await, application.1.clone());
    world.users.extend(CREDENTIALS.into_iter().zip([new, device, application, metrics]));
}

/// Returns what a credential must get, or `None` if it cannot send the request.
fn expected(row: &Row, actor: &str) -> Option<Expected> {
    let of = |column| row.cells[ACTORS.iter().position(|it| *it == column).unwrap()];
    let template = requests::of(row);
    let needs_own_fixture = format!("{template:?}").contains("{own");
    let makes_credential = matches!(row.operation, "POST /api/v1/tokens" | "POST /api/v1/s3-keys");
    match (actor, row.is_s3()) {
        ("device", false) if makes_credential => Some(Expected::Status(403)),
        ("new" | "device", _) => Some(of("none")),
        _ if needs_own_fixture => None,
        ("application", true) if row.operation == "CreateBucket" => {
            Some(if of("none") == Expected::Yes { Expected::Status(403) } else { of("none") })
        }
        ("application", true) if row.variant.starts_with("authenticated-read") => {
            Some(Expected::Status(404))
        }
        ("application", true) => Some(of("none")),
        ("metrics", false) if row.operation == "GET /metrics" => Some(Expected::Yes),
        // The gateway refuses a token that it cannot use, where it serves a guest.
        ("metrics", false)
            if row.operation.contains(" /ipfs/") && !template.line.starts_with("OPTIONS") =>
        {
            Some(Expected::Status(401))
        }
        ("metrics", false) => Some(of("anon")),
        _ => None,
    }
}

async fn check(mode: Option<&'static str>) {
    let mut rows = table::rows();
    rows.retain(|row| mode.map_or(row.modes.is_empty(), |mode| row.modes.contains(&mode)));
    rows.retain(|row| !needs_failed_job(row));
    let mut world = World::start(mode).await;
    world.opens_buckets = false;
    add_credentials(&mut world).await;
    let mut differences = Vec::new();
    for (row, actor) in rows.iter().flat_map(|row| CREDENTIALS.map(|actor| (row, actor))) {
        let Some(expected) = expected(row, actor) else { continue };
        let template = requests::of(row);
        let (request, shows) = world.build(&template, actor).await;
        differences.extend(Cell { row, actor, expected, request, shows }.difference().await);
        if expected == Expected::Yes && !template.is_read() {
            world.forget_fixtures();
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[tokio::test]
#[ignore = "long"]
async fn in_the_buckets_of_others() {
    check(Some("native")).await;
}

#[tokio::test]
#[ignore = "long"]
async fn on_routes_without_a_bucket() {
    check(None).await;
}
