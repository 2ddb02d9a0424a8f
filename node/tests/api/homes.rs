//! A home is created once, and is hidden from other unrestricted users in every API.

use serde_json::json;

use super::content_search::wait_for_hits;
use super::daemon::{Daemon, Expect};
use super::s3_client::S3;

#[tokio::test]
async fn an_unrestricted_user_finds_no_trace_of_a_home() {
    let daemon = Daemon::start(&[]).await;
    let owner = daemon.restricted("annabel").await;
    let other = daemon.restricted("bob").await;
    daemon.admin("PATCH /api/v1/users/bob").json(&json!({ "restricted": false })).expect(200).await;
    assert!(owner.request("GET home").expect(200).await.json()["bucket"].is_null());
    let home = owner.request("POST home").expect(200).await.text("bucket");
    for line in ["POST home", "GET home"] {
        assert_eq!(owner.request(line).expect(200).await.text("bucket"), home);
    }
    let put = owner.request(&format!("PUT objects/{home}/diary.txt")).body("walrus");
    let cid = put.expect(201).await.text("cid");
    let acquire = json!({ "op": "acquire", "owner": "me", "ttl_ms": 3_600_000 });
    owner.request(&format!("POST locks/{home}/job")).json(&acquire).expect(200).await;
    daemon.put("open/a", "a").await;
    other.request("GET objects/open/a").expect(200).await;

    for word in ["walrus", "diary"] {
        wait_for_hits(&daemon, word, &["diary.txt"]).await;
        for (user, total) in [(&owner, 1), (&other, 0)] {
            let found = user.request(&format!("GET search?q={word}")).expect(200).await;
            assert_eq!(found.json()["total"], total);
        }
    }
    assert_eq!(other.request("GET indexing").expect(200).await.json()["indexed"], 0);
    for (listing, status) in [
        (other.request("GET buckets"), 200),
        (other.request("GET objects?owner=annabel"), 200),
        (other.request("GET locks"), 200),
        (S3::new(&daemon, "bob").await.request("GET /"), 200),
        (daemon.guest("PROPFIND /dav/").bearer_auth(&other.token).header("depth", "1"), 207),
    ] {
        let body = listing.expect(status).await.body;
        assert!(!body.contains(&home), "{body}");
    }
    for route in ["buckets", "objects", "trash", "changes", "zip"] {
        other.request(&format!("GET {route}/{home}")).expect(404).await;
    }
    // A CID is a secret: an unrestricted user who is told one can read its content.
    other.request(&format!("GET content/{cid}")).expect(200).await;
}
