//! Shares with people in the native API and S3. The permission table covers each route's status.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::content_search::{set_indexed, wait_for_hits};
use super::daemon::{Daemon, Expect, User, eventually};
use super::people::set_list_people;
use super::policy_documents::deny;
use super::s3_client::S3;
use super::trash::shoal;

/// Shares `BUCKET/KEY` with a user, and returns the id.
pub(super) async fn share(giver: &User<'_>, name: &str, user: &str, access: &str) -> String {
    let (bucket, key) = name.split_once('/').unwrap();
    let body = json!({ "bucket": bucket, "key": key, "user": user, "access": access });
    giver.request("POST file-grants").json(&body).expect(200).await.text("id")
}

/// Creates `ann`, whose bucket `box` has private names that start like those she will share.
pub(super) async fn owner(daemon: &Daemon) -> User<'_> {
    let ann = daemon.restricted("ann").await;
    for key in ["all/trip/a.txt", "all/trip-secret/b.txt", "plan.txt", "plan.txt-secret.txt"] {
        put(&ann, key).await;
    }
    ann
}

async fn put(user: &User<'_>, key: &str) {
    user.request(&format!("PUT objects/box/{key}")).body(format!("walrus {key}")).expect(201).await;
}

async fn rename(user: &User<'_>, from: &str, to: &str) {
    let body = json!({ "op": "move", "from": { "bucket": "box", "key": from } });
    user.request(&format!("POST objects/box/{to}")).json(&body).expect(200).await;
}

async fn get(user: &User<'_>, path: &str) -> Value {
    user.request(&format!("GET {path}")).expect(200).await.json()
}

fn keys(rows: &Value) -> Vec<&str> {
    let rows = rows.as_array().unwrap();
    let mut keys: Vec<_> = rows.iter().map(|row| row["key"].as_str().unwrap()).collect();
    keys.sort_unstable();
    keys
}

#[tokio::test]
async fn a_share_is_changed_moved_and_revoked() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    for (mut body, status) in [
        (json!({ "key": "all/trip/" }), 400),
        (json!({ "key": "all/trip/", "user": "bob", "group": "team" }), 400),
        (json!({ "key": "", "user": "bob" }), 400),
        (json!({ "key": "all/trip/", "user": "nobody" }), 404),
        (json!({ "key": "nothing/", "user": "bob" }), 404),
    ] {
        body["bucket"] = "box".into();
        body["access"] = "read".into();
        ann.request("POST file-grants").json(&body).expect(status).await;
    }
    assert_eq!(get(&ann, "buckets/box").await["objects"], 4);
    let typo = json!({ "bucket": "box", "key": "plan.txt", "user": "bop", "access": "read" });
    let refusal = ann.request("POST file-grants").json(&typo).expect(404).await.body;
    assert!(refusal.contains("user bop does not exist; check the spelling"), "{refusal}");

    let id = share(&ann, "box/all/trip/", "bob", "read").await;
    assert_eq!(share(&ann, "box/all/trip/", "bob", "write").await, id);
    let given = get(&ann, "file-grants?bucket=box&key=all/trip/a.txt").await;
    assert_eq!(keys(&given["grants"]), ["all/trip/"]);
    assert_eq!(get(&ann, "file-grants?bucket=box&key=plan.txt").await["grants"], json!([]));

    rename(&ann, "all/trip/a.txt", "tour/a.txt").await;
    assert_eq!(get(&bob, "shared").await["shared"][0]["moving"], true);
    rename(&ann, "all/trip/", "tour/").await;
    bob.request("GET objects/box?prefix=all/trip/").expect(404).await;
    let moved = json!({ "bucket": "box", "from": "all/trip/", "to": "tour/" });
    ann.request("POST shares/follow").json(&moved).expect(204).await;
    let expected = json!([{ "id": id, "name": "tour", "bucket": "box", "key": "tour/",
        "kind": "folder", "access": "write", "owner": "ann", "moving": false }]);
    assert_eq!(get(&bob, "shared").await["shared"], expected);

    bob.request("DELETE objects/box/tour/a.txt").expect(200).await;
    assert_eq!(keys(&get(&bob, "objects/box?prefix=tour/").await["objects"]), ["tour/"]);
    ann.request(&format!("DELETE file-grants/{id}")).expect(204).await;
    bob.request("GET objects/box?prefix=tour/").expect(404).await;
    assert_eq!(get(&bob, "shared").await["shared"], json!([]));
}

