//! Share links, as their creators and visitors use them.

use std::fs;

use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, eventually, share};
use super::policy_documents::{deny, document};
use super::zip::{entries, unzip};

const CREATE: &str = "POST /api/v1/shares";

fn get(daemon: &Daemon, path: &str, rest: &str) -> RequestBuilder {
    daemon.guest(&format!("GET {path}{rest}"))
}

fn as_browser(request: RequestBuilder) -> RequestBuilder {
    let client = Client::builder().no_proxy().redirect(Policy::none()).build().unwrap();
    RequestBuilder::from_parts(client, request.header("accept", "text/html").build().unwrap())
}

async fn succeed(request: RequestBuilder) {
    request.send().await.unwrap().error_for_status().unwrap();
}

async fn first_link(daemon: &Daemon) -> Value {
    daemon.admin("GET /api/v1/shares").expect(200).await.json()["shares"][0].clone()
}

#[tokio::test]
async fn a_file_link_serves_only_its_file_on_every_peer_and_leaves_no_secret_behind() {
    let daemon = Daemon::start(&[]).await;
    let other = daemon.add_peer("other").await;
    let cid = daemon.put("hidden/above/%3Cb%3E.txt", "0123456789").await;
    let path = share(&daemon, json!({ "bucket": "hidden", "key": "above/<b>.txt" })).await;
    let page = get(&other, &path, "?utm_source=mail").expect(200).await;
    assert!(page.body.contains("&#60;b&#62;.txt") && page.body.contains("10 B"), "{}", page.body);
    assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
    let part = get(&other, &path, "?download").header("range", "bytes=7-").expect(206).await;
    assert_eq!(part.body, "789");
    assert!(part.header("content-security-policy").starts_with("sandbox"));
    let outside = get(&other, &path, "?download").header("range", "bytes=10-").expect(416).await;
    let stale = get(&other, &path, "?download").header("if-match", "\"1\"").expect(412).await;
    for reply in [page, part, outside, stale] {
        assert_eq!(reply.header("referrer-policy"), "no-referrer");
        let text = format!("{} {:?}", reply.body.replace("aria-hidden", ""), reply.headers);
        assert!(!text.contains("hidden") && !text.contains("above"), "{text}");
    }
    for route in [format!("/ipfs/{cid}"), "/public/hidden/above/%3Cb%3E.txt".to_owned()] {
        get(&other, &route, "").expect(404).await;
    }

    let object = "/api/v1/objects/hidden/above/%3Cb%3E.txt";
    daemon.admin(&format!("DELETE {object}")).expect(200).await;
    let missing = get(&other, &path, "").expect(404).await.body;
    assert_eq!(first_link(&daemon).await["state"], "missing");
    daemon.admin(&format!("PUT {object}")).body("new").expect(201).await;
    assert_eq!(get(&other, &path, "?download").expect(404).await.body, missing);
    assert_eq!(first_link(&daemon).await["state"], "ended");

    let link = first_link(&other).await;
    assert_eq!(link["path"], path);
    let revoke = format!("DELETE /api/v1/shares/{}", link["id"].as_str().unwrap());
    daemon.admin(&revoke).expect(204).await;
    let body = json!({ "bucket": "hidden", "key": "", "expires_in_ms": 1 });
    let expired = share(&daemon, body).await;
    eventually("the expiry", async || {
        (first_link(&other).await["state"] == "expired").then_some(())
    })
    .await;
    for gone in [path.as_str(), expired.as_str(), "/s/0123456789abcdef0123456789abcdef"] {
        assert_eq!(get(&other, gone, "").expect(404).await.body, missing);
    }

    other.guest(&format!("DELETE {path}")).expect(405).await;
    let audit = daemon.admin("GET /api/v1/audit").expect(200).await.body;
    let metrics = other.admin("GET /metrics").expect(200).await.body;
    let log = fs::read_to_string(other.log_file()).unwrap();
    assert!(audit.contains("share.revoke") && log.contains("/s/{secret}"));
    assert!([audit, metrics, log].iter().all(|text| !text.contains(&path[3..])));
}

