//! Request headers are honoured or rejected, and stored bytes are private and inert.

use super::daemon::{Daemon, Expect};

const PAST: &str = "Sat, 01 Jan 2000 00:00:00 GMT";

/// Returns every authenticated route that serves the bytes of `box/f`.
fn read_routes(cid: &str) -> [String; 3] {
    ["objects/box/f".to_owned(), format!("content/{cid}"), format!("blocks/{cid}")]
        .map(|path| format!("GET /api/v1/{path}"))
}

#[tokio::test]
async fn every_write_rejects_headers_that_it_cannot_honour() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/f", "original").await;
    let document = daemon.admin("GET /openapi.json").expect(200).await.json();
    let mut routes = vec!["PUT /api/v1/objects/box/f".to_owned()];
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = ["put", "post", "patch", "delete"]
            .into_iter()
            .filter(|method| item[method].is_object());
        routes.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    assert!(routes.len() > 20, "{routes:?}");
    for route in routes {
        for (name, value, status) in [
            ("Content-Range", "bytes 4-7/8", 400),
            ("Range", "bytes=4-7", 400),
            ("If-Range", "\"1\"", 400),
            ("If-Modified-Since", PAST, 400),
            ("If-Unmodified-Since", PAST, 400),
            ("Content-Encoding", "identity, gzip", 415),
            ("content-digest", "crc32c=:AAAAAA==:", 400),
            ("content-md5", "AAAA", 400),
            ("trailer", "Content-Digest", 400),
        ] {
            let reply = daemon.admin(&route).header(name, value).body("tail").expect(status).await;
            assert!(reply.body.contains(name), "{route}: {}", reply.body);
        }
    }
    assert_eq!(daemon.admin("GET /api/v1/objects/box/f").expect(200).await.body, "original");
}

#[tokio::test]
async fn a_body_that_fails_its_digest_changes_nothing() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/f", "original").await;
    let put = "PUT /api/v1/objects/box/f";
    for (name, digest_of_hello) in [
        (
            "content-digest",
            "unixsum=:AA==:, sha-256=:LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=:",
        ),
        (
            "repr-digest",
            "sha-512=:m3HSJL1i83hdltRq0+o9czGb+8KJDKra4t/3JRlnPKcjI8PZm6XBHXx6zG4UuMXaDEZjR1wuXDre9G9zvN7AQw==:",
        ),
        ("digest", "SHA-256=LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ="),
        ("content-md5", "XUFAKrxLKna5cZ2REBfFkg=="),
    ] {
        let request = |route| daemon.admin(route).header(name, digest_of_hello);
        request(put).body("hello").expect(200).await;
        for route in [put, "PATCH /api/v1/objects/box/f?append", "POST /api/v1/content"] {
            for body in [String::new(), "jello".to_owned(), "x".repeat(1 << 20)] {
                let reply = request(route).body(body).expect(400).await;
                assert!(reply.body.contains("does not match"), "{}", reply.body);
            }
        }
        request("POST /api/v1/users").json(&serde_json::json!({ "name": "u" })).expect(400).await;
        assert_eq!(daemon.admin("GET /api/v1/objects/box/f").expect(200).await.body, "hello");
    }
    assert!(daemon.admin("GET /api/v1/content").expect(200).await.json()["objects"][0].is_null());
}

#[tokio::test]
async fn a_body_with_another_cid_changes_nothing() {
    let daemon = Daemon::start(&[]).await;
    let long = "x".repeat(3 << 20);
    for content in ["hello", &long] {
        let cid = daemon.put(&format!("box/{}", content.len()), content).await;
        let put = format!("PUT /api/v1/objects/box/f?cid={cid}");
        daemon.admin(&put).body(content.to_owned()).expect(201).await;
        for route in [put, format!("POST /api/v1/content?cid={cid}")] {
            for body in [String::new(), format!("y{}", &content[1..])] {
                let reply = daemon.admin(&route).body(body).expect(400).await;
                assert!(reply.body.contains(&format!("instead of {cid}")), "{}", reply.body);
            }
        }
        assert!(daemon.admin("GET /api/v1/objects/box/f").expect(200).await.body == content);
        daemon.admin("DELETE /api/v1/objects/box/f").expect(200).await;
    }
    daemon.admin("PUT /api/v1/objects/box/f?cid=x").body("hello").expect(400).await;
    assert!(daemon.admin("GET /api/v1/content").expect(200).await.json()["objects"][0].is_null());
}

#[tokio::test]
async fn reads_honour_preconditions_and_ranges() {
    let daemon = Daemon::start(&[]).await;
    let cid = daemon.put("box/f", "0123456789").await;
    let (etag, other) = (format!("\"{cid}\""), "\"999999\"");
    for route in read_routes(&cid) {
        let get = |name, value: &str| daemon.admin(&route).header(name, value);
        get("if-match", other).expect(412).await;
        get("if-match", &format!("W/{etag}")).expect(412).await;
        let cached = get("if-none-match", other).header("if-none-match", &etag).expect(304).await;
        assert!(cached.header("cache-control").starts_with("private"));
        // Browsers resume a download with both headers; the entity tag takes precedence.
        get("if-match", &etag).header("if-unmodified-since", PAST).expect(200).await;
        let resume = |validator| get("range", "bytes=7-").header("if-range", validator);
        assert_eq!(resume(etag.as_str()).expect(206).await.body, "789");
        resume(other).expect(200).await;
        resume(PAST).expect(200).await;
        get("range", "bytes=10-").expect(416).await;
    }
    let head = daemon.admin("HEAD /api/v1/objects/box/f").expect(200).await;
    assert_eq!(head.header("content-length"), "10");
    let modified = head.header("last-modified");
    for route in ["GET /api/v1/objects/box/f", "GET /api/v1/objects/box/f?meta"] {
        let get = |name, value| daemon.admin(route).header(name, value);
        get("if-modified-since", modified).expect(304).await;
        get("if-modified-since", modified).header("if-none-match", other).expect(200).await;
        get("if-modified-since", PAST).expect(200).await;
        get("if-unmodified-since", modified).expect(200).await;
        get("if-unmodified-since", PAST).expect(412).await;
        get("if-unmodified-since", "yesterday").expect(400).await;
    }
    daemon.admin("GET /api/v1/objects/box").header("if-match", other).expect(400).await;
    daemon.admin("GET /api/v1/objects/box").header("if-none-match", other).expect(200).await;
}

#[tokio::test]
async fn responses_are_private_and_inert() {
    let daemon = Daemon::start(&[]).await;
    let routes = read_routes(&daemon.put("box/f", "<script>alert(1)</script>").await);
    for route in routes.iter().map(String::as_str).chain(["GET /api/v1/tokens"]) {
        let reply = daemon.admin(route).expect(200).await;
        assert!(reply.header("cache-control").starts_with("private"), "{route}");
        assert_eq!(reply.header("x-content-type-options"), "nosniff");
        assert!(reply.header("content-security-policy").starts_with("sandbox;"), "{route}");
    }
    let script = daemon.admin(&routes[0]).header("sec-fetch-dest", "script");
    script.header("sec-fetch-site", "same-origin").expect(403).await;
}
