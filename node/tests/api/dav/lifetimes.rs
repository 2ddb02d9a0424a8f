//! Links and locks last as long as what they belong to.

use reqwest::RequestBuilder;
use serde_json::json;

use super::Drive;
use crate::api::daemon::{Daemon, Expect, share};

async fn succeed(request: RequestBuilder) {
    request.send().await.unwrap().error_for_status().unwrap();
}

#[tokio::test]
async fn links_and_drop_boxes_survive_saves_and_follow_their_folder() {
    let daemon = Daemon::start(&[]).await;
    let drive = Drive::with_bucket(&daemon).await;
    daemon.put("box/old/a", "1").await;
    let file = share(&daemon, json!({ "bucket": "box", "key": "old/a" })).await;
    let folder = share(&daemon, json!({ "bucket": "box", "key": "old/" })).await;
    let inbox = share(&daemon, json!({ "bucket": "box", "key": "old/in/", "upload": {} })).await;
    let download = |path: &str| daemon.guest(&format!("GET {path}?download"));
    drive.transfer("MOVE box/old/a", "box/old/a~").expect(201).await;
    drive.put("box/old/a", "").expect(201).await;
    drive.request("DELETE box/old/a~").expect(204).await;
    drive.put("box/old/a", "2").expect(204).await;
    let bucket = daemon.admin("GET /api/v1/buckets/box").expect(200).await.json();
    assert_eq!(bucket["versions"], 2);

    drive.transfer("MOVE box/old", "box/new").expect(201).await;
    daemon.put("box/old/a", "private").await;
    assert_eq!(download(&file).expect(200).await.body, "2");
    assert_eq!(download(&format!("{folder}/a")).expect(200).await.body, "2");
    daemon.guest(&format!("PUT {inbox}/b")).body("sent").expect(204).await;
    assert_eq!(drive.get("box/new/in/b").await, "sent");

    drive.request("MKCOL other").expect(201).await;
    drive.transfer("MOVE box/new", "other/new").expect(201).await;
    drive.request("MKCOL box/new").expect(201).await;
    drive.put("box/new/a", "private").expect(201).await;
    for link in [file, folder, inbox] {
        download(&link).expect(404).await;
    }
}

#[tokio::test]
async fn a_lock_ends_with_its_user_or_its_bucket() {
    let daemon = Daemon::start(&[]).await;
    let admin = Drive::with_bucket(&daemon).await;
    let ann = daemon.restricted("ann").await;
    succeed(daemon.admin("PUT /api/v1/grants/box/ann").json(&json!({ "access": "write" }))).await;
    Drive { user: "ann", secret: &ann.token, ..admin }.lock("box/a").expect(201).await;
    admin.put("box/a", "1").expect(423).await;
    succeed(daemon.admin("DELETE /api/v1/users/ann")).await;
    admin.put("box/a", "").expect(204).await;
    daemon.restricted("ann").await;
    admin.lock("box/a").expect(200).await;

    let listed = daemon.admin("GET /api/v1/versions/box/a").expect(200).await.json();
    for version in listed["versions"].as_array().unwrap() {
        let number = version["version"].as_str().unwrap();
        succeed(daemon.admin(&format!("DELETE /api/v1/objects/box/a?version={number}"))).await;
    }
    admin.request("DELETE box").expect(204).await;
    admin.request("MKCOL box").expect(201).await;
    admin.put("box/a", "2").expect(201).await;
    admin.lock("box/a").expect(200).await;
    admin.put("box/a", "3").expect(423).await;
}
