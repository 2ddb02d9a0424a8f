//! Bucket policies on real daemons: documents, conditions, and a Deny on every front end.

use serde_json::json;

use super::daemon::{Daemon, Expect, User, eventually};
use super::policy_documents::{allow, deny, document, when};
use super::s3::{complete, fails, part, start, start_upload};
use super::s3_client::S3;

const ALL: &str = "box box/*";

#[tokio::test]
async fn a_policy_is_returned_as_sent_and_a_bad_one_changes_nothing() {
    let (daemon, s3) = start(&[]).await;
    fails(s3.request("GET /box?policy="), 404, "NoSuchBucketPolicy").await;
    let sent = format!(" {}\n", document(&[deny("*", "*", "box box/* box/&amp;<é>")]));
    s3.request("PUT /box?policy=").body(sent.clone()).expect(204).await;
    for body in [
        "<Policy/>".to_owned(),
        "{".to_owned(),
        format!("{{{}", " ".repeat(30_000)),
        document(&[allow("nobody", "GetObject", "box/*")]),
        document(&[allow("*", "GetObject", "other/*")]),
        document(&[when(allow("*", "ListBucket", "box"), "NumericLessThan", "s3:max-keys", 5)]),
    ] {
        fails(s3.request("PUT /box?policy=").body(body), 400, "MalformedPolicy").await;
    }
    assert_eq!(s3.get("box?policy=").await, sent);

    fails(s3.request("PUT /box/a"), 403, "AccessDenied").await;
    daemon.admin("GET /api/v1/objects/box").expect(403).await;
    s3.request("DELETE /box?policy=").expect(204).await;
    s3.put("box/a", "").await;
    let audit = daemon.admin("GET /api/v1/audit").expect(200).await.body;
    assert!(audit.contains("set the policy") && audit.contains("remove the policy"), "{audit}");
}

/// Checks that reads and writes through both APIs all succeed, or are all denied.
async fn assert_access(daemon: &Daemon, s3: &S3, is_allowed: bool) {
    let status = |success| if is_allowed { success } else { 403 };
    s3.request("GET /box/a").expect(status(200)).await;
    s3.request("PUT /box/a").body("new").expect(status(200)).await;
    // Only the state machine checks a signed delete.
    s3.request("DELETE /box/b").expect(status(204)).await;
    for line in ["GET", "PUT", "PATCH", "DELETE"] {
        let target = match line {
            "PATCH" => "a?append",
            "DELETE" => "b",
            _ => "a",
        };
        let request = daemon.admin(&format!("{line} /api/v1/objects/box/{target}")).body("x");
        let request =
            reqwest::RequestBuilder::from_parts(s3.client.clone(), request.build().unwrap());
        request.expect(status(200)).await;
    }
}

#[tokio::test]
#[ignore = "long"]
async fn conditions_see_the_client_on_reads_and_at_a_forwarded_commit() {
    let (leader, direct) = start(&[]).await;
    let follower = leader.add_peer_with("follower", &["--trusted-proxy", "127.0.0.9"]).await;
    let proxied = S3::new(&follower, "admin").await;
    direct.put("box/a", "old").await;

    let by_address = when(deny("*", "*", "box/*"), "NotIpAddress", "aws:SourceIp", "127.0.0.8/31");
    direct.put_policy("box", &[by_address]).expect(204).await;
    let forwarded =
        |addresses| vec![("x-forwarded-for", addresses), ("x-forwarded-proto", "https")];
    for (source, headers, on_leader, on_follower) in [
        ("127.0.0.8", Vec::new(), true, true),
        ("127.0.0.2", forwarded("127.0.0.8"), false, false),
        ("127.0.0.9", forwarded("127.0.0.8"), true, true),
        ("127.0.0.9", forwarded("127.0.0.8, 127.0.0.2"), true, false),
        ("127.0.0.9", forwarded("é, 127.0.0.2"), true, false),
    ] {
        assert_access(&leader, &direct.sending_from(source, &headers), on_leader).await;
        assert_access(&follower, &proxied.sending_from(source, &headers), on_follower).await;
    }

    let insecure = when(deny("*", "*", "box/*"), "Bool", "aws:SecureTransport", false);
    direct.put_policy("box", &[insecure]).expect(204).await;
    for (source, scheme, is_secure) in
        [("127.0.0.9", "https", true), ("127.0.0.9", "http", false), ("127.0.0.2", "https", false)]
    {
        let headers = [("x-forwarded-proto", scheme)];
        assert_access(&leader, &direct.sending_from(source, &headers), false).await;
        assert_access(&follower, &proxied.sending_from(source, &headers), is_secure).await;
    }
}

async fn search(user: &User<'_>) -> serde_json::Value {
    user.request("GET search?q=report&local=true").expect(200).await.json()
}

