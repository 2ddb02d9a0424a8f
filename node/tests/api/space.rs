//! Tests that failed uploads free their space, that the status reports usable space, and that a
//! refused write names its cause.

use protocol_api::{CapacityState, HealthState};
use protocol_base::{Cid, Codec, Prng};
use rustix::process::Signal;
use serde_json::json;

use super::daemon::{Daemon, Expect, eventually, status_when};
use super::s3_client::S3;

const MIB: usize = 1 << 20;

fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut prng = Prng::new(seed);
    (0..bytes / 8).flat_map(|_| prng.next_u64().to_le_bytes()).collect()
}

/// Waits until a peer holds only the one small block that the wait itself keeps writing. Those
/// writes keep the upload session open, so closing it cannot be what frees the rest.
async fn wait_until_freed(daemon: &Daemon, gateway: &Daemon) {
    eventually("the failed upload's blocks to be freed", async || {
        let written = gateway.admin("PUT /api/v1/objects/box/small").body("x").send().await;
        let metrics = daemon.admin("GET /metrics").expect(200).await.body;
        let is_freed = metrics.lines().any(|line| line == "shoal_store_blocks 1");
        (written.unwrap().status().is_success() && is_freed).then_some(())
    })
    .await;
}

/// Resumable uploads and CAR imports send their blocks like this.
#[tokio::test]
async fn ending_a_refused_upload_frees_its_space() {
    let daemon = Daemon::start(&["--capacity", "12MiB"]).await;
    let upload = daemon.admin("POST /api/v1/uploads").expect(201).await.text("upload");
    for seed in 0..12 {
        let block = noise(seed, MIB);
        let line = format!("PUT /api/v1/blocks/{}?upload={upload}", Cid::of(Codec::Raw, &block));
        daemon.admin(&line).body(block).expect(if seed < 11 { 201 } else { 507 }).await;
    }
    daemon.admin(&format!("DELETE /api/v1/uploads/{upload}")).expect(204).await;
    wait_until_freed(&daemon, &daemon).await;
    daemon.admin("PUT /api/v1/objects/box/next").body(noise(99, 5 * MIB)).expect(201).await;
}

#[tokio::test]
#[ignore = "long"]
async fn refused_streams_free_their_space_on_every_peer() {
    let a = Daemon::start(&["--name", "a", "--capacity", "1GB"]).await;
    let b = a.add_peer_with("b", &["--capacity", "8MiB"]).await;
    status_when(&a, "two replicas", |status| status.capacity.as_ref().unwrap().replicas == 2).await;
    let s3 = S3::new(&a, "admin").await;
    a.put("box/small", "x").await;
    let id = s3.request("POST /box/parts?uploads=").expect(200).await.elements("UploadId").concat();
    for request in [
        a.admin("PUT /api/v1/objects/box/large"),
        a.admin("POST /api/v1/content"),
        s3.request("PUT /box/large"),
        s3.request(&format!("PUT /box/parts?partNumber=1&uploadId={id}")),
    ] {
        let refusal = request.body(noise(1, 14 * MIB)).expect(507).await.body;
        assert!(refusal.contains("must reach 2 peers, but peer b is full"), "{refusal}");
        wait_until_freed(&a, &a).await;
        wait_until_freed(&b, &a).await;
    }
}

#[tokio::test]
async fn a_failed_checksum_frees_its_upload_and_no_other() {
    let daemon = Daemon::start(&[]).await;
    daemon.put("box/small", "x").await;
    let upload = daemon.admin("POST /api/v1/uploads").expect(201).await.text("upload");
    let s3 = S3::new(&daemon, "admin").await;
    let request = s3.with("PUT /box/large", &[("content-md5", "AAAAAAAAAAAAAAAAAAAAAA==")]);
    request.body(noise(1, 3 * MIB)).expect(400).await;
    wait_until_freed(&daemon, &daemon).await;
    // An upload with a lease outlives the request that began it.
    daemon.admin(&format!("POST /api/v1/content?upload={upload}")).body("part").expect(201).await;
}

#[tokio::test]
#[ignore = "long"]
async fn status_shows_usable_space_and_the_peers_that_limit_it() {
    let a = Daemon::start(&["--name", "a", "--capacity", "1GB"]).await;
    let _b = a.add_peer_with("b", &["--capacity", "12MiB"]).await;
    let _c = a.add_peer_with("c", &["--capacity", "5MiB"]).await;
    let capacity_when = async |state| {
        status_when(&a, &format!("{state:?} capacity"), |status| {
            status.capacity.as_ref().is_some_and(|it| it.replicas == 3 && it.state == state)
        })
        .await
    };
    let empty = capacity_when(CapacityState::Available).await.capacity.unwrap();
    assert_eq!((empty.usable_bytes, empty.limited_by), (5 << 20, vec!["c".to_owned()]));
    a.admin("PUT /api/v1/objects/box/1").body(noise(1, 6 * MIB)).expect(201).await;
    assert_eq!(capacity_when(CapacityState::Reduced).await.capacity.unwrap().limited_by, ["c"]);
    a.admin("PUT /api/v1/objects/box/2").body(noise(2, 5 * MIB)).expect(201).await;
    let health = capacity_when(CapacityState::Full).await.health;
    assert_eq!(health.state, HealthState::Degraded);
    assert!(health.summary.starts_with("Full: no space is left on b and c"), "{}", health.summary);
    a.admin("PUT /api/v1/objects/box/3").body(noise(3, 3 * MIB)).expect(507).await;
}

#[tokio::test]
async fn with_one_of_two_peers_offline_the_error_names_remedies_that_work() {
    let a = Daemon::start(&["--name", "a"]).await;
    let b = a.add_peer("b").await;
    status_when(&a, "two replicas", |status| status.capacity.as_ref().unwrap().replicas == 2).await;
    b.signal(Signal::KILL);
    status_when(&a, "the remedy", |status| status.health.summary.contains("start b, or")).await;
    let detail = a.admin("PUT /api/v1/objects/box/a").body("x").expect(503).await.text("detail");
    for part in [
        "peer b is offline",
        "upload --replicas 1",
        "config --replicas 1` would also delete copies",
    ] {
        assert!(detail.contains(part), "{detail}");
    }
    a.admin("PUT /api/v1/objects/box/a?replicas=1").body("x").expect(201).await;
    a.admin("PATCH /api/v1/cluster/settings").json(&json!({ "replicas": 1 })).expect(200).await;
    status_when(&a, "one replica", |status| status.replicas == 1).await;
    a.put("box/b", "y").await;
}

#[tokio::test]
async fn a_quota_that_deleted_versions_fill_says_how_to_free_it() {
    let daemon = Daemon::start(&[]).await;
    daemon.admin("PUT /api/v1/buckets/box").json(&json!({ "quota_bytes": 8 })).expect(201).await;
    let first = daemon.admin("PUT /api/v1/objects/box/a").body("123456").expect(201).await.json();
    let s3 = S3::new(&daemon, "admin").await;
    s3.request("DELETE /box/a").expect(204).await;
    let refusal = s3.request("PUT /box/b").body("123456").expect(403).await.body;
    assert!(refusal.contains("deleted objects") && refusal.contains("rm --version"), "{refusal}");
    let version = first["version"].to_string().replace('"', "");
    daemon.admin(&format!("DELETE /api/v1/objects/box/a?version={version}")).expect(200).await;
    s3.put("box/b", "123456").await;
}
