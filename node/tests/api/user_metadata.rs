//! User metadata in the native API.

use serde_json::{Value, json};

use super::daemon::{Daemon, Expect};

async fn metadata(daemon: &Daemon, name: &str) -> Value {
    let request = daemon.admin(&format!("GET /api/v1/objects/{name}?meta=true"));
    request.expect(200).await.json()["metadata"].clone()
}

#[tokio::test]
async fn metadata_is_written_listed_copied_and_replaced() {
    let daemon = Daemon::start(&[]).await;
    let put = daemon.admin("PUT /api/v1/objects/box/f?metadata=a=1=2&metadata=b=%C3%A9").body("x");
    let (written, entries) = (put.expect(201).await.json(), json!({ "a": "1=2", "b": "é" }));
    assert_eq!(written["metadata"], entries);
    let listing = daemon.admin("GET /api/v1/objects/box?metadata=true").expect(200).await.json();
    assert_eq!(listing["objects"][0]["metadata"], entries);
    let copy = json!({ "op": "copy", "from": { "bucket": "box", "key": "f" } });
    daemon.admin("POST /api/v1/objects/box/copy").json(&copy).expect(200).await;

    let set = || {
        let request = daemon.admin("POST /api/v1/objects/box/f");
        let request = request.header("if-match", written["version"].to_string());
        request.json(&json!({ "op": "set", "metadata": { "c": "3" } }))
    };
    set().expect(200).await;
    set().expect(412).await;
    assert_eq!(metadata(&daemon, "box/f").await, json!({ "c": "3" }));
    assert_eq!(metadata(&daemon, "box/copy").await, entries);
    let versions = daemon.admin("GET /api/v1/versions/box/f").expect(200).await.json();
    assert_eq!(versions["versions"].as_array().unwrap().len(), 1);

    daemon.admin("PUT /api/v1/objects/box/f").body("y").expect(200).await;
    assert_eq!(metadata(&daemon, "box/f").await, Value::Null);
}

#[tokio::test]
async fn invalid_metadata_changes_nothing() {
    let daemon = Daemon::start(&[]).await;
    daemon.admin("PUT /api/v1/objects/box/f?metadata=a=1").body("x").expect(201).await;
    let large = format!("a={}", "x".repeat(8192));
    for query in ["a", "A=1", "a=%0A", "a=1&metadata=a=2", &large] {
        let request = daemon.admin(&format!("PUT /api/v1/objects/box/f?metadata={query}"));
        request.body("y").expect(400).await;
    }
    for body in [
        json!({ "op": "set", "metadata": { "a b": "1" } }),
        json!({ "op": "set", "metadata": {}, "public": true }),
        json!({ "op": "restore", "version": "1", "metadata": {} }),
    ] {
        daemon.admin("POST /api/v1/objects/box/f").json(&body).expect(400).await;
    }
    let misspelt = json!({ "op": "set", "metdata": {} });
    daemon.admin("POST /api/v1/objects/box/f").json(&misspelt).expect(422).await;
    assert_eq!(metadata(&daemon, "box/f").await, json!({ "a": "1" }));
}