#[tokio::test]
async fn a_recipient_sees_nothing_beside_the_share() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    share(&ann, "box/all/trip/", "bob", "write").await;
    share(&ann, "box/plan.txt", "bob", "write").await;
    for route in ["objects", "trash", "changes", "unreadable", "public-versions", "zip"] {
        let inside = bob.request(&format!("GET {route}/box?prefix=all/trip/")).expect(200).await;
        assert!(!inside.body.contains("secret"), "{route}");
        bob.request(&format!("GET {route}/box?prefix=all/")).expect(403).await;
    }
    let s3 = S3::new(&daemon, "bob").await;
    for prefix in ["", "all%2F", "all%2Ftrip", "plan"] {
        bob.request(&format!("GET objects/box?delimiter=/&prefix={prefix}")).expect(403).await;
        s3.request(&format!("GET /box?prefix={prefix}")).expect(403).await;
    }
    s3.request("GET /box?prefix=plan.txt").expect(403).await;
    bob.request("GET changes/box?prefix=plan.txt").expect(403).await;
    assert_eq!(keys(&get(&bob, "objects/box?prefix=plan.txt").await["objects"]), ["plan.txt"]);
    assert_eq!(keys(&get(&bob, "versions/box/plan.txt").await["versions"]), ["plan.txt"]);

    let website = json!({ "IndexDocument": { "Suffix": "index.html" } });
    let configured = ann.request("PUT buckets/box/website").json(&website).send().await;
    assert!(configured.unwrap().status().is_success());
    let bucket = get(&bob, "buckets/box").await;
    assert_eq!(
        json!([bucket["objects"], bucket["bytes"], bucket["website"]]),
        json!([0, 0, false])
    );

    let feed = "changes/box?prefix=all/trip/&wait_ms=0";
    let cursor = bob.request(&format!("GET {feed}")).expect(200).await.text("cursor");
    rename(&ann, "all/trip/a.txt", "all/trip-secret/moved.txt").await;
    rename(&ann, "all/trip-secret/b.txt", "all/trip/b.txt").await;
    let page = get(&bob, &format!("{feed}&cursor={cursor}")).await;
    assert_eq!(keys(&page["changes"]), ["all/trip/a.txt", "all/trip/b.txt"]);
    assert!(!page.to_string().contains("secret"), "{page}");
}

#[tokio::test]
async fn a_search_covers_exactly_the_shared_files() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    // The second share is inside the first, and must not count twice.
    for name in ["box/all/trip/", "box/all/trip/a.txt"] {
        share(&ann, name, "bob", "read").await;
    }
    let id = share(&ann, "box/plan.txt", "bob", "read").await;
    set_indexed(&daemon, "box", true).await;
    let all = ["all/trip-secret/b.txt", "all/trip/a.txt", "plan.txt", "plan.txt-secret.txt"];
    for word in ["walrus", "txt"] {
        wait_for_hits(&daemon, word, &all).await;
        let found = get(&bob, &format!("search?q={word}")).await;
        assert_eq!(keys(&found["hits"]), ["all/trip/a.txt", "plan.txt"]);
        assert_eq!(found["total"], 2);
        assert!(!found.to_string().contains("secret"), "{found}");
    }
    assert_eq!(get(&bob, "search?q=secret").await["total"], 0);
    for (method, total) in [("PUT", 1), ("DELETE", 2)] {
        bob.request(&format!("{method} shared/{id}/hidden")).expect(204).await;
        assert_eq!(get(&bob, "search?q=walrus").await["total"], total);
        assert_eq!(get(&bob, "shared").await["shared"][1]["hidden"] == true, total == 1);
        bob.request("GET objects/box/plan.txt").expect(200).await;
    }
    ann.request(&format!("DELETE file-grants/{id}")).expect(204).await;
    assert_eq!(keys(&get(&bob, "search?q=walrus").await["hits"]), ["all/trip/a.txt"]);
}

