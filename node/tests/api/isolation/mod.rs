//! Checks that no route in `/openapi.json` reveals another user's bucket to a restricted user, or
//! anything outside the prefix that a policy allows them.
//!
//! Each request is sent twice: once with real names, and once with names that do not exist. The two
//! responses must be equal. A response may contain a secret only if the request contained it.
//!
//! New routes are covered automatically. The test fails if a route has a parameter or a JSON body
//! that `probes.rs` has no values for.

mod prefix;
mod probes;

use std::collections::BTreeSet;

use protocol_base::{Cid, Codec};
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User, eventually};
use super::people::set_list_people;
use probes::{Probe, probes};

const MARKER: &str = "xylophone";

/// Placeholders and their values.
type Names = Vec<(&'static str, String)>;

fn fill(text: &str, names: &Names) -> String {
    names.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

/// Returns the status, the headers and the body. Reads only the first event of an event stream.
async fn send(user: &User<'_>, probe: &Probe, names: &Names) -> (u16, String, String) {
    let mut request = user.daemon.guest(&fill(&probe.line, names)).bearer_auth(&user.token);
    if let Some((name, value)) = &probe.header {
        request = request.header(name, fill(value, names));
    }
    if let Some(body) = &probe.body {
        request = request.header("content-type", "application/json");
        request = request.body(fill(&body.to_string(), names));
    }
    let mut response = request.send().await.unwrap();
    let (status, headers) = (response.status().as_u16(), format!("{:?}", response.headers()));
    let body = if headers.contains("text/event-stream") {
        response.chunk().await.unwrap().unwrap()
    } else {
        response.bytes().await.unwrap()
    };
    (status, headers, String::from_utf8_lossy(&body).into_owned())
}

/// Removes what differs between any two requests: echoed names, times and log positions.
fn normalized(body: &str, names: &Names) -> String {
    let mut text = body.to_owned();
    if let Ok(Value::Object(mut document)) = serde_json::from_str(body) {
        let varying = ["took_ms", "clusters", "modified", "version"];
        document.retain(|field, _| !varying.contains(&field.as_str()));
        text = Value::Object(document).to_string();
    }
    // A partial search hit echoes the word of the query that it lacks.
    let missing = |word: &str| format!("\"missing\":[\"{word}\"");
    if let Some((word, _)) = fill("$key", names).split_once('-') {
        text = text.replace(&missing(word), &missing("$key"));
    }
    let echoed = names.iter().filter(|(_, value)| value.len() > 8);
    let text = echoed.fold(text, |text, (name, value)| text.replace(value, name));
    text.replace(|c: char| c.is_ascii_digit() && body.contains("\"detail\""), "")
}

/// Whether the response may differ because a name is taken or an id is in use.
fn may_differ(probe: &Probe, is_bucket_hidden: bool) -> bool {
    let creating = ["PUT /api/v1/buckets/{name}", "PUT /api/v1/objects/{bucket}/{key}"];
    let names_tree = probe.route.ends_with("/freeze")
        && probe.body.as_ref().is_some_and(|body| body.get("to").is_some());
    (is_bucket_hidden && (creating.contains(&probe.route.as_str()) || names_tree))
        || probe.line.contains("$their_upload")
}

fn raw(bytes: &[u8]) -> String {
    Cid::of(Codec::Raw, bytes).to_string()
}

/// Gives `owner` a bucket, a pin, an upload and locks. Returns their names.
async fn hide(owner: &User<'_>, admin: &User<'_>) -> Names {
    let content = MARKER.repeat(200_000);
    let put = owner.request("PUT objects/a-hidden-vault/quarterly-report?tag=zeppelinplan=1");
    let object = put.body(content.clone()).expect(201).await;
    let pin = owner.request("POST content").body(format!("pinned {MARKER}")).expect(201).await;
    let upload = owner.request("POST uploads").expect(201).await.text("upload");
    let part = owner.request(&format!("POST content?upload={upload}"));
    part.body(content.clone()).expect(201).await;
    let lock = json!({ "op": "acquire", "owner": MARKER, "ttl_ms": 3_600_000 });
    owner.request("POST locks/a-hidden-vault/nightly-merge").json(&lock).expect(200).await;
    admin.request("POST locks/nightly-merge").json(&lock).expect(200).await;
    let tokens = owner.request("GET tokens").expect(200).await.json();
    vec![
        ("$bucket", "a-hidden-vault".into()),
        ("$key", "quarterly-report".into()),
        ("$tag", "zeppelinplan".into()),
        ("$lock", "nightly-merge".into()),
        ("$root", object.text("cid")),
        ("$leaf", raw(&content.as_bytes()[..1 << 20])),
        ("$pin", pin.text("cid")),
        ("$user", "vault-owner".into()),
        ("$version", object.text("version")),
        ("$token", tokens["tokens"][0]["id"].as_str().unwrap().into()),
        ("$upload", upload.clone()),
        ("$their_upload", upload),
        ("$size", content.len().to_string()),
    ]
}

/// Returns the names to compare with those of [`hide`], and adds the user's own names to both.
async fn absent_names(user: &User<'_>, admin: &User<'_>, real: &mut Names) -> Names {
    let own = user.request("PUT objects/mine/report").body("m".repeat(2 << 20)).expect(201).await;
    let shared = [
        ("$own_root", own.text("cid")),
        ("$own_upload", user.request("POST uploads").expect(201).await.text("upload")),
        ("$peer", admin.request("GET status").expect(200).await.text("peer_id")),
    ];
    let mut absent: Names = vec![
        ("$bucket", "a-absent-vault".into()),
        ("$key", "centennial-report".into()),
        ("$tag", "submarineplan".into()),
        ("$lock", "weekly-rebase".into()),
        ("$root", Cid::of(Codec::DagPb, b"absent").to_string()),
        ("$leaf", raw(b"absent leaf")),
        ("$pin", raw(b"absent pin")),
        ("$user", "vault-nobody".into()),
        ("$version", "999999".into()),
        ("$token", "999999".into()),
        ("$upload", "f".repeat(32)),
        ("$size", "1".into()),
    ];
    real.extend(shared.clone());
    absent.extend(shared);
    absent
}

/// Sends every probe as `user`, with both sets of names. No response may reveal one of `secrets`.
async fn scan(user: &User<'_>, admin: &User<'_>, [real, absent]: [&Names; 2], secrets: &[&str]) {
    let (daemon, is_bucket_hidden) =
        (user.daemon, fill("$bucket", real) != fill("$bucket", absent));
    let description = daemon.admin("GET /openapi.json").expect(200).await.json();
    let mut all = Vec::new();
    for (path, item) in description["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            all.extend(probes(method, path, operation));
        }
    }
    // Reads go first, so that the caller's own writes do not change the search results.
    all.sort_by_key(|probe| !probe.route.starts_with("GET"));
    let mut seen_by_admin = BTreeSet::new();
    for probe in &all {
        let (status, headers, body) = send(user, probe, real).await;
        assert!(status < 500, "{probe:?}: {body}");
        let sent = fill(&format!("{probe:?}"), real);
        for secret in secrets.iter().filter(|secret| !sent.contains(**secret)) {
            let is_leaked = headers.contains(secret) || body.contains(secret);
            assert!(!is_leaked, "{probe:?} revealed {secret}: {headers} {body:.500}");
        }
        if sent != fill(&format!("{probe:?}"), absent) && !may_differ(probe, is_bucket_hidden) {
            let (other_status, _, other) = send(user, probe, absent).await;
            let (one, other) = (normalized(&body, real), normalized(&other, absent));
            assert_eq!((status, one), (other_status, other), "{probe:?}");
        }
        if probe.route.starts_with("GET") {
            let (status, headers, body) = send(admin, probe, real).await;
            let response = headers + &body;
            seen_by_admin.extend(
                secrets
                    .iter()
                    .filter(|secret| status == 200 && response.contains(**secret))
                    .copied(),
            );
        }
    }

    // The same requests do find the secrets when they are allowed to.
    assert_eq!(seen_by_admin, secrets.iter().copied().collect());
}

async fn wait_for_index(admin: &User<'_>, objects: u64) {
    eventually("the index", async || {
        (admin.request("GET search?homes=all").expect(200).await.json()["total"] == objects)
            .then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_restricted_user_learns_nothing_about_another_bucket_on_any_route() {
    let daemon = Daemon::start(&[]).await;
    // The setting exists to reveal the names of other users.
    set_list_people(&daemon, false).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let (owner, user) = (daemon.restricted("vault-owner").await, daemon.restricted("eve").await);
    let mut real = hide(&owner, &admin).await;
    let absent = absent_names(&user, &admin, &mut real).await;
    // The first eight names are secret.
    let secrets: Vec<&str> =
        real[..8].iter().map(|(_, value)| value.as_str()).chain([MARKER]).collect();
    wait_for_index(&admin, 2).await;
    scan(&user, &admin, [&real, &absent], &secrets).await;

    let object =
        owner.request("GET objects/a-hidden-vault/quarterly-report?meta").expect(200).await;
    assert_eq!(object.text("version"), fill("$version", &real));
    owner.request(&fill("GET content/$pin", &real)).expect(200).await;
    owner.request(&fill("POST content?upload=$upload", &real)).body("x").expect(201).await;
    assert_eq!(user.request("GET whoami").expect(200).await.json()["restricted"], true);
}

/// An unrestricted user can read any content whose CID they know.
#[tokio::test]
#[ignore = "long"]
async fn an_unrestricted_user_learns_no_cid_of_a_home_on_any_route() {
    let daemon = Daemon::start(&[]).await;
    let admin = User { daemon: &daemon, token: daemon.token.clone() };
    let owner = daemon.restricted("vault-owner").await;
    let user = daemon.restricted("eve").await;
    admin.request("PATCH users/eve").json(&json!({ "restricted": false })).expect(200).await;
    let home = owner.request("POST home").expect(200).await.text("bucket");
    let put = owner.request(&format!("PUT objects/{home}/diary.jpg")).body(MARKER);
    let object = put.expect(201).await;
    let cid = object.text("cid");
    // Earlier entries take precedence. The user knows every name, but only their own CIDs.
    let mut names: Names = vec![
        ("$bucket", home),
        ("$key", "diary.jpg".into()),
        ("$user", "vault-owner".into()),
        ("$version", object.text("version")),
        ("$their_upload", "$upload".into()),
    ];
    names.extend(["$root", "$leaf", "$pin"].map(|name| (name, "$own_root".to_owned())));
    names.extend(absent_names(&user, &admin, &mut Names::new()).await);
    wait_for_index(&admin, 2).await;
    scan(&user, &admin, [&names, &names], &[cid.as_str()]).await;
}
