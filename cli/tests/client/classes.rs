//! Tests how `shoal bucket` chooses a storage class and reports a conversion.

use serde_json::{Value, json};

use crate::fake::refused;
use crate::folders::Fixture;
use crate::{assert_exit, json as json_of, text};

const SUMMARY: &str = "Class 2+1 tolerates one loss, where replicas tolerate two.";

fn cluster() -> Fixture {
    let f = Fixture::new();
    let classes = json!({ "classes": [
        { "class": "replicated", "overhead": 3.0, "peers_tolerated": 2, "zones_tolerated": 0, "summary": "" },
        { "class": "2+1", "overhead": 1.5, "peers_tolerated": 1, "zones_tolerated": 0, "summary": SUMMARY },
        { "class": "4+2", "overhead": 1.5, "refusal": "class 4+2 needs 6 peers", "summary": "" },
    ] });
    f.peer.script("GET /api/v1/classes", &[(200, &classes.to_string())]);
    f
}

fn bucket(class: &str, pending_versions: u64, waiting_for: Option<&str>) -> String {
    let mut bucket = json!({
        "name": "b", "owner": "ann", "created": "2026", "objects": 0, "versions": 0, "bytes": 0,
        "versioning": "native", "class": class,
    });
    if pending_versions > 0 {
        bucket["conversion"] = json!({
            "pending_versions": pending_versions, "pending_bytes": pending_versions << 20,
            "scanning": false, "waiting_for": waiting_for,
        });
    }
    bucket.to_string()
}

#[test]
fn setting_a_class_says_what_it_tolerates_without_asking() {
    for (verb, method) in [("create", "PUT"), ("set", "PATCH")] {
        let (f, route) = (cluster(), format!("{method} /api/v1/buckets/b"));
        f.peer.script(&route, &[(200, &bucket("2+1", 3, None))]);
        let shown = text(&f.run(&format!("bucket {verb} b --class 2+1")));
        assert!(shown.contains(SUMMARY) && shown.contains("3 versions (3.00 MiB) left"), "{shown}");
        let sent: Value = serde_json::from_str(&f.peer.recorded(&route)[0].body).unwrap();
        assert_eq!(sent, json!({ "class": "2+1" }));

        let output = f.run(&format!("bucket {verb} b --class 2+1 --json"));
        assert_exit(&output, 0, SUMMARY);
        assert_eq!(json_of(&output)["conversion"]["pending_versions"], 3);
    }
}

#[test]
fn an_invalid_or_refused_class_fails() {
    let f = cluster();
    for class in ["1+1", "2+0", "7+2", "raid5"] {
        assert_eq!(f.run(&format!("bucket set b --class {class}")).status.code(), Some(2));
    }
    assert_eq!(f.peer.requests_with("/api/"), 0);
    let (status, body) = refused(409, "conflict", "class 4+2 needs 6 peers");
    f.peer.script("PATCH /api/v1/buckets/b", &[(status, &body)]);
    assert_exit(&f.run("bucket set b --class 4+2"), 4, "needs 6 peers");
    assert_exit(&f.run("bucket classes 4+2"), 4, "needs 6 peers");
}

#[test]
fn only_usable_classes_are_listed() {
    let f = cluster();
    assert_eq!(
        text(&f.run("bucket classes")),
        "CLASS       OVERHEAD  PEER LOSSES  ZONE LOSSES\n\
         replicated  3.00      2            0\n\
         2+1         1.50      1            0\n"
    );
    assert_eq!(text(&f.run("bucket classes 2+1")), format!("{SUMMARY}\n"));
}

#[test]
fn listings_show_classes_only_when_a_bucket_is_coded_or_converting() {
    let f = cluster();
    let listed = |bucket: String| {
        f.peer.script("GET /api/v1/buckets", &[(200, &format!(r#"{{"buckets":[{bucket}]}}"#))]);
        text(&f.run("bucket ls"))
    };
    assert!(!listed(bucket("replicated", 0, None)).contains("CLASS"));
    assert!(listed(bucket("2+1", 0, None)).ends_with("2+1    -\n"));
    assert!(
        listed(bucket("replicated", 2, Some("x"))).ends_with("replicated  2.00 MiB (waiting)\n")
    );

    f.peer.script("GET /api/v1/buckets/b", &[(200, &bucket("2+1", 1, Some("peer c")))]);
    let shown = text(&f.run("bucket show b"));
    assert!(shown.contains("1 version (1.00 MiB) left, waiting for peer c\n"), "{shown}");
}

#[test]
fn wait_ends_with_the_conversion_or_its_timeout() {
    let f = cluster();
    let (waiting, done) = (bucket("2+1", 2, Some("peer c")), bucket("2+1", 0, None));
    f.peer.script("GET /api/v1/buckets/b", &[(200, &waiting), (200, &waiting), (200, &done)]);
    let output = f.run("bucket wait b");
    assert_exit(&output, 0, "waiting for peer c");
    assert_eq!(text(&output), "bucket b is in class 2+1\n");

    f.peer.script("GET /api/v1/buckets/b", &[(200, &waiting)]);
    assert_exit(&f.run("bucket wait b --timeout 0"), 6, "2 versions (2.00 MiB) left, waiting for");
}
