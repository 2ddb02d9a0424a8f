//! A bucket's S3 settings through the native API, the encryption setting and the listeners.

use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, eventually};
use super::s3_client::S3;

async fn start() -> Daemon {
    let daemon = Daemon::start(&[]).await;
    daemon.admin("PUT /api/v1/buckets/box").expect(201).await;
    daemon
}

fn on(daemon: &Daemon, method: &str, setting: &str) -> RequestBuilder {
    daemon.admin(&format!("{method} /api/v1/buckets/box/{setting}"))
}

async fn get(daemon: &Daemon, setting: &str) -> Value {
    on(daemon, "GET", setting).expect(200).await.json()
}

async fn put(daemon: &Daemon, setting: &str, document: &Value) {
    on(daemon, "PUT", setting).json(document).expect(accepted(setting)).await;
}

fn accepted(setting: &str) -> u16 {
    if setting == "policy" { 200 } else { 204 }
}

fn statement(effect: &str, principal: &str, action: &str) -> Value {
    let resources = ["arn:aws:s3:::box", "arn:aws:s3:::box/*"];
    json!({ "Effect": effect, "Principal": { "AWS": principal }, "Action": action, "Resource": resources })
}

/// Returns each route, its S3 subresource and a document that uses every field.
fn samples() -> [(&'static str, &'static str, Value); 7] {
    let tags = json!([{ "Key": "a", "Value": "" }, { "Key": "b", "Value": "<&>" }]);
    let all = json!({ "Prefix": "é/", "Tags": tags, "ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 9 });
    let lifecycle = json!({ "Rules": [
        { "ID": "a", "Status": "Enabled", "Filter": { "And": all }, "Expiration": { "Days": 30 } },
        { "ID": "b", "Status": "Disabled", "Prefix": "old/", "Expiration": { "Date": "2099-01-01T00:00:00Z" } },
        { "ID": "c", "Status": "Enabled", "Filter": { "Prefix": "" },
          "Expiration": { "ExpiredObjectDeleteMarker": true },
          "NoncurrentVersionExpiration": { "NoncurrentDays": 7, "NewerNoncurrentVersions": 2 },
          "AbortIncompleteMultipartUpload": { "DaysAfterInitiation": 1 } },
        { "ID": "d", "Status": "Enabled", "Filter": { "Tag": tags[1] }, "Expiration": { "ExpiredObjectDeleteMarker": false } },
    ] });
    let cors = json!({ "CORSRules": [
        { "ID": "app", "AllowedOrigins": ["https://*.example.com"], "AllowedMethods": ["GET", "PUT"],
          "AllowedHeaders": ["*"], "ExposeHeaders": ["ETag"], "MaxAgeSeconds": 60 },
        { "AllowedOrigins": ["*"], "AllowedMethods": ["HEAD"] },
    ] });
    let website = json!({
        "IndexDocument": { "Suffix": "index.html" },
        "ErrorDocument": { "Key": "404.html" },
        "RoutingRules": [
            { "Condition": { "KeyPrefixEquals": "a/", "HttpErrorCodeReturnedEquals": "404" },
              "Redirect": { "HostName": "example.com", "Protocol": "https", "ReplaceKeyPrefixWith": "b/", "HttpRedirectCode": "302" } },
            { "Redirect": { "ReplaceKeyWith": "c" } },
        ],
    });
    let retention = json!({ "DefaultRetention": { "Mode": "GOVERNANCE", "Years": 2 } });
    let block = json!({
        "BlockPublicAcls": true, "IgnorePublicAcls": false, "BlockPublicPolicy": true, "RestrictPublicBuckets": false,
    });
    [
        ("versioning", "versioning", json!({ "Status": "Enabled" })),
        ("lifecycle", "lifecycle", lifecycle),
        ("cors", "cors", cors),
        ("website", "website", website),
        (
            "object-lock",
            "object-lock",
            json!({ "ObjectLockEnabled": "Enabled", "Rule": retention }),
        ),
        ("public-access-block", "publicAccessBlock", block),
        ("policy", "policy", json!({ "Statement": [statement("Deny", "*", "s3:DeleteObject")] })),
    ]
}

#[tokio::test]
async fn every_setting_survives_a_round_trip_through_both_apis() {
    let daemon = start().await;
    let s3 = S3::new(&daemon, "admin").await;
    for (setting, subresource, document) in samples() {
        assert_eq!(get(&daemon, setting).await, Value::Null, "{setting}");
        let file = format!("\u{feff}{document:#}\n").replace('\n', "\r\n");
        on(&daemon, "PUT", setting).body(file).expect(accepted(setting)).await;
        assert_eq!(get(&daemon, setting).await, document);

        let exported = s3.request(&format!("GET /box?{subresource}=")).expect(200).await.body;
        if setting != "versioning" {
            on(&daemon, "DELETE", setting).expect(204).await;
            let left =
                (setting == "object-lock").then(|| json!({ "ObjectLockEnabled": "Enabled" }));
            assert_eq!(get(&daemon, setting).await, json!(left), "{setting}");
        }
        let imported = s3.request(&format!("PUT /box?{subresource}=")).body(exported).send().await;
        assert!(imported.unwrap().status().is_success(), "{setting}");
        assert_eq!(get(&daemon, setting).await, document);
    }
}

#[tokio::test]
async fn shorter_forms_of_the_aws_cli_are_accepted() {
    let daemon = start().await;
    let rule = json!({ "Status": "Enabled", "Filter": {}, "Expiration": { "Date": "2099-01-01" } });
    let document = json!({ "Rules": [rule], "TransitionDefaultMinimumObjectSize": "all_storage_classes_128K" });
    put(&daemon, "lifecycle", &document).await;
    let stored = &get(&daemon, "lifecycle").await["Rules"][0];
    assert_eq!(stored["Expiration"]["Date"], "2099-01-01T00:00:00Z");
    assert_eq!(stored["ID"], "unnamed-1");
    let redirect = json!({ "RedirectAllRequestsTo": { "HostName": "example.com" } });
    put(&daemon, "website", &redirect).await;
    assert_eq!(get(&daemon, "website").await, redirect);
    put(&daemon, "versioning", &json!({ "Status": "Suspended", "MFADelete": "Disabled" })).await;
    assert_eq!(get(&daemon, "versioning").await, json!({ "Status": "Suspended" }));
}

#[tokio::test]
async fn a_bad_document_is_refused_and_changes_nothing() {
    let daemon = start().await;
    for (setting, _, document) in samples() {
        put(&daemon, setting, &document).await;
        for body in [&b""[..], b"null", b"[]", b"{", b"\xff\xfe{\0}\0"] {
            on(&daemon, "PUT", setting).body(body).expect(400).await;
        }
        for pointer in objects_in(&document, "") {
            let mut extended = document.clone();
            extended.pointer_mut(&pointer).unwrap()["Surplus"] = "1".into();
            let refusal = on(&daemon, "PUT", setting).json(&extended).expect(400).await;
            assert!(refusal.body.contains("Surplus"), "{setting} {pointer}: {}", refusal.body);
        }
    }
    let rule =
        |fields: &str| ("lifecycle", format!(r#"{{"Rules":[{{"Status":"Enabled",{fields}}}]}}"#));
    let expiring = |filter: &str| rule(&format!(r#""Filter":{filter},"Expiration":{{"Days":1}}"#));
    let dated = |date: &str| rule(&format!(r#""Filter":{{}},"Expiration":{{"Date":"{date}"}}"#));
    let text = |setting, body: &str| (setting, body.to_owned());
    for ((setting, body), message) in [
        (rule(r#""Expiration":{"Days":1}"#), "either Filter or Prefix"),
        (rule(r#""Filter":{},"Transitions":[{"Days":1,"StorageClass":"GLACIER"}]"#), "Transitions"),
        (rule(r#""Filter":{},"Expiration":{"Days":0}"#), "positive"),
        (rule(r#""Filter":{},"Expiration":{"Days":-1}"#), "negative"),
        (expiring(r#"{"Prefix":null}"#), "Prefix is null"),
        (expiring(r#"{"Prefix":"a","Prefix":""}"#), "duplicate"),
        (expiring(r#"{"Prefix":"\u0000"}"#), "control character"),
        (expiring(r#"{"And":{"Tags":[]}}"#), "at least one condition"),
        (
            expiring(r#"{"And":{"Tags":[{"Key":"a","Value":"1"},{"Key":"a","Value":"2"}]}}"#),
            "own key",
        ),
        (expiring("[]"), "invalid length"),
        (dated("0001-01-01T00:00:00Z"), "after 1970"),
        (dated("2099-01-01T00:00:00.5Z"), "midnight"),
        (dated("2099-01-01T12:00:00Z"), "midnight"),
        (text("lifecycle", r#"{"Rules":[]}"#), "1 to 100"),
        (text("cors", r#"{"CORSRules":[]}"#), "at least one"),
        (
            text("cors", r#"{"CORSRules":[{"AllowedOrigins":["*"],"AllowedMethods":["PATCH"]}]}"#),
            "only GET",
        ),
        (text("versioning", r#"{"Status":"Enabled","MFADelete":"Enabled"}"#), "MFA"),
        (text("object-lock", r#"{"ObjectLockEnabled":"Disabled"}"#), "must be Enabled"),
        (text("website", r#"{"IndexDocument":{"Suffix":"a/b"}}"#), "without a slash"),
        (text("website", "{}"), "needs IndexDocument"),
    ] {
        let refusal = on(&daemon, "PUT", setting).body(body).expect(400).await;
        assert!(refusal.text("detail").contains(message), "{message}: {}", refusal.body);
    }
    on(&daemon, "PUT", "versioning").json(&json!({ "Status": "Suspended" })).expect(409).await;
    for (setting, _, document) in samples() {
        assert_eq!(get(&daemon, setting).await, document);
    }
}

/// Returns a pointer to each JSON object in a value.
fn objects_in(value: &Value, pointer: &str) -> Vec<String> {
    let fields = value.as_object().into_iter().flatten().map(|(name, it)| (name.clone(), it));
    let items = value.as_array().into_iter().flatten().enumerate();
    let children = fields.chain(items.map(|(index, it)| (index.to_string(), it)));
    let below = children.flat_map(|(name, child)| objects_in(child, &format!("{pointer}/{name}")));
    below.chain(value.is_object().then(|| pointer.to_owned())).collect()
}

#[tokio::test]
async fn removing_the_default_retention_does_not_enable_object_lock() {
    let daemon = start().await;
    let lock = json!({ "ObjectLockEnabled": "Enabled" });
    on(&daemon, "PUT", "object-lock").json(&lock).expect(409).await;
    put(&daemon, "versioning", &json!({ "Status": "Enabled" })).await;
    on(&daemon, "DELETE", "object-lock").expect(204).await;
    assert_eq!(get(&daemon, "object-lock").await, Value::Null);
}

#[tokio::test]
async fn each_route_needs_its_own_action() {
    let daemon = start().await;
    let ann = daemon.restricted("ann").await;
    put(&daemon, "versioning", &json!({ "Status": "Enabled" })).await;
    let names = [
        "BucketVersioning",
        "LifecycleConfiguration",
        "BucketCors",
        "BucketWebsite",
        "BucketObjectLockConfiguration",
        "BucketPublicAccessBlock",
        "BucketPolicy",
    ];
    for ((setting, _, document), name) in samples().into_iter().zip(names) {
        let removal = if ["website", "policy"].contains(&setting) { "Delete" } else { "Put" };
        let steps =
            [("GET", "Get", 200), ("PUT", "Put", accepted(setting)), ("DELETE", removal, 204)];
        for (method, verb, status) in
            steps.into_iter().take(if setting == "versioning" { 2 } else { 3 })
        {
            let action = format!("s3:{verb}{name}");
            let request = || {
                let request = ann.request(&format!("{method} buckets/box/{setting}"));
                if method == "PUT" { request.json(&document) } else { request }
            };
            let all_but = [statement("Allow", "ann", "s3:*"), statement("Deny", "ann", &action)];
            put(&daemon, "policy", &json!({ "Statement": all_but })).await;
            request().expect(403).await;
            put(&daemon, "policy", &json!({ "Statement": statement("Allow", "ann", &action) }))
                .await;
            request().expect(status).await;
        }
    }
    ann.request("GET buckets/box/cors").expect(404).await;
}

#[tokio::test]
async fn a_dry_run_checks_a_policy_without_setting_it() {
    let daemon = start().await;
    let check = |principal| {
        let policy = json!({ "Statement": statement("Allow", principal, "s3:GetObject") });
        on(&daemon, "PUT", "policy?dry_run=true").json(&policy)
    };
    assert_eq!(check("*").expect(200).await.json(), json!({ "public": true }));
    assert_eq!(check("admin").expect(200).await.json(), json!({ "public": false }));
    assert!(check("nobody").expect(400).await.body.contains("user nobody does not exist"));
    put(&daemon, "public-access-block", &json!({ "BlockPublicPolicy": true })).await;
    check("*").expect(403).await;
    assert_eq!(get(&daemon, "policy").await, Value::Null);
}

#[tokio::test]
async fn indentation_does_not_count_towards_the_size_of_a_policy() {
    let daemon = start().await;
    let mut entry = statement("Deny", "*", "s3:DeleteObject");
    entry["Sid"] = r#"a \" b \"#.into();
    let policy = |count| json!({ "Statement": vec![entry.clone(); count] });
    assert!(format!("{:#}", policy(120)).len() > 20 << 10);
    on(&daemon, "PUT", "policy").body(format!("{:#}", policy(120))).expect(200).await;
    on(&daemon, "PUT", "policy").json(&policy(200)).expect(400).await;
    assert_eq!(get(&daemon, "policy").await, policy(120));
}

#[tokio::test]
async fn encryption_can_be_required_only_if_every_member_encrypts() {
    const PUT: &str = "PUT /api/v1/cluster/encryption";
    const GET: &str = "GET /api/v1/cluster/encryption";
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, "0123456789abcdef".repeat(4)).unwrap();
    let daemon =
        Daemon::start(&["--name", "a", "--encryption-key-file", key.path().to_str().unwrap()])
            .await;
    eventually("the founder's report", async || {
        let found = daemon.admin(GET).expect(200).await.json();
        (found["members"][0]["encrypts"] == true).then_some(())
    })
    .await;
    let ann = daemon.restricted("ann").await;
    ann.request("PUT cluster/encryption").json(&json!({ "required": true })).expect(403).await;
    for required in [true, false] {
        let set = daemon.admin(PUT).json(&json!({ "required": required })).expect(200).await.json();
        assert_eq!(set["required"], required);
        assert_eq!(daemon.admin(GET).expect(200).await.json(), set);
    }

    let _plain = daemon.add_peer("b").await;
    let refusal = daemon.admin(PUT).json(&json!({ "required": true })).expect(409).await;
    assert!(refusal.body.contains("(b)"), "{}", refusal.body);
    let found = daemon.admin(GET).expect(200).await.json();
    assert_eq!([&found["required"], &found["members"][1]["encrypts"]], [false, false]);
}

#[tokio::test]
async fn a_client_on_the_wrong_port_is_told_the_right_one() {
    let daemon = start().await;
    let s3 = S3::new(&daemon, "admin").await;
    let advice = format!("use port {} ", s3.address.rsplit(':').next().unwrap());
    for (line, status) in [("GET /", 400), ("PUT /box/key", 400), ("GET /healthz", 200)] {
        let request = daemon.guest(line).header("authorization", "AWS4-HMAC-SHA256 Credential=x");
        let body = request.expect(status).await.body;
        assert_eq!(body.contains(&advice), status == 400, "{line}: {body}");
    }
    for (line, accept, has_link) in [
        ("GET /", "text/html,*/*", true),
        ("GET /", "*/*", false),
        ("GET /box/k", "text/html", false),
    ] {
        let body = s3.anonymous(line).header("accept", accept).expect(403).await.body;
        assert_eq!(body.contains(&format!("href=\"{}/\"", daemon.url)), has_link, "{body}");
    }
}

#[tokio::test]
async fn a_peer_reports_its_listeners() {
    let daemon = Daemon::start(&["--s3-domain", "s3.example.net"]).await;
    let address: std::net::SocketAddr = S3::new(&daemon, "admin").await.address.parse().unwrap();
    let s3 = json!({
        "scheme": "http", "address": "127.0.0.1", "port": address.port(), "domains": ["s3.example.net"],
    });
    let found = daemon.admin("GET /api/v1/listeners").expect(200).await.json();
    assert_eq!(found, json!({ "s3": s3, "website": null }));

    let daemon = Daemon::start(&["--s3", "off", "--website", "127.0.0.1:0"]).await;
    let found = daemon.admin("GET /api/v1/listeners").expect(200).await.json();
    assert!(found["s3"].is_null() && found["website"]["port"].as_u64() > Some(0), "{found}");
}