#[tokio::test]
async fn suggestions_name_only_contacts_and_a_group_share_reaches_its_members() {
    let daemon = Daemon::start(&[]).await;
    set_list_people(&daemon, false).await;
    let ann = owner(&daemon).await;
    let bea = daemon.restricted("bea").await;
    for (user, group) in [("ben", "band"), ("bob", "board")] {
        daemon.restricted(user).await;
        daemon.admin("POST /api/v1/groups").json(&json!({ "name": group })).expect(201).await;
    }
    for member in ["ann", "bea"] {
        daemon.admin(&format!("PUT /api/v1/groups/band/members/{member}")).expect(204).await;
    }
    share(&ann, "box/plan.txt", "ben", "read").await;
    let contacts = json!({ "users": ["bea", "ben"], "groups": ["band"] });
    assert_eq!(get(&ann, "people").await, contacts);
    assert_eq!(get(&ann, "people?prefix=B").await, contacts);
    assert_eq!(get(&ann, "people?prefix=bo").await, json!({ "users": [], "groups": [] }));
    assert_eq!(get(&ann, "people?prefix=bob").await["users"], json!(["bob"]));

    let body = json!({ "bucket": "box", "key": "plan.txt", "group": "band", "access": "read" });
    ann.request("POST file-grants").json(&body).expect(200).await;
    let next = ann.request("GET file-grants?limit=1").expect(200).await.text("next");
    assert_eq!(get(&ann, &format!("file-grants?after={next}")).await["grants"][0]["group"], "band");
    bea.request("GET objects/box/plan.txt").expect(200).await;
    daemon.admin("DELETE /api/v1/groups/band/members/bea").expect(204).await;
    bea.request("GET objects/box/plan.txt").expect(404).await;
}

#[tokio::test]
async fn each_granted_bucket_is_listed_once_with_its_highest_access() {
    let daemon = Daemon::start(&[]).await;
    let (ann, bob) = (owner(&daemon).await, daemon.restricted("bob").await);
    assert_eq!(get(&bob, "shared").await, json!({ "shared": [] }));
    daemon.admin("POST /api/v1/groups").json(&json!({ "name": "band" })).expect(201).await;
    for member in ["ann", "bob"] {
        daemon.admin(&format!("PUT /api/v1/groups/band/members/{member}")).expect(204).await;
    }
    for (grantee, access, listed) in [
        ("bob", "read", json!({ "bucket": "box", "owner": "ann", "access": "read" })),
        (
            "@band",
            "write",
            json!({ "bucket": "box", "owner": "ann", "access": "write", "group": "band" }),
        ),
        ("bob", "write", json!({ "bucket": "box", "owner": "ann", "access": "write" })),
    ] {
        let grant = ann.request(&format!("PUT grants/box/{grantee}"));
        grant.json(&json!({ "access": access })).expect(200).await;
        assert_eq!(get(&bob, "shared").await, json!({ "shared": [], "buckets": [listed] }));
    }
    assert_eq!(get(&ann, "shared").await, json!({ "shared": [] }));
}

#[tokio::test]
async fn a_move_does_not_make_a_file_recent() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    put(&ann, "old/a.bin").await;
    let saved = get(&ann, "objects/box/old/a.bin?meta").await["modified"].clone();
    eventually("a later save", async || {
        ann.request("PUT objects/box/b.bin").body("b").send().await.unwrap();
        (get(&ann, "objects/box/b.bin?meta").await["modified"] != saved).then_some(())
    })
    .await;
    rename(&ann, "old/a.bin", "new/a.bin").await;
    let hits = eventually("the moved file", async || {
        let hits = get(&ann, "search?q=size:>0&mode=best&local=true").await["hits"].take();
        (keys(&hits) == ["b.bin", "new/a.bin"]).then_some(hits)
    })
    .await;
    assert!(hits[0]["key"] == "b.bin" && hits[1]["modified"] == saved, "{hits}");
}