#[tokio::test]
async fn a_deny_binds_the_native_api_search_links_and_cids() {
    let (daemon, s3) = start(&[]).await;
    let uma = daemon.restricted("uma").await;
    daemon.admin("PATCH /api/v1/users/uma").json(&json!({ "restricted": false })).expect(200).await;
    daemon
        .admin("PUT /api/v1/grants/box/uma")
        .json(&json!({ "access": "write" }))
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    let cid = daemon.put("box/secret/report?tag=project=walrus", "classified").await;
    daemon.put("box/open/report", "plain").await;
    daemon.put("box/secret/link?public", "linked").await;
    eventually("the index", async || (search(&uma).await["total"] == 2).then_some(())).await;
    let by_cid = || {
        let gateway = daemon.guest(&format!("GET /ipfs/{cid}")).bearer_auth(&uma.token);
        [
            uma.request(&format!("GET content/{cid}")),
            uma.request(&format!("GET blocks/{cid}")),
            gateway,
        ]
    };

    s3.put_policy("box", &[deny("*", "GetObject", "box/secret/*")]).expect(204).await;
    let from = json!({ "bucket": "box", "key": "secret/report" });
    for request in [
        uma.request("GET objects/box/secret/report"),
        uma.request("GET objects/box/secret/report?meta"),
        uma.request("PATCH objects/box/secret/report?append").body("x"),
        uma.request("POST objects/box/open/b").json(&json!({ "op": "copy", "from": from })),
        uma.request("POST objects/box/open/b").json(&json!({ "op": "move", "from": from })),
    ] {
        assert!(request.expect(403).await.text("detail").contains("denies s3:GetObject"));
    }
    for request in by_cid() {
        request.expect(404).await;
    }
    let block = uma.request(&format!("GET blocks/{cid}"));
    block.header("x-shoal-object", "box/secret/report").expect(404).await;
    let upload = uma.request("POST uploads").expect(201).await.text("upload");
    uma.request(&format!("PUT content/{cid}?upload={upload}&size=10")).expect(409).await;
    daemon.guest("GET /public/box/secret/link").expect(404).await;
    let found = search(&uma).await;
    assert_eq!((&found["total"], &found["hits"][0]["key"]), (&json!(1), &json!("open/report")));
    assert_eq!(uma.request("GET search?q=tag:project").expect(200).await.json()["total"], 0);
    for line in
        ["GET objects/box?metadata", "GET versions/box/secret/report", "GET objects?owner=admin"]
    {
        assert!(!uma.request(line).expect(200).await.body.contains("walrus"), "{line}");
    }
    assert_eq!(uma.request("GET objects/box/open/report").expect(200).await.body, "plain");

    s3.request("DELETE /box?policy=").expect(204).await;
    uma.request("GET objects/box/secret/report").expect(200).await;
    for request in by_cid() {
        request.expect(404).await;
    }
    daemon.guest("GET /public/box/secret/link").expect(200).await;
    assert_eq!(search(&uma).await["total"], 2);
}

