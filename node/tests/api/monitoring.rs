//! Status, events, metrics, request ids and the loss of quorum.

use protocol_api::HealthState;
use rustix::process::Signal;

use super::daemon::{Daemon, Expect, eventually, status_when};

#[tokio::test]
#[ignore = "long"]
async fn status_covers_every_peer_and_survives_the_loss_of_quorum() {
    let a0 = Daemon::start(&["--name", "a0"]).await;
    let (a1, a2) = (a0.add_peer("a1").await, a0.add_peer("a2").await);
    let status = status_when(&a0, "three voters with statistics", |status| {
        status.health.failures_tolerated == 1
            && status.peers.iter().all(|peer| peer.stats.is_some())
    })
    .await;
    a0.log_line("changing Raft voters promoted=\"a").await;
    for peer in status.peers {
        let stats = peer.stats.unwrap();
        assert!(peer.reachable && peer.clock_offset_ms.is_some());
        assert_eq!(stats.version, env!("CARGO_PKG_VERSION"));
    }
    eventually("a1's request rate, seen through a0", async || {
        a1.admin("GET /api/v1/cluster").expect(200).await;
        let status = a0.admin("GET /api/v1/status").expect(200).await.json();
        let details = &status["peer_details"][status["peers"][1]["peer_id"].as_str().unwrap()];
        details["supported_level"].as_u64().filter(|level| *level >= 4)?;
        status["peers"][1]["stats"]["requests_per_s"].as_f64().filter(|rate| *rate > 0.0)
    })
    .await;

    a1.signal(Signal::STOP);
    a2.signal(Signal::KILL);
    a0.log_line("WARN node::api::monitor::quorum: quorum lost").await;
    let reason = "no quorum (1 of 3 voters reachable); start a1 or a2";
    status_when(&a0, reason, |status| status.health.summary == format!("Unavailable: {reason}."))
        .await;
    let session = a0.sign_in(&a0.token).expect(200).await;
    a0.sign_in("wrong").expect(401).await;
    a0.guest("GET /api/v1/status").header("cookie", session.cookie()).expect(200).await;
    assert!(
        a0.admin("GET /metrics").expect(200).await.body.contains("\nshoal_cluster_has_quorum 0\n")
    );
    let (read, write, unknown) = tokio::join!(
        a0.admin("GET /api/v1/buckets").expect(503),
        a0.admin("PUT /api/v1/buckets/box").expect(503),
        a0.guest("GET /api/v1/buckets").bearer_auth("wrong").expect(503),
    );
    let remedy = "if another peer was recovered, restart this one with --rejoin TICKET; \
                  if a majority is lost for good, see `shoald recover --help`";
    assert_eq!(read.json()["detail"], format!("{reason}; {remedy}"));
    assert!(write.body.contains(reason), "{}", write.body);
    assert!(!unknown.body.contains("a1"), "{}", unknown.body);

    a1.signal(Signal::CONT);
    a0.log_line("quorum restored").await;
    let status =
        status_when(&a0, "degraded", |status| status.health.state == HealthState::Degraded).await;
    assert_eq!((status.health.failures_tolerated, status.peers[2].reachable), (0, false));
}

#[tokio::test]
async fn event_streams_are_bounded_and_end_on_shutdown() {
    let daemon = Daemon::start(&[]).await;
    let mut streams = Vec::new();
    for _ in 0..64 {
        streams.push(
            daemon.admin("GET /api/v1/events").send().await.unwrap().error_for_status().unwrap(),
        );
    }
    daemon.admin("GET /api/v1/events").expect(429).await;
    let other = daemon.restricted("ann").await;
    daemon
        .admin("PATCH /api/v1/users/ann")
        .json(&serde_json::json!({ "restricted": false }))
        .expect(200)
        .await;
    streams.push(other.request("GET events").send().await.unwrap().error_for_status().unwrap());
    daemon.signal(Signal::TERM);
    for stream in streams {
        stream.text().await.expect("the stream ends cleanly");
    }
}

#[tokio::test]
async fn metric_labels_contain_no_client_text() {
    let daemon = Daemon::start_plainly(&[]).await;
    daemon.put("box/MARKER", "12345").await;
    daemon.guest("MARKER /MARKER").expect(404).await;
    for series in [
        r#"shoal_http_requests_total{method="PUT",route="/api/v1/objects/{bucket}/{*key}",code="201"} 1"#,
        r#"shoal_http_requests_total{method="other",route="unmatched",code="404"} 1"#,
        r#"shoal_cluster_peers{state="dead"} 0"#,
        "shoal_http_received_bytes_total 5",
        "shoal_repair_under_replicated_blocks 0",
        "shoal_disk_free_bytes ",
        "process_cpu_seconds_total ",
        "process_resident_memory_bytes ",
    ] {
        eventually(series, async || {
            let text = daemon.admin("GET /metrics").expect(200).await.body;
            assert!(!text.contains("MARKER") && text.matches("# EOF").count() == 1, "{text}");
            text.lines().any(|line| line.starts_with(series)).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn responses_and_log_lines_share_a_request_id() {
    let daemon = Daemon::start(&[]).await;
    for (line, status) in [
        ("GET /healthz", 200),
        ("GET /api/v1/users", 401),
        ("GET /nope", 404),
        ("PUT /metrics", 405),
    ] {
        let reply = daemon.guest(line).header("x-request-id", "not plain").expect(status).await;
        let id = reply.header("x-request-id");
        assert_eq!(id.len(), 16, "{line}");
        let logged = daemon.log_line(&format!("request_id={id}")).await;
        assert!(logged.contains(&format!("status={status}")), "{logged}");
    }
    let reply = daemon.guest("GET /healthz").header("x-request-id", "proxy-1").expect(200).await;
    assert_eq!(reply.header("x-request-id"), "proxy-1");
}
