//! With `--stale-reads true`, a lone survivor serves every read.

use rustix::process::Signal;
use serde_json::json;

use super::content_search::{set_indexed, wait_for_hits};
use super::daemon::{Daemon, Expect};
use super::s3_client::S3;

const STALE: &str = "x-shoal-stale";

/// S3 reads, and the subresources of the bucket `box` and its object `a`.
const S3_READS: [&str; 20] = [
    "GET /",
    "HEAD /box",
    "GET /box",
    "GET /box?list-type=2",
    "GET /box?versions=",
    "GET /box?uploads=",
    "GET /box?location=",
    "GET /box?versioning=",
    "GET /box?acl=",
    "GET /box?cors=",
    "GET /box?lifecycle=",
    "GET /box?tagging=",
    "GET /box?object-lock=",
    "HEAD /box/a",
    "GET /box/a",
    "GET /box/a?acl=",
    "GET /box/a?attributes=",
    "GET /box/a?tagging=",
    "GET /box/a?retention=",
    "GET /box/a?legal-hold=",
];

/// Returns a request for every GET route of the API description, so new routes are covered too.
async fn native_reads(daemon: &Daemon, file: &str, time: &str) -> Vec<String> {
    let description = daemon.admin("GET /openapi.json").expect(200).await.json();
    let tokens = daemon.admin("GET /api/v1/tokens").expect(200).await.json();
    let token = tokens["tokens"][0]["id"].as_str().unwrap();
    daemon.put("open/old/a", "a").await;
    daemon.admin("PUT /api/v1/buckets/open/public").expect(200).await;
    daemon.put("open/a", "a").await;
    let delete = json!({ "op": "delete", "folder": { "bucket": "open", "prefix": "old/" } });
    let operation = daemon.admin("POST /api/v1/operations?wait_ms=20000").json(&delete);
    let operation = format!("operations/{}", operation.expect(200).await.text("id"));
    let paths = description["paths"].as_object().unwrap().iter();
    // Readiness keeps reporting the lost quorum.
    let paths = paths.filter(|(path, methods)| methods.get("get").is_some() && *path != "/readyz");
    let lines = paths.map(|(path, _)| {
        let values = [
            ("operations/{id}", operation.as_str()),
            (
                "/public/{bucket}/",
                if path.ends_with('/') { "/public/open/" } else { "/public/box/" },
            ),
            ("{bucket}", "box"),
            ("{name}", "box"),
            ("{cluster}", "ann"),
            ("{key}", "a"),
            ("{cid}", file),
            ("{path}", ""),
            ("{id}", token),
        ];
        let path = values
            .iter()
            .fold(path.replace('*', ""), |path, (name, value)| path.replace(name, value));
        let path = path.replace("thumbnails/box/a", "thumbnails/box/photo");
        let path = path.replace("text/box/a", "text/box/note.txt");
        assert!(!path.contains('{'), "add a value for the parameter of {path}");
        let query = match path.as_str() {
            "/api/v1/restore-plan/box" => &format!("?at={time}"),
            "/api/v1/renamed/box" => "?prefix=old/",
            "/api/v1/whereabouts/box/a" => "?version=1",
            "/api/v1/room/box/a" => "?size=1",
            _ if path.ends_with("/search") => "?q=a",
            _ => "",
        };
        format!("GET {path}{query}")
    });
    lines.chain(["GET /".to_owned()]).collect()
}

