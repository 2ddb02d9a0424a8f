//! The timeout preset as a cluster setting.

use serde_json::json;

use super::daemon::{Daemon, Expect, eventually};

#[tokio::test]
async fn the_preset_is_set_at_founding_learnt_by_joiners_and_changed_live() {
    let founder = Daemon::start(&["--timeouts", "wan"]).await;
    let joiner = founder.add_peer("b").await;
    let applies = async |preset: &str| {
        eventually("the joiner's preset", async || {
            let status = joiner.admin("GET /api/v1/status").expect(200).await;
            (status.text("timeouts") == preset).then_some(())
        })
        .await;
    };
    applies("wan").await;

    let patch = |body| founder.admin("PATCH /api/v1/cluster/settings").json(&body);
    patch(json!({ "timeouts": "slow" })).expect(422).await;
    patch(json!({ "timeouts": "lan", "replicas": 0 })).expect(400).await;
    let unchanged = founder.admin("GET /api/v1/cluster/settings").expect(200).await;
    assert_eq!(unchanged.text("timeouts"), "wan");

    let changed = patch(json!({ "timeouts": "lan", "grace_ms": 5 })).expect(200).await.json();
    assert_eq!((&changed["timeouts"], &changed["grace_ms"]), (&json!("lan"), &json!(5)));
    applies("lan").await;
}
