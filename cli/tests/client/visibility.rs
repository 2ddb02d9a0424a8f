//! Tests how `stat`, listings, `publish` and `bucket` report visibility, bucket modes and object
//! lock.

use serde_json::{Value, json};

use crate::fake::{object, refused};
use crate::folders::Fixture;
use crate::{assert_exit, assert_notes, json as json_of, text};

fn with(mut document: Value, fields: &Value) -> Value {
    document.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    document
}

pub(crate) fn version(f: &Fixture, key: &str, fields: &Value) -> Value {
    let stored = json!({ "cid": f.peer.add_file(b"x").cid.to_string(), "size": 1 });
    with(serde_json::from_str(&object("box", key, &stored, "text/plain")).unwrap(), fields)
}

pub(crate) fn bucket(fields: &Value) -> Value {
    let native = json!({
        "name": "box", "owner": "ann", "created": "2026", "objects": 0, "versions": 0, "bytes": 0,
        "versioning": "native",
    });
    with(native, fields)
}

pub(crate) fn respond(f: &Fixture, request: &str, body: &Value) {
    let (method, path) = request.split_once(' ').unwrap();
    f.peer.script(&format!("{method} /api/v1/{path}"), &[(200, &body.to_string())]);
}

#[test]
fn stat_and_listings_show_every_kind_of_public_access_and_lock() {
    let retention = json!({ "mode": "compliance", "until": "2030" });
    for (fields, line, label) in [
        (json!({ "public": true, "public_cid": true }), "public         yes\n", "[published]"),
        (json!({ "public_bucket": true }), "public bucket  yes\n", "[public-bucket]"),
        (json!({ "public_read": true }), "public-read    yes", "[public-read]"),
        (json!({ "public_policy": true }), "public policy  yes", "[public-policy]"),
        (json!({ "customer_key": true }), "customer key   yes", "[customer-key]"),
        (json!({ "public_cid": true }), "public CID     yes", "[public-cid]"),
        (json!({ "legal_hold": true }), "legal hold     yes\n", "[legal-hold]"),
        (json!({ "retention": retention }), "compliance until 2030\n", "[compliance-until=2030]"),
    ] {
        let f = Fixture::new();
        let (shown, private) = (version(&f, "k", &fields), version(&f, "private", &json!({})));
        respond(&f, "GET objects/box/k?meta", &shown);
        respond(&f, "GET objects/box?", &json!({ "objects": [shown, private], "prefixes": [] }));
        respond(&f, "GET versions/box/k", &json!({ "versions": [shown] }));
        assert!(text(&f.run("stat box/k")).contains(line), "{line}");
        assert!(
            text(&f.run("versions box/k")).ends_with(&format!("current  {label}\n")),
            "{label}"
        );
        let listed = json_of(&f.run("ls box --json"))["objects"][0].clone();
        for row in [json_of(&f.run("stat box/k --json")), listed] {
            assert_eq!(with(row.clone(), &fields), row);
        }
        assert!(text(&f.run("ls box")).contains("  box/k\n"), "piped lines end with the name");
        let public = text(&f.run("ls box --public"));
        if label.starts_with("[pub") {
            assert!(public.ends_with(&format!("  box/k  {label}\n")), "{public}");
        } else {
            assert_eq!(public, "");
        }
    }
}

#[test]
fn stat_shows_public_cids_and_private_older_versions() {
    let f = Fixture::new();
    let older = version(&f, "k", &json!({ "public": true, "current": false }));
    respond(&f, "GET objects/box/k?meta", &older);
    respond(&f, "GET versions/box/k", &json!({ "versions": [] }));
    let shown = text(&f.run("stat box/k --version 7"));
    assert!(shown.contains("box/k") && !shown.contains("public"), "{shown}");
    let cid = older["cid"].as_str().unwrap();
    respond(&f, &format!("GET content/{cid}?meta"), &json!({ "cid": cid, "public_cid": true }));
    assert!(text(&f.run(&format!("stat {cid}"))).contains("public CID     yes"));
}

