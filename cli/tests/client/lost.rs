//! Tests that `fsck --delete-lost` removes a version only when a peer confirms its loss.

use serde_json::json;

use super::fake::{FakePeer, refused};
use super::{home, shoal, text};

#[test]
fn a_failed_read_is_not_taken_for_data_loss() {
    let problem = json!({
        "state": "lost", "bucket": "box", "key": "parts", "version": "7", "current": false,
        "cid": "", "size": 1, "lost_blocks": 1, "unavailable_blocks": 0, "under_replicated_blocks": 0,
    });
    let page = json!({ "problems": [problem], "checked": 1, "unreachable_peers": [] }).to_string();
    for (status, kind) in [(403, "denied"), (500, "internal"), (502, "corrupt")] {
        let peer = FakePeer::start();
        peer.script("GET /api/v1/fsck", &[(200, &page)]);
        peer.script("GET /api/v1/objects/box/parts", &[(status, &refused(status, kind, "no").1)]);
        peer.script("DELETE /api/v1/objects/box/parts", &[(200, "{}")]);
        let output = shoal(&[&peer.url], &["fsck", "--delete-lost"], home().path());
        let is_lost = kind == "corrupt";
        assert_eq!(peer.recorded("DELETE").len(), usize::from(is_lost), "{kind}");
        assert_eq!(output.status.success(), is_lost, "{kind}");
        assert_eq!(text(&output).lines().last().unwrap().contains("box/parts"), is_lost, "{kind}");
    }
}