#[tokio::test]
#[ignore = "long"]
async fn every_read_works_on_a_lone_survivor() {
    let a0 = Daemon::start(&["--name", "a0", "--stale-reads", "true"]).await;
    let others = [a0.add_peer("a1").await, a0.add_peer("a2").await];
    a0.wait_for_three_voters().await;
    let file = a0
        .admin("PUT /api/v1/objects/box/a?public=true")
        .body("content")
        .expect(201)
        .await
        .text("cid");
    let photo = include_bytes!("../fixtures/images/baseline.jpg").to_vec();
    let photo = a0.admin("PUT /api/v1/objects/box/photo").body(photo).expect(201).await;
    a0.put("box/note.txt", "a walrus").await;
    set_indexed(&a0, "box", true).await;
    wait_for_hits(&a0, "walrus", &["note.txt"]).await;
    let s3 = S3::new(&a0, "admin").await;
    s3.with("PUT /box/a?acl=", &[("x-amz-acl", "public-read")]).expect(200).await;
    let id = s3.request("POST /box/parts?uploads=").expect(200).await.elements("UploadId").concat();
    let lock = json!({ "op": "acquire", "owner": "test", "ttl_ms": 600_000 });
    a0.admin("POST /api/v1/locks/box").json(&lock).expect(200).await;
    let reader = a0.restricted("box").await;
    a0.admin("POST /api/v1/groups").json(&json!({ "name": "box" })).expect(201).await;
    let ann = Daemon::start(&[]).await;
    ann.admin("PUT /api/v1/objects/box/b.txt?public=true").body("narwhal").expect(201).await;
    let invited = ann.admin("POST /api/v1/friend-invites").json(&json!({})).expect(201).await;
    let friend = json!({ "ticket": invited.text("ticket"), "name": "ann" });
    a0.admin("POST /api/v1/friends").json(&friend).expect(201).await;
    let follow = json!({ "cluster": "ann", "from": "box/", "to": "copy/", "max_bytes": 99 });
    a0.admin("POST /api/v1/follows").json(&follow).expect(201).await;
    set_indexed(&a0, "copy", true).await;
    wait_for_hits(&a0, "narwhal", &["b.txt"]).await;
    let lines = native_reads(&a0, &file, &photo.text("modified")).await;
    assert!(lines.len() > 30, "{lines:?}");
    let list_parts = format!("GET /box/parts?uploadId={id}");

    let read_all = async |is_stale: bool| {
        let session = a0.sign_in(&a0.token).expect(200).await;
        let mut requests = Vec::new();
        for line in &lines {
            requests.extend([
                (format!("admin {line}"), a0.admin(line)),
                (format!("session {line}"), a0.guest(line).header("cookie", session.cookie())),
                (format!("restricted {line}"), a0.guest(line).bearer_auth(&reader.token)),
                (format!("anonymous {line}"), a0.guest(line)),
            ]);
        }
        for line in S3_READS.into_iter().chain([list_parts.as_str()]) {
            let request = s3.with(line, &[("x-amz-object-attributes", "ETag")]);
            let anonymous = s3.anonymous(line).header("origin", "https://example.net");
            requests.extend([
                (format!("S3 {line}"), request),
                (format!("anonymous S3 {line}"), anonymous),
            ]);
        }
        let mut statuses = Vec::new();
        for (name, request) in requests {
            let response = request.send().await.unwrap();
            let (status, is_marked) = (response.status(), response.headers().contains_key(STALE));
            assert!(!name.starts_with("admin") || status.is_success(), "{name}: {status}");
            assert!(is_stale || !is_marked, "{name} is marked stale despite a quorum");
            // Finishing the body frees the slot of a backup. The event stream has no end.
            if !name.ends_with("/events") {
                response.bytes().await.unwrap();
            }
            statuses.push((name, status));
        }
        statuses
    };
    let with_quorum = read_all(false).await;
    others.iter().for_each(|peer| peer.signal(Signal::KILL));
    for (stale, expected) in read_all(true).await.iter().zip(&with_quorum) {
        assert_eq!(stale, expected);
    }

    for request in [
        a0.admin("GET /api/v1/objects/box/a"),
        a0.guest("GET /public/box/a"),
        a0.guest(&format!("GET /ipfs/{file}")),
        s3.request("GET /box/a"),
        s3.anonymous("GET /box/a"),
    ] {
        let reply = request.expect(200).await;
        assert_eq!((reply.body.as_str(), reply.header(STALE)), ("content", "true"));
    }
    a0.guest("GET /api/v1/buckets").bearer_auth("wrong").expect(401).await;
    tokio::join!(
        a0.admin("DELETE /api/v1/objects/box/a").expect(503),
        s3.request("DELETE /box/a").expect(503),
    );
}