#[tokio::test]
async fn a_retry_returns_the_same_link() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/a", "a").await;
    let create = || {
        let request = daemon.admin(CREATE).header("x-shoal-request", "7".repeat(32));
        request.json(&json!({ "bucket": "box", "key": "a" })).expect(201)
    };
    assert_eq!(create().await.json(), create().await.json());
}

#[tokio::test]
async fn a_folder_link_reaches_only_its_prefix_and_only_what_its_creator_may_read() {
    let daemon = Daemon::start(&[]).await;
    for key in ["d/a", "d/sub/b", "d%2F..%2Fc", "d2/x", "top"] {
        daemon.put(&format!("box/{key}"), key).await;
    }
    let ann = daemon.restricted("ann").await;
    let grant = "/api/v1/grants/box/ann";
    succeed(daemon.admin(&format!("PUT {grant}")).json(&json!({ "access": "read" }))).await;
    let body = json!({ "bucket": "box", "key": "d/" });
    let path = ann.request("POST shares").json(&body).expect(201).await.text("path");
    assert_eq!(first_link(&daemon).await["path"], json!(null), "only its creator sees the URL");

    let page = get(&daemon, &path, "/").expect(200).await.body;
    for href in ["/a", "/sub/", "/..%2F"] {
        assert!(page.contains(&format!("href=\"{path}{href}\"")), "{href}: {page}");
    }
    let rest = get(&daemon, &path, "?after=a").expect(200).await.body;
    assert!(rest.contains("/sub/") && !rest.contains("/a\""), "{rest}");
    assert_eq!(get(&daemon, &path, "/..%2Fc?download").expect(200).await.body, "d%2F..%2Fc");
    for outside in ["/..%2Ftop", "/..%2Fd2%2Fx", "/%2Ftop", "/sub", "/missing/", "/%FF", "/%00"] {
        get(&daemon, &path, outside).expect(404).await;
    }
    assert_eq!(unzip(get(&daemon, &path, "/sub/?download")).await, entries(&[("b", "d/sub/b")]));
    daemon.guest(&format!("PUT {path}/new")).body("x").expect(403).await;

    let policy = document(&[deny("ann", "GetObject", "box/d/sub/b")]);
    succeed(daemon.admin("PUT /api/v1/buckets/box/policy").body(policy)).await;
    get(&daemon, &path, "/sub/b?download").expect(404).await;
    assert!(get(&daemon, &path, "/sub/").expect(200).await.body.contains("Not available"));
    let refused = get(&daemon, &path, "?download").expect(403).await.text("detail");
    assert_eq!(refused, "cannot archive \"sub/b\": access to it is denied");

    succeed(daemon.admin(&format!("DELETE {grant}"))).await;
    get(&daemon, &path, "/a?download").expect(404).await;
    assert_eq!(first_link(&daemon).await["state"], "denied");
}

#[tokio::test]
async fn a_password_unlocks_one_link_on_every_peer_and_guessing_is_throttled() {
    let daemon = Daemon::start(&[]).await;
    let other = daemon.add_peer("other").await;
    daemon.put("box/plans.txt", "content").await;
    let body = json!({ "bucket": "box", "key": "", "password": "open sesame" });
    let (path, second) = (share(&daemon, body.clone()).await, share(&daemon, body).await);
    let download = "/plans.txt?download";
    let challenge = get(&daemon, &path, download).expect(401).await;
    assert!(challenge.header("www-authenticate").starts_with("Basic"));
    let basic = get(&other, &path, download).basic_auth("", Some("open sesame"));
    assert_eq!(basic.expect(200).await.body, "content");

    let form = as_browser(get(&daemon, &path, "")).expect(200).await;
    assert!(form.body.contains("type=\"password\"") && !form.body.contains("plans"));
    as_browser(get(&daemon, &path, download)).expect(403).await;
    let submit = |form: &'static str| as_browser(daemon.guest(&format!("POST {path}")).body(form));
    let unlocked = submit("password=open+sesame&path=%2F%2Fexample.com").expect(303).await;
    assert_eq!(unlocked.header("location"), format!("{path}/%2F%2Fexample.com"));
    let attributes = format!("; Path={path}; Max-Age=86400; HttpOnly; SameSite=Lax");
    assert!(unlocked.header("set-cookie").ends_with(&attributes));
    get(&other, &path, download).header("cookie", unlocked.cookie()).expect(200).await;
    get(&other, &second, download).header("cookie", unlocked.cookie()).expect(401).await;

    for _ in 0..100 {
        let response = submit("password=guess").send().await.unwrap();
        assert!(!response.headers().contains_key("set-cookie"));
        if response.status() == 429 {
            return;
        }
        assert_eq!(response.status(), 403);
    }
    panic!("guessing was not throttled");
}

