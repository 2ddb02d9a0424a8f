//! Tests that `fsck --delete-lost` removes a version only when a peer confirms its loss.

use protocol_api::{DiskState, DiskStatus, PeerStats, PeerStatus, Status};
use protocol_base::Kind;
use serde_json::json;

use super::fake::{FakePeer, refused};
use super::{home, shoal, text};

fn lost_page() -> String {
    let problem = json!({
        "state": "lost", "bucket": "box", "key": "parts", "version": "7", "current": false,
        "cid": "", "size": 1, "lost_blocks": 1, "unavailable_blocks": 0, "under_replicated_blocks": 0,
    });
    json!({ "problems": [problem], "checked": 1, "unreachable_peers": [] }).to_string()
}

fn status_with_disk(state: DiskState) -> String {
    let disk = DiskStatus { path: "/mnt/hdd".into(), state, ..DiskStatus::default() };
    let stats = Some(PeerStats { disks: vec![disk], ..PeerStats::default() });
    let peers = vec![PeerStatus { stats, ..PeerStatus::default() }];
    json!(Status { peers, ..Status::default() }).to_string()
}

#[test]
fn a_failed_read_is_not_taken_for_data_loss() {
    for (status, kind) in [(403, "denied"), (500, "internal"), (502, "corrupt")] {
        let peer = FakePeer::start();
        peer.script("GET /api/v1/fsck", &[(200, &lost_page())]);
        peer.script("GET /api/v1/status", &[(200, &status_with_disk(DiskState::Online))]);
        peer.script("GET /api/v1/objects/box/parts", &[(status, &refused(status, kind, "no").1)]);
        peer.script("DELETE /api/v1/objects/box/parts", &[(200, "{}")]);
        let output = shoal(&[&peer.url], &["fsck", "--delete-lost"], home().path());
        let is_lost = kind == "corrupt";
        assert_eq!(peer.recorded("DELETE").len(), usize::from(is_lost), "{kind}");
        assert_eq!(output.status.success(), is_lost, "{kind}");
        assert_eq!(text(&output).lines().last().unwrap().contains("box/parts"), is_lost, "{kind}");
    }
}

#[test]
fn nothing_is_removed_while_a_disk_may_come_back() {
    let peer = FakePeer::start();
    peer.script("GET /api/v1/fsck", &[(200, &lost_page()), (200, &lost_page())]);
    let status = status_with_disk(DiskState::Missing);
    peer.script("GET /api/v1/status", &[(200, &status), (200, &status)]);
    for arguments in [&["fsck"][..], &["fsck", "--delete-lost"]] {
        let output = shoal(&[&peer.url], arguments, home().path());
        assert_eq!(output.status.code(), Some(Kind::Corrupt.exit_status().into()));
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains("/mnt/hdd") && error.contains("reconnect"), "{error}");
        assert!(peer.recorded("DELETE").is_empty());
    }
}