#[tokio::test]
async fn only_an_editor_learns_that_a_file_was_deleted() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    S3::new(&daemon, "ann")
        .await
        .request("PUT /box?versioning=")
        .body(versioning)
        .expect(200)
        .await;
    let s3 = S3::new(&daemon, "bob").await;
    for (access, reason) in [("read", "gone does not exist"), ("write", "gone was deleted")] {
        share(&ann, "box/all/trip/", "bob", access).await;
        put(&ann, "all/trip/gone").await;
        ann.request("DELETE objects/box/all/trip/gone").expect(200).await;
        let reply = bob.request("GET objects/box/all/trip/gone").expect(404).await;
        assert!(reply.body.contains(reason), "{access}: {}", reply.body);
        let reply = s3.request("GET /box/all/trip/gone").expect(404).await;
        assert_eq!(reply.headers.contains_key("x-amz-delete-marker"), access == "write");
    }
}

#[tokio::test]
async fn no_route_shows_an_editor_what_was_deleted_before_the_share() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let s3 = S3::new(&daemon, "bob").await;
    put(&ann, "all/trip/secret").await;
    let old = ann.request("GET objects/box/all/trip/secret?meta").expect(200).await;
    let [version, cid, at] = ["version", "cid", "modified"].map(|field| old.text(field));
    let owners = S3::new(&daemon, "ann").await;
    let listed = owners.request("GET /box?prefix=all%2Ftrip%2Fs&versions=").expect(200).await;
    let by_id = format!("/box/all/trip/secret?versionId={}", listed.elements("VersionId")[0]);
    ann.request("DELETE objects/box/all/trip/secret").expect(200).await;
    share(&ann, "box/all/trip/", "bob", "write").await;
    let since = ann.request("PUT objects/box/clock").body("x").expect(201).await.text("modified");
    bob.request("DELETE objects/box/all/trip/a.txt").expect(200).await;

    for listing in [
        bob.request("GET trash/box?prefix=all/trip/&limit=1"),
        bob.request(&format!("GET restore-plan/box?prefix=all/trip/&limit=1&at={since}")),
        s3.request("GET /box?prefix=all%2Ftrip%2F&versions="),
    ] {
        let body = listing.expect(200).await.body;
        assert!(body.contains("a.txt") && !body.contains("secret"), "{body}");
    }
    let key = "all/trip/secret";
    let by_cid = bob.request(&format!("GET blocks/{cid}")).header("x-shoal-version", &version);
    for request in [
        bob.request(&format!("GET versions/box/{key}")),
        bob.request(&format!("GET objects/box/{key}?version={version}")),
        bob.request(&format!("GET restore-plan/box?prefix=all/trip/&at={at}")),
        bob.request("POST trash/box").json(&json!({ "op": "revert", "key": key, "at": at })),
        bob.request("POST trash/box")
            .json(&json!({ "op": "restore", "key": key, "version": version })),
        by_cid.header("x-shoal-object", format!("box/{key}")),
        s3.request(&format!("GET {by_id}")),
        s3.with("PUT /box/all/trip/copy", &[("x-amz-copy-source", &by_id)]),
    ] {
        assert!(!request.expect(404).await.body.contains("was deleted"));
    }
}

#[tokio::test]
async fn a_listing_skips_a_bounded_amount_of_hidden_history() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let s3 = S3::new(&daemon, "bob").await;
    for _ in 0..15 {
        put(&ann, "all/old").await;
        ann.request("DELETE objects/box/all/old").expect(200).await;
    }
    share(&ann, "box/all/", "bob", "write").await;
    // An expensive policy lowers the bound to about 20 rows.
    let slow = deny("*", "*", &vec![format!("box/*{}x*", "?".repeat(500)); 37].join(" "));
    S3::new(&daemon, "ann").await.put_policy("box", &[slow]).expect(204).await;
    for listing in
        [bob.request("GET versions/box/all/old"), s3.request("GET /box?prefix=all%2F&versions=")]
    {
        assert!(listing.expect(403).await.body.contains("smaller folder"));
    }
    s3.request("GET /box?prefix=all%2Ftrip%2F&versions=").expect(200).await;
    s3.request("HEAD /box/all/old").expect(404).await;
    bob.request("GET objects/box/all/old").expect(404).await;
}

