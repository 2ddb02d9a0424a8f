//! Errors, cursors, results of writes and logs reveal nothing that their reader may not read.

use serde_json::json;

use super::daemon::{Daemon, Expect};
use super::policy_documents::{allow, when};
use super::s3::start;
use super::s3_client::S3;

#[tokio::test]
async fn a_write_only_user_can_neither_get_nor_confirm_a_cid() {
    let (daemon, s3) = start(&[]).await;
    let ann = daemon.restricted("ann").await;
    let ann_s3 = S3::new(&daemon, "ann").await;
    let cid = daemon.put("box/a", "secret").await;
    let other_cid = daemon.put("box/b", "other").await;
    s3.put_policy("box", &[allow("ann", "Put* Delete*", "box/*")]).expect(204).await;
    for line in ["PUT objects/box/a", "DELETE objects/box/a"] {
        let reply = ann.request(line).header("if-none-match", "*").expect(412).await;
        assert!(!reply.body.contains(&cid), "{}", reply.body);
    }
    for change in [
        json!({ "op": "set" }),
        json!({ "op": "set", "tags": { "k": "v" } }),
        json!({ "op": "set", "metadata": { "k": "v" } }),
    ] {
        let reply = ann.request("POST objects/box/a").json(&change).expect(200).await;
        assert!(!format!("{:?} {}", reply.headers, reply.body).contains(&cid), "{change}");
        assert_eq!(reply.json()["size"], 0);
    }
    for guess in [cid, other_cid] {
        for request in [
            ann.request("PUT objects/box/a"),
            ann.request("DELETE objects/box/a"),
            ann.request("POST objects/box/a").json(&json!({ "op": "set" })),
            ann_s3.request("PUT /box/a").body("x"),
            ann_s3.request("DELETE /box/a"),
            daemon.guest("PUT /dav/box/a").bearer_auth(&ann.token).body("x"),
        ] {
            request.header("if-match", format!("\"{guess}\"")).expect(403).await;
        }
    }
}

#[tokio::test]
async fn a_conditional_write_does_not_tell_hidden_names_from_missing_ones() {
    let (daemon, s3) = start(&[]).await;
    let ann = daemon.restricted("ann").await;
    let ann_s3 = S3::new(&daemon, "ann").await;
    daemon.put("box/hidden", "secret").await;
    ann.request("PUT objects/own/a").body("x").expect(201).await;
    for condition in ["s3:ExistingObjectTag/owner", "s3:RequestObjectTag/owner"] {
        let own = when(allow("*", "*", "box/*"), "StringEquals", condition, "${aws:username}");
        s3.put_policy("box", &[own]).expect(204).await;
        for key in ["hidden", "missing"] {
            for request in [
                ann.request(&format!("PUT objects/box/{key}")).body("x"),
                ann.request(&format!("POST objects/box/{key}")).json(&json!({ "op": "set" })),
                ann_s3.request(&format!("PUT /box/{key}")).body("x"),
                daemon.guest(&format!("PUT /dav/box/{key}")).bearer_auth(&ann.token).body("x"),
            ] {
                request.header("if-none-match", "*").expect(403).await;
            }
            let copy = daemon.guest("COPY /dav/own/a").bearer_auth(&ann.token);
            let copy = copy.header("destination", format!("/dav/box/{key}"));
            copy.header("overwrite", "F").expect(403).await;
        }
    }
}

#[tokio::test]
async fn listing_rights_reveal_neither_deeper_keys_nor_history() {
    let daemon = Daemon::start(&[]).await;
    let s3 = S3::new(&daemon, "admin").await;
    let ann = daemon.restricted("ann").await;
    for key in ["a/secret", "b/secret", "c/secret"] {
        daemon.put(&format!("box/{key}"), key).await;
        daemon.admin(&format!("DELETE /api/v1/objects/box/{key}")).expect(200).await;
    }
    let one_level = when(allow("ann", "List*", "box"), "StringEquals", "s3:delimiter", "/");
    s3.put_policy("box", &[when(one_level, "StringEquals", "s3:prefix", "")]).expect(204).await;
    let mut after = Some(String::new());
    for folder in ["a/", "b/", "c/"] {
        let line = format!("GET trash/box?delimiter=/&limit=1&after={}", after.unwrap());
        let page = ann.request(&line).expect(200).await;
        assert!(!page.body.contains("secret"), "{}", page.body);
        assert_eq!(page.json()["prefixes"], json!([folder]));
        after = page.json()["next"].as_str().map(str::to_owned);
    }
    assert_eq!(after, None);

    s3.put_policy("box", &[allow("ann", "ListBucket", "box")]).expect(204).await;
    let reply = ann.request("GET objects/box/a/secret").expect(404).await;
    assert!(reply.body.contains("does not exist"), "{}", reply.body);
}

#[tokio::test]
async fn an_allow_for_others_reveals_neither_owner_nor_quota() {
    let (daemon, s3) = start(&[]).await;
    let eve = daemon.restricted("eve").await;
    let quota = json!({ "quota_bytes": 987_654_321 });
    daemon.admin("PATCH /api/v1/buckets/box").json(&quota).expect(200).await;
    let read = || allow("*", "GetObject", "box/*");
    for (statement, status, is_shown) in [
        (when(read(), "StringEquals", "aws:username", "eve"), 200, true),
        (when(read(), "StringEquals", "aws:username", "ann"), 404, false),
        (when(read(), "IpAddress", "aws:SourceIp", "192.0.2.0/24"), 404, false),
        (allow("eve", "ListAllMyBuckets", "*"), 404, false),
        (read(), 200, false),
    ] {
        s3.put_policy("box", &[statement]).expect(204).await;
        let shown = eve.request("GET buckets/box").expect(status).await.body;
        let taken = eve.request("PUT buckets/box").expect(409).await.body;
        let found = [shown.contains("admin"), shown.contains("987654321"), taken.contains("admin")];
        assert_eq!(found, [is_shown; 3], "{shown} {taken}");
    }
}

#[tokio::test]
async fn the_secret_of_a_misdirected_link_is_not_logged() {
    let (daemon, s3) = start(&[]).await;
    daemon.put("box/a", "shared").await;
    let link = daemon.admin("POST /api/v1/shares").json(&json!({ "bucket": "box", "key": "a" }));
    let path = link.expect(201).await.text("path");
    let secret = path.strip_prefix("/s/").unwrap();
    for start in ["GET //s/", "GET /S/", "GET /s//", "GET /s%2F", "GET /console/s/", "DELETE /s/"] {
        daemon.guest(&format!("{start}{secret}")).send().await.unwrap();
    }
    s3.anonymous(&format!("GET {path}")).send().await.unwrap();
    daemon.guest("GET /last-request").expect(404).await;
    daemon.log_line("/last-request").await;
    let log = std::fs::read_to_string(daemon.log_file()).unwrap();
    assert!(log.contains("//s/{secret}") && !log.contains(secret), "{log}");
}