#[tokio::test]
async fn a_drop_box_adds_files_and_reveals_nothing() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/in/report.pdf", "the owner's").await;
    let path = share(&daemon, json!({ "bucket": "box", "key": "in/", "upload": {} })).await;
    assert!(!get(&daemon, &path, "").expect(200).await.body.contains("report"));
    for hidden in ["/report.pdf", "/report.pdf?download", "?download"] {
        get(&daemon, &path, hidden).expect(404).await;
    }
    let put = |name: &str| daemon.guest(&format!("PUT {path}/{name}")).body("a visitor's");
    put("report.pdf").header("content-type", "text/html").expect(204).await;
    for invalid in ["sub/a", "..%2Fa", ".profile", "a%0Ab"] {
        put(invalid).expect(400).await;
    }
    let head =
        "--edge\r\nContent-Disposition: form-data; name=\"file\"; filename=\"note.txt\"\r\n\r\n";
    let post = |end: &str| {
        let request = daemon.guest(&format!("POST {path}")).body(format!("{head}by form{end}"));
        as_browser(request.header("content-type", "multipart/form-data; boundary=edge"))
    };
    post("").expect(400).await;
    post("\r\n--edge--\r\n").expect(303).await;

    let listing = daemon.admin("GET /api/v1/objects/box").expect(200).await.json();
    assert_eq!(listing["objects"].as_array().unwrap().len(), 3);
    assert_eq!(listing["objects"][1]["content_type"], "application/pdf");
    for (name, content) in [
        ("note.txt", "by form"),
        ("report%20(2).pdf", "a visitor's"),
        ("report.pdf", "the owner's"),
    ] {
        let stored = daemon.admin(&format!("GET /api/v1/objects/box/in/{name}")).expect(200).await;
        assert_eq!(stored.body, content);
    }
}

#[tokio::test]
async fn concurrent_uploads_through_two_peers_share_one_limit() {
    let daemon = Daemon::start(&[]).await;
    let other = daemon.add_peer("other").await;
    succeed(daemon.admin("PUT /api/v1/buckets/box")).await;
    let body = json!({ "bucket": "box", "key": "", "upload": { "max_bytes": 3500 } });
    let path = share(&daemon, body).await;
    let put = |peer: &Daemon| peer.guest(&format!("PUT {path}/a"));
    put(&daemon).body("x".repeat(3501)).expect(413).await;
    let chunks = futures::stream::iter(["x".repeat(3000), "x".repeat(501)].map(Ok::<_, String>));
    put(&daemon).body(reqwest::Body::wrap_stream(chunks)).expect(413).await;

    let uploads = [&daemon, &other].repeat(4).into_iter();
    let uploads = uploads.map(|peer| put(peer).body("x".repeat(1000)).send());
    let responses = futures::future::try_join_all(uploads).await.unwrap();
    let mut statuses: Vec<u16> = responses.iter().map(|it| it.status().as_u16()).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [204, 204, 204, 413, 413, 413, 413, 413]);
    assert_eq!(daemon.admin("GET /api/v1/buckets/box").expect(200).await.json()["bytes"], 3000);

    succeed(daemon.admin("PATCH /api/v1/buckets/box").json(&json!({ "quota_bytes": 3000 }))).await;
    let over_quota = put(&other).body("x").expect(413).await.text("detail");
    assert_eq!(over_quota, "there is no room for this file");
}