#[tokio::test]
async fn a_bucket_summary_shows_no_denied_setting() {
    let (daemon, s3) = start(&[]).await;
    let headers = [("x-amz-bucket-object-lock-enabled", "true"), ("x-amz-acl", "public-read")];
    s3.with("PUT /vault", &headers).expect(200).await;
    let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
        <DefaultRetention><Mode>GOVERNANCE</Mode><Days>2</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    s3.request("PUT /vault?object-lock=").body(lock).expect(200).await;
    let parts = ["governance", r#""object_lock":true"#, r#""public_read":true"#, "enabled"];
    for (actions, expected) in [
        ("GetBucketObjectLockConfiguration", [false, false, true, true]),
        ("GetBucketAcl", [true, true, false, true]),
        ("*", [false; 4]),
    ] {
        s3.put_policy("vault", &[deny("*", actions, "vault")]).expect(204).await;
        for line in ["GET /api/v1/buckets/vault", "GET /api/v1/buckets"] {
            let body = daemon.admin(line).expect(200).await.body;
            assert_eq!(parts.map(|part| body.contains(part)), expected, "{actions}: {body}");
        }
    }
    assert!(daemon.admin("GET /api/v1/cluster/exposure").expect(200).await.body.contains("vault"));
}

#[tokio::test]
async fn reading_an_object_shows_no_denied_tags_or_lock() {
    let (daemon, s3) = start(&[]).await;
    s3.with("PUT /vault", &[("x-amz-bucket-object-lock-enabled", "true")]).expect(200).await;
    let headers = [
        ("x-amz-tagging", "k=walrus"),
        ("x-amz-object-lock-legal-hold", "ON"),
        ("x-amz-object-lock-mode", "GOVERNANCE"),
        ("x-amz-object-lock-retain-until-date", "2200-01-01T00:00:00Z"),
    ];
    s3.with("PUT /vault/a", &headers).expect(200).await;
    let shown = async || {
        let head = s3.request("HEAD /vault/a").expect(200).await;
        let native = daemon.admin("GET /api/v1/objects/vault/a?meta").expect(200).await.body;
        let in_s3 = ["tagging-count", "object-lock-legal-hold", "object-lock-mode"]
            .map(|name| !head.header(&format!("x-amz-{name}")).is_empty());
        [in_s3, ["walrus", "legal_hold", "2200-"].map(|text| native.contains(text))]
    };
    assert_eq!(shown().await, [[true; 3]; 2]);
    let details = deny("*", "GetObjectTagging GetObjectRetention GetObjectLegalHold", "vault/*");
    s3.put_policy("vault", &[details]).expect(204).await;
    assert_eq!(shown().await, [[false; 3]; 2]);
    fails(s3.with("PUT /box/a", &[("x-amz-copy-source", "vault/a")]), 403, "AccessDenied").await;
}

#[tokio::test]
async fn conditions_on_headers_and_tags_bind_every_kind_of_upload() {
    let (daemon, admin) = start(&[]).await;
    daemon.restricted("ann").await;
    let s3 = S3::new(&daemon, "ann").await;
    let statements = [
        when(
            allow("ann", "PutObject*", ALL),
            "StringEquals",
            "s3:x-amz-storage-class",
            "STANDARD_IA",
        ),
        when(allow("ann", "GetObject", ALL), "StringEquals", "s3:ExistingObjectTag/k", "v"),
    ];
    admin.put_policy("box", &statements).expect(204).await;
    let (class, tag) = (("x-amz-storage-class", "STANDARD_IA"), ("x-amz-tagging", "k=v"));
    s3.with("PUT /box/tagged", &[class, tag]).body("a").expect(200).await;
    s3.with("PUT /box/plain", &[class]).body("a").expect(200).await;
    s3.get("box/tagged").await;
    s3.form("box", &[("key", "b"), class], "").expect(204).await;
    s3.with("PUT /box/b", &[class, ("x-amz-copy-source", "box/tagged")]).expect(200).await;
    for request in [
        s3.request("GET /box/plain"),
        s3.request("GET /box/missing"),
        s3.request("PUT /box/b"),
        s3.request("POST /box/b?uploads="),
        // A form's headers are not signed.
        s3.form("box", &[("key", "b")], "").header(class.0, class.1),
        s3.with("PUT /box/b", &[("x-amz-copy-source", "box/tagged")]),
        s3.with("PUT /box/b", &[class, ("x-amz-copy-source", "box/plain")]),
    ] {
        fails(request, 403, "AccessDenied").await;
    }
    let created = s3.with("POST /box/m?uploads=", &[class]).expect(200).await;
    let id = created.elements("UploadId")[0];
    let copy = format!("PUT /box/m?partNumber=1&uploadId={id}");
    fails(s3.with(&copy, &[("x-amz-copy-source", "box/plain")]), 403, "AccessDenied").await;
    complete(&s3, "box/m", id, &part(&s3, "box/m", id, 1, "part").await).expect(200).await;

    // Another user's upload never met the condition.
    let id = start_upload(&admin, "box/other").await;
    let join = s3.request(&format!("PUT /box/other?partNumber=1&uploadId={id}"));
    fails(join.body("part"), 403, "AccessDenied").await;

    // An upload does not outlive the right to write.
    let created = s3.with("POST /box/late?uploads=", &[class]).expect(200).await;
    let id = created.elements("UploadId")[0].to_owned();
    let parts = part(&s3, "box/late", &id, 1, "part").await;
    admin.put_policy("box", &statements[1..]).expect(204).await;
    fails(complete(&s3, "box/late", &id, &parts), 403, "AccessDenied").await;
}

#[tokio::test]
async fn a_request_can_name_the_owner_that_it_expects() {
    let (daemon, s3) = start(&[]).await;
    s3.put("box/a", "old").await;
    let owner = |name| ("x-amz-expected-bucket-owner", name);
    let copy =
        |name| [("x-amz-copy-source", "box/a"), ("x-amz-source-expected-bucket-owner", name)];
    for line in ["GET /box", "GET /box/a", "PUT /box/a", "DELETE /box/a", "DELETE /box?policy="] {
        fails(s3.with(line, &[owner("ann")]), 403, "AccessDenied").await;
    }
    fails(s3.form("box", &[("key", "a"), owner("ann")], ""), 403, "AccessDenied").await;
    fails(s3.with("PUT /box/b", &copy("ann")), 403, "AccessDenied").await;
    s3.with("PUT /box/b", &copy("admin")).expect(200).await;
    assert_eq!(s3.with("GET /box/b", &[owner("admin")]).expect(200).await.body, "old");

    daemon.restricted("eve").await;
    let eve = S3::new(&daemon, "eve").await;
    for name in ["admin", "ann"] {
        fails(eve.with("GET /box", &[owner(name)]), 404, "NoSuchBucket").await;
    }
}
