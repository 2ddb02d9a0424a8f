//! Folders: their existence, listings, and changes that take many commands.

use futures::future::join_all;

use super::Drive;
use crate::api::daemon::{Daemon, Expect};
use crate::api::policy_documents::{deny, document};

#[tokio::test]
async fn a_folder_stays_until_it_is_deleted() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let bucket = daemon.admin("GET /api/v1/buckets/box").expect(200).await.json();
    assert_eq!(bucket["keep_deleted_ms"], 30 * 86_400_000_u64);
    drive.put("box/new/a", "").expect(409).await;
    drive.put("other/a", "").expect(409).await;
    drive.request("MKCOL New%20folder").expect(403).await;
    drive.request("MKCOL box/new").expect(201).await;
    drive.request("MKCOL box/new/").expect(405).await;
    drive.put("box/new", "").expect(405).await;
    assert!(drive.list("box/new").await.is_empty());

    // Other APIs create folders without markers.
    daemon.put("box/deleted/a", "").await;
    daemon.put("box/moved/a", "").await;
    drive.request("DELETE box/deleted/a").expect(204).await;
    drive.transfer("MOVE box/moved/a", "box/a").expect(201).await;
    assert_eq!(drive.list("box/").await, ["box/a", "box/deleted/", "box/moved/", "box/new/"]);

    drive.request("DELETE box/a/").expect(404).await;
    drive.request("DELETE box").expect(409).await;
    drive.request("DELETE box/moved").expect(204).await;
    drive.request("GET box/moved/").expect(404).await;
    let refused = drive.request("PROPFIND box").header("depth", "infinity").expect(403).await;
    assert!(refused.body.contains("propfind-finite-depth"));
}

#[tokio::test]
#[ignore = "long"]
async fn a_folder_of_several_pages_is_listed_moved_and_deleted() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    let names = |folder: &str| (0..300).map(|n| format!("box/{folder}/{n:03}")).collect::<Vec<_>>();
    for batch in names("old").chunks(30) {
        join_all(batch.iter().map(|name| daemon.put(name, ""))).await;
    }
    assert_eq!(drive.list("box/old").await, names("old"));
    drive.transfer("MOVE box/old", "box/old/inside").expect(403).await;
    drive.transfer("MOVE box/old", "box/new").expect(201).await;
    assert_eq!(drive.list("box").await, ["box/new/"]);
    assert_eq!(drive.list("box/new").await, names("new"));
    drive.request("DELETE box/new").expect(204).await;
    assert!(drive.list("box").await.is_empty());
}

#[tokio::test]
async fn a_change_that_fails_partway_loses_nothing() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    for name in ["from/a", "from/stuck", "to/a", "to/extra"] {
        daemon.put(&format!("box/{name}"), name).await;
    }
    let policy = document(&[deny("*", "DeleteObject", "box/from/stuck")]);
    daemon
        .admin("PUT /api/v1/buckets/box/policy")
        .body(policy)
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();

    let partial = drive.transfer("MOVE box/from", "box/to").expect(207).await;
    assert_eq!(partial.elements("D:href"), ["/dav/box/from/stuck"]);
    assert_eq!(partial.elements("D:status"), ["HTTP/1.1 403 Forbidden"]);
    assert_eq!(drive.list("box/from").await, ["box/from/stuck"]);
    assert_eq!(drive.list("box/to").await, ["box/to/a", "box/to/extra"]);
    assert_eq!(drive.get("box/to/a").await, "from/a");

    // Nothing changes, so the status is a plain error.
    drive.request("DELETE box/from").expect(403).await;
    drive.put("box/from/b", "").expect(201).await;
    drive.request("DELETE box/from").expect(207).await;

    // Once every member has arrived, the rest of the target goes.
    drive.transfer("COPY box/from", "box/to").expect(204).await;
    assert_eq!(drive.list("box/to").await, ["box/to/stuck"]);
}

#[tokio::test]
async fn objects_that_a_drive_cannot_show_are_moved_but_never_deleted() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    daemon.put("box/odd//hidden", "kept").await;
    daemon.put("box/odd/%01%3C%26", "").await;
    assert_eq!(drive.list("box/odd").await, ["box/odd/%01%3C%26"]);
    let named = drive.properties("box/odd/%01%3C%26", "<displayname/>").await;
    assert_eq!(named.elements("D:displayname"), ["\u{fffd}&lt;&amp;"]);
    drive.request("DELETE box/odd").expect(409).await;
    drive.transfer("MOVE box/odd", "box/new").expect(201).await;
    assert_eq!(daemon.admin("GET /api/v1/objects/box/new//hidden").expect(200).await.body, "kept");
}