#[test]
fn publish_prints_links() {
    let f = Fixture::new();
    let url = &f.peer.url;
    let file = version(&f, "d/é?", &json!({ "public": true }));
    let cid = file["cid"].as_str().unwrap();
    respond(&f, "POST objects/box/d/", &file);
    let link = format!("{url}/public/box/d/%C3%A9%3F");
    assert_eq!(text(&f.run("publish box/d/é?")), format!("published box/d/é?  {cid}  {link}\n"));
    assert_eq!(json_of(&f.run("publish box/d/é? --json"))[0]["url"], link);

    respond(
        &f,
        "POST objects/box/t",
        &version(&f, "t", &json!({ "content_type": "inode/directory" })),
    );
    assert!(text(&f.run("publish box/t")).ends_with(&format!("  {url}/ipfs/{cid}/\n")));
    respond(&f, "PATCH content/", &version(&f, "", &json!({ "bucket": null, "key": null })));
    assert_notes(&f.run(&format!("publish {cid}")), &[&format!("{url}/ipfs/{cid}"), "URL works"]);
    respond(&f, "PUT buckets/box/public", &bucket(&json!({ "public": true })));
    let published = text(&f.run("publish --bucket box"));
    assert_eq!(published, format!("published bucket box  {url}/public/box/\n"));
    f.peer.script("GET /api/v1/cluster/options", &[(200, r#"{"url":"https://files.example"}"#)]);
    assert!(text(&f.run("publish --bucket box")).ends_with(" https://files.example/public/box/\n"));
}

#[test]
fn unpublish_warns_about_remaining_public_access() {
    let f = Fixture::new();
    f.remote(&["k"]);
    respond(&f, "GET buckets/box", &bucket(&json!({ "public_read": true })));
    assert_exit(&f.run("unpublish -r box/p/"), 0, "anyone can still list bucket box");
    respond(&f, "POST objects/box/k", &version(&f, "k", &json!({ "public_cid": true })));
    assert_exit(&f.run("unpublish box/k"), 0, "can still be downloaded by its CID");
}

#[test]
fn unpublish_warns_about_a_public_policy() {
    let f = Fixture::new();
    f.remote(&["k", "l"]);
    respond(&f, "GET buckets/box", &bucket(&json!({})));
    respond(&f, "POST objects/box/", &version(&f, "p/k", &json!({ "public_policy": true })));
    assert_exit(
        &f.run("unpublish box/p/k --json"),
        0,
        "policy still lets anyone download box/p/k over",
    );
    assert_exit(&f.run("unpublish -r box/p/"), 0, "download box/p/k and 1 more");
    assert!(f.run("publish box/p/k --json").stderr.is_empty());
    assert_exit(&f.run("publish box/p/k"), 0, "works only on this machine");
    respond(&f, "DELETE buckets/box/public", &bucket(&json!({ "public_access": true })));
    respond(&f, "GET objects/box?", &json!({ "objects": [], "prefixes": [] }));
    assert_exit(&f.run("unpublish --bucket box"), 0, "the policy of bucket box still");
}

#[test]
fn stat_works_without_the_right_to_list_versions() {
    let f = Fixture::new();
    respond(&f, "GET objects/box/k?meta", &version(&f, "k", &json!({})));
    let (status, body) = refused(403, "denied", "permission denied");
    f.peer.script("GET /api/v1/versions/", &[(status, &body)]);
    assert_eq!(json_of(&f.run("stat box/k --json"))["blocks"], 1);
}

#[test]
fn older_public_versions_are_listed_and_unpublished() {
    let f = Fixture::new();
    let older = json!({ "public_read": true, "current": false, "version": "7" });
    respond(&f, "GET buckets/box", &bucket(&json!({ "versioning": "enabled" })));
    respond(&f, "GET objects/box?", &json!({ "objects": [], "prefixes": [] }));
    let versions = [version(&f, "d/gone", &older), version(&f, "d/gone", &older)];
    respond(&f, "GET public-versions/box?", &json!({ "versions": versions }));
    assert!(
        text(&f.run("ls box --public")).ends_with("  box/d/gone  (version 7)  [public-read]\n")
    );
    assert_eq!(text(&f.run("ls box --public --owner nobody")), "");
    respond(&f, "POST objects/box/d/gone", &version(&f, "d/gone", &json!({})));
    assert!(text(&f.run("unpublish -r box/d/")).starts_with("withdrawn box/d/gone"));
    assert_eq!(f.peer.recorded("POST /api/v1/objects/box/d/gone").len(), 1);
}

#[test]
fn bucket_output_follows_the_mode() {
    let f = Fixture::new();
    let rule =
        json!({ "id": "logs", "enabled": false, "scope": "all objects", "actions": ["a", "b"] });
    let unversioned =
        bucket(&json!({ "versioning": "unversioned", "public_read": true, "lifecycle": [rule] }));
    for request in ["GET buckets/box", "PATCH buckets/box"] {
        respond(&f, request, &unversioned);
    }
    assert!(text(&f.run("bucket set box --quota 1GB")).contains("keep-versions 1 "));
    let shown = text(&f.run("bucket show box"));
    for part in ["cannot be undone", "anyone can list", "logs (disabled): for all objects, a; b"] {
        assert!(shown.contains(part), "{shown}");
    }
    for (row, heading, cells) in [
        (bucket(&json!({})), "CREATED", " 2026\n"),
        (bucket(&json!({ "public_read": true })), "PUBLIC", " listing\n"),
        (bucket(&json!({ "public_access": true })), "PUBLIC", " access\n"),
        (unversioned, "VERSIONING", " listing  unversioned\n"),
    ] {
        respond(&f, "GET buckets?", &json!({ "buckets": [row] }));
        let table = text(&f.run("bucket ls"));
        assert!(table.contains(&format!("{heading}\n")) && table.ends_with(cells), "{table}");
    }
}
