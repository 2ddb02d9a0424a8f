//! Paging and input checks of `GET /api/v1/fsck`.

use protocol_api::{FsckPage, FsckState};
use rustix::process::Signal;
use serde_json::json;

use super::daemon::{Daemon, Expect, eventually};

async fn page(daemon: &Daemon, query: &str) -> FsckPage {
    let reply = daemon.admin(&format!("GET /api/v1/fsck?{query}")).expect(200).await;
    serde_json::from_str(&reply.body).unwrap()
}

#[tokio::test]
#[ignore = "long"]
async fn pages_cover_every_live_version_and_pin_once() {
    let a0 = Daemon::start(&["--name", "a0"]).await;
    let (_a1, a2) = (a0.add_peer("a1").await, a0.add_peer("a2").await);
    a0.wait_for_three_voters().await;
    for name in ["box/a", "box/deleted", "boxes/a"] {
        a0.put(name, name).await;
    }
    a0.admin("PATCH /api/v1/buckets/box").json(&json!({ "keep_deleted_ms": 0 })).expect(200).await;
    let overwritten = a0.admin("PUT /api/v1/objects/box/a").body("new").send().await;
    overwritten.unwrap().error_for_status().unwrap();
    let deleted = a0.admin("DELETE /api/v1/objects/box/deleted").send().await;
    deleted.unwrap().error_for_status().unwrap();
    a0.admin("POST /api/v1/content").body("pinned").expect(201).await;
    eventually("full replication", async || {
        (page(&a0, "").await == FsckPage { checked: 4, ..FsckPage::default() }).then_some(())
    })
    .await;
    assert_eq!(page(&a0, "bucket=box").await.checked, 2);

    a2.signal(Signal::KILL);
    let (mut found, mut query) = (Vec::new(), "limit=1".to_owned());
    loop {
        let page = page(&a0, &query).await;
        for problem in page.problems {
            assert_eq!(problem.state, FsckState::UnderReplicated);
            assert_eq!(page.unreachable_peers, ["a2"]);
            found.push((problem.bucket.or(problem.pinned_by).unwrap(), problem.current));
        }
        let Some(next) = page.next else { break };
        query = format!("limit=1&after={next}");
    }
    let expected = [("admin", true), ("box", true), ("box", false), ("boxes", true)];
    assert_eq!(found, expected.map(|(name, current)| (name.to_owned(), current)));
}

#[tokio::test]
async fn bad_input_is_refused() {
    let daemon = Daemon::start(&[]).await;
    for (query, status) in [
        ("bucket=none", 404),
        ("bucket=A", 400),
        ("after=0", 400),
        ("after=zz", 400),
        ("limit=0", 400),
    ] {
        daemon.admin(&format!("GET /api/v1/fsck?{query}")).expect(status).await;
    }
}

#[tokio::test]
async fn a_block_that_never_existed_is_not_data_loss() {
    let daemon = Daemon::start(&["--federate", "false"]).await;
    let root = daemon.put("box/large", &"x".repeat(3 << 20)).await;
    let absent = protocol_base::Cid::of(protocol_base::Codec::Raw, b"absent");
    for path in [format!("content/{absent}"), format!("blocks/{absent}?below={root}")] {
        daemon.admin(&format!("GET /api/v1/{path}")).expect(404).await;
    }
    assert_eq!(daemon.admin("GET /api/v1/repair").expect(200).await.json()["lost_objects"], 0);
}
