//! Tests that requests complete when their work is divided among several commands or reads.

use super::daemon::{Daemon, Expect};
use super::policy_documents::deny;
use super::s3::start;

#[tokio::test]
async fn one_request_removes_a_bucket_with_many_multipart_uploads() {
    let (daemon, s3) = start(&[]).await;
    for _ in 0..130 {
        s3.request("POST /box/a?uploads=").expect(200).await;
    }
    s3.request("DELETE /box").expect(204).await;
    s3.request("HEAD /box").expect(404).await;
    let audit = daemon.admin("GET /api/v1/audit").expect(200).await.body;
    assert_eq!(audit.matches("remove bucket box").count(), 1, "{audit}");
}

/// Follows a listing to its end, and returns the length of each page.
async fn pages(daemon: &Daemon, path: &str, field: &str) -> Vec<usize> {
    let mut lengths = Vec::new();
    let mut query = String::new();
    loop {
        let page = daemon.admin(&format!("GET /api/v1/{path}{query}")).expect(200).await.json();
        lengths.push(page[field].as_array().unwrap().len());
        let Some(next) = page["next"].as_str() else { return lengths };
        query = format!("?after={next}");
    }
}

#[tokio::test]
async fn an_expensive_policy_gives_short_pages_that_omit_nothing() {
    let (daemon, s3) = start(&[]).await;
    daemon.put("own/k00", "").await;
    let resources = vec![format!("own/*{}x*", "?".repeat(500)); 37].join(" ");
    s3.put_policy("own", &[deny("*", "*", &resources)]).expect(204).await;
    let feed = "GET /api/v1/changes/own";
    let mut cursor = daemon.admin(feed).expect(200).await.text("cursor");
    for number in 1..20 {
        s3.put(&format!("own/k{number:02}"), "").await;
    }
    for (length, more) in [(7, true), (7, true), (5, false)] {
        let page = daemon.admin(&format!("{feed}?cursor={cursor}")).expect(200).await;
        assert_eq!(page.json()["changes"].as_array().unwrap().len(), length);
        assert_eq!(page.json()["more"], more);
        cursor = page.text("cursor");
    }
    for number in 1..10 {
        s3.put("own/k00", &number.to_string()).await;
    }
    assert_eq!(pages(&daemon, "objects/own", "objects").await, [7, 7, 6]);
    assert_eq!(pages(&daemon, "versions/own/k00", "versions").await, [7, 3]);
    assert_eq!(pages(&daemon, "objects", "objects").await, [20]);
    let archive = daemon.admin("GET /api/v1/zip/own").expect(200).await.body;
    assert!((0..20).all(|number| archive.contains(&format!("k{number:02}"))));
}
