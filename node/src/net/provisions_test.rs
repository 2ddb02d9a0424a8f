//! Tests provider announcements and lookups on loopback.

use protocol::catalog::ProviderKey;

use super::test_peer::{Plan, TestPeer, soon};
use crate::env::Net;

#[tokio::test]
async fn who_gives_something_is_found_by_those_who_know_its_name() {
    let host = TestPeer::start(Plan { cluster: 1, ..Plan::default() }).await;
    let plan = |cluster| Plan { cluster, bootstrap: vec![host.named_address()], ..Plan::default() };
    let (giver, seeker) = (TestPeer::start(plan(2)).await, TestPeer::start(plan(3)).await);
    let (name, other) = (ProviderKey([1; 32]), ProviderKey([2; 32]));
    let found = async {
        loop {
            // Retry until the peers have discovered each other.
            giver.net.provide(name).await;
            if let Some(found) = seeker.net.providers(name).recv().await {
                return found;
            }
        }
    };
    assert_eq!(soon("a peer that gives it", found).await, giver.named_address());
    let nobody = async { seeker.net.providers(other).recv().await };
    assert_eq!(soon("the end of a search", nobody).await, None);
    // A lookup omits the local peer.
    let own = async { giver.net.providers(name).recv().await };
    assert_eq!(soon("the end of a search", own).await, None);
}
