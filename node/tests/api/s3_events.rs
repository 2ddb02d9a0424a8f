//! MinIO's event stream, which `mc mirror --watch` follows.

use reqwest::Response;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::daemon::Expect;
use super::s3::{fails, start};
use super::s3_client::S3;

/// The values are not sorted, as in the signatures of `mc`.
const LISTEN: &str = "GET /box/?events=s3%3AObjectCreated%3A%2A&events=s3%3AObjectRemoved%3A%2A\
    &events=s3%3ABucketCreated%3A%2A&ping=1&prefix=in%2F&suffix=.jpg";

async fn listen(s3: &S3) -> Response {
    s3.request(LISTEN).send().await.unwrap().error_for_status().unwrap()
}

/// Returns the next event, or `None` if the stream fails.
async fn next_event(stream: &mut Response) -> Option<Value> {
    for _ in 0..90 {
        let line = stream.chunk().await.ok()?.expect("a clean end would hide missed changes");
        let message: Value = serde_json::from_slice(&line).unwrap();
        if let Some(record) = message["Records"].get(0) {
            return Some(record.clone());
        }
    }
    panic!("the stream has only pings");
}

#[tokio::test]
async fn selected_changes_arrive_until_the_peer_stops() {
    let (daemon, s3) = start(&[]).await;
    let mut stream = listen(&s3).await;
    for name in ["box/out/a.jpg", "box/in/a.txt", "other/in/a.jpg", "box/in/a%20b.jpg"] {
        daemon.put(name, "photo").await;
    }
    let created = next_event(&mut stream).await.unwrap();
    assert_eq!(created["eventName"], "s3:ObjectCreated:Put");
    assert_eq!(created["s3"]["object"]["key"], "in/a b.jpg");
    assert_eq!(created["s3"]["object"]["size"], 5);
    s3.request("DELETE /box/in/a%20b.jpg").expect(204).await;
    assert_eq!(next_event(&mut stream).await.unwrap()["eventName"], "s3:ObjectRemoved:Delete");

    fails(s3.request("GET /box?events=s3%3AObjectAccessed%3A%2A"), 501, "NotImplemented").await;
    fails(s3.request(&LISTEN.replace("/box/", "/")), 501, "NotImplemented").await;
    fails(s3.request(&LISTEN.replace("ping=1", "ping=0")), 400, "InvalidArgument").await;
    daemon.signal(Signal::TERM);
    assert_eq!(next_event(&mut stream).await, None);
}

#[tokio::test]
async fn a_stream_fails_when_its_user_loses_access() {
    let (daemon, _) = start(&[]).await;
    daemon.open("box").await;
    let restrict = daemon.admin("PATCH /api/v1/users/ann").json(&json!({ "restricted": true }));
    for (user, revocation) in [("ann", restrict), ("bob", daemon.admin("DELETE /api/v1/users/bob"))]
    {
        let body = json!({ "name": user, "restricted": false });
        daemon.admin("POST /api/v1/users").json(&body).expect(201).await;
        let mut stream = listen(&S3::new(&daemon, user).await).await;
        revocation.send().await.unwrap().error_for_status().unwrap();
        daemon.put(&format!("box/in/{user}.jpg"), "photo").await;
        assert_eq!(next_event(&mut stream).await, None);
    }
}
