//! Tests provider announcements and lookups on loopback.

use node_runtime::env::Net;
use protocol_federation::catalog::ProviderKey;

use crate::net::test_peer::{PeerOptions, TestPeer, within_deadline};

#[tokio::test]
async fn lookup_finds_an_announced_provider() {
    let host = TestPeer::start(PeerOptions { cluster: 1, ..PeerOptions::default() }).await;
    let plan = |cluster| PeerOptions {
        cluster,
        bootstrap: vec![host.named_address()],
        ..PeerOptions::default()
    };
    let provider = TestPeer::start(plan(2)).await;
    let seeker = TestPeer::start(plan(3)).await;
    let name = ProviderKey([1; 32]);
    let other = ProviderKey([2; 32]);
    let found = async {
        loop {
            // Retry until the peers have discovered each other.
            provider.net.provide(name).await;
            if let Some(found) = seeker.net.providers(name).recv().await {
                return found;
            }
        }
    };
    assert_eq!(within_deadline("a provider", found).await, provider.named_address());
    let empty_lookup = async { seeker.net.providers(other).recv().await };
    assert_eq!(within_deadline("the end of a search", empty_lookup).await, None);
    // A lookup omits the local peer.
    let own = async { provider.net.providers(name).recv().await };
    assert_eq!(within_deadline("the end of a search", own).await, None);
}

#[tokio::test]
async fn an_announcement_that_reaches_nobody_has_failed() {
    let alone = TestPeer::start(PeerOptions::default()).await;
    assert!(!within_deadline("an announcement", alone.net.provide(ProviderKey([1; 32]))).await);
}