#[tokio::test]
async fn a_handover_resumes_and_keeps_a_share_that_has_no_trash() {
    let daemon = Daemon::start(&[]).await;
    let ann = owner(&daemon).await;
    let bob = daemon.restricted("bob").await;
    let heir = daemon.restricted("heir").await;
    S3::new(&daemon, "ann").await.request("PUT /plain").expect(200).await;
    daemon.put("plain/f", "x").await;
    share(&ann, "plain/f", "bob", "write").await;
    assert_eq!(get(&ann, "file-grants").await["grants"][0]["no_trash"], true);
    let hand_over = |to| daemon.admin("POST /api/v1/users/ann/handover").json(&json!({ "to": to }));
    hand_over("typo").expect(404).await;
    hand_over("ann").expect(400).await;
    for (buckets, status) in [(1, 507), (2, 200)] {
        let quota = json!({ "quota_buckets": buckets });
        daemon.admin("PATCH /api/v1/users/heir/quota").json(&quota).expect(200).await;
        hand_over("heir").expect(status).await;
        heir.request("GET objects/box/plan.txt").expect(200).await;
        bob.request("GET objects/plain/f").expect(200).await;
    }
    daemon.admin("GET /api/v1/users/ann/shares").expect(404).await;
}

#[tokio::test]
async fn an_upload_to_a_drop_box_outlasts_a_handover_unless_its_user_was_disabled() {
    for (is_disabled, status) in [(false, 200), (true, 404)] {
        let daemon = Daemon::start(&[]).await;
        let ann = owner(&daemon).await;
        let link = json!({ "bucket": "box", "key": "in/", "upload": {} });
        let path = ann.request("POST shares").json(&link).expect(201).await.text("path");
        let address = daemon.address("daemon started", "http").await;
        let mut upload = TcpStream::connect(address).await.unwrap();
        let headers = "host: h\r\ncontent-length: 1\r\nexpect: 100-continue\r\nconnection: close";
        upload
            .write_all(format!("PUT {path}/a HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes())
            .await
            .unwrap();
        upload.read_u8().await.unwrap();

        if is_disabled {
            daemon.admin("POST /api/v1/users/ann/disable").expect(200).await;
        }
        let request =
            daemon.admin("POST /api/v1/users/ann/handover").json(&json!({ "to": "admin" }));
        assert_eq!(request.expect(200).await.json()["was_disabled"] == true, is_disabled);
        upload.write_all(b"x").await.unwrap();
        upload.read_to_end(&mut Vec::new()).await.unwrap();
        let stored = daemon.admin("GET /api/v1/objects/box/in/a").expect(status).await;
        assert_eq!(stored.body == "x", !is_disabled);
    }
}

#[tokio::test]
async fn a_share_and_a_grant_each_name_the_command_that_does_the_other() {
    let daemon = Daemon::start(&[]).await;
    daemon.restricted("ann").await;
    daemon.put("lab/docs/plan", "plan").await;
    for (access, granted, shared) in [("read", " --read", ""), ("write", " --write", " --write")] {
        let share = json!({ "bucket": "lab", "key": "", "user": "ann", "access": access });
        for (line, body, command) in [
            ("POST /api/v1/file-grants", share, format!("grant lab --user=ann{granted}")),
            (
                "PUT /api/v1/grants/lab%2Fdocs%2F/ann",
                json!({ "access": access }),
                format!("share create lab/docs/ --user=ann{shared}"),
            ),
        ] {
            let detail = daemon.admin(line).json(&body).expect(400).await.text("detail");
            assert!(detail.ends_with(&format!("`shoal {command}`")), "{detail}");
            shoal(&daemon, &command, 0).await;
        }
    }
}
