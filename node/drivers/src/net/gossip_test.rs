//! Tests gossip and overlay requests between clusters on loopback.
//!
//! To show that a message does not arrive, a test waits for a later message from another peer.
#![expect(clippy::disallowed_methods, reason = "driver tests spawn their own tasks")]

use bytes::Bytes;
use node_runtime::env::{Gossip, GossipVerdict, GuestProtocol, Net};
use protocol_base::limits::{OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX};
use tokio::sync::mpsc;

use super::test_peer::{PeerOptions, TestPeer, within_deadline};

/// Number of invalid messages that graylist a peer.
const INVALID_TO_GRAYLIST: u32 = 7;

/// Returns a host and two peers that bootstrap from it, each in a different cluster.
async fn three_clusters() -> (TestPeer, TestPeer, TestPeer) {
    let host = TestPeer::start(PeerOptions { cluster: 1, ..PeerOptions::default() }).await;
    let guest = |cluster| PeerOptions {
        cluster,
        bootstrap: vec![host.named_address()],
        ..PeerOptions::default()
    };
    let honest = TestPeer::start(guest(2)).await;
    let hostile = TestPeer::start(guest(3)).await;
    (host, honest, hostile)
}

/// Publishes until a message arrives, and returns it. No event signals that the mesh has formed.
async fn publish_until_received(
    from: &TestPeer,
    what: &str,
    received: &mut mpsc::Receiver<Gossip>,
) -> Gossip {
    let publishing = async {
        for number in 0.. {
            from.net.gossip(Bytes::from(format!("{what} {number}")));
            let wait = tokio::time::timeout(std::time::Duration::from_millis(200), received.recv());
            if let Ok(Some(gossip)) = wait.await {
                return gossip;
            }
        }
        unreachable!("the range is unbounded")
    };
    within_deadline("gossip", publishing).await
}

#[tokio::test]
async fn forwards_valid_messages_and_graylists_invalid_senders() {
    let (host, honest, hostile) = three_clusters().await;
    let mut at_host = host.net.take_gossip().unwrap();
    let mut at_honest = honest.net.take_gossip().unwrap();
    assert!(host.net.take_gossip().is_none());
    // An accepted message is forwarded.
    let gossip = publish_until_received(&hostile, "true", &mut at_host).await;
    assert_eq!(gossip.from, hostile.id);
    let payload = gossip.bytes.clone();
    gossip.verdict.send(GossipVerdict::Accept).unwrap();
    let passed = async {
        loop {
            let gossip = at_honest.recv().await.unwrap();
            if gossip.bytes == payload {
                return gossip.from;
            }
        }
    };
    assert_eq!(within_deadline("the forwarded message", passed).await, host.id);
    // Rejected messages are not forwarded, and enough of them graylist the sender.
    for _ in 0..INVALID_TO_GRAYLIST {
        let gossip = publish_until_received(&hostile, "lie", &mut at_host).await;
        if gossip.from == hostile.id {
            gossip.verdict.send(GossipVerdict::Reject).unwrap();
        }
    }
    for number in 0..50 {
        hostile.net.gossip(Bytes::from(format!("another lie {number}")));
    }
    let gossip = loop {
        let gossip = publish_until_received(&honest, "honest", &mut at_host).await;
        if gossip.bytes.starts_with(b"honest") {
            break gossip;
        }
        assert!(!gossip.bytes.starts_with(b"another"), "the sender was not graylisted");
    };
    assert_eq!(gossip.from, honest.id);
    // The host disconnects and forgets the sender, and refuses it when it reconnects.
    let knows = |peer: &TestPeer| {
        host.net.strangers().iter().any(|address| address.ends_with(&peer.id.to_string()))
    };
    let hung_up = async {
        while knows(&hostile) {
            drop(publish_until_received(&honest, "go on", &mut at_host).await);
        }
    };
    within_deadline("the disconnect", hung_up).await;
    assert!(knows(&honest), "{:?}", host.net.strangers());
    let mut requests = host.net.take_guests(GuestProtocol::Overlay).unwrap();
    tokio::spawn(async move {
        while let Some(guest) = requests.recv().await {
            let _closed = guest.reply.send(guest.payload).is_err();
        }
    });
    let request = async |peer: &TestPeer| {
        let address = vec![host.named_address()];
        let payload = Bytes::from_static(b"1");
        let sent = peer.net.ask_guest(GuestProtocol::Overlay, address, payload);
        within_deadline("an answer or none", sent).await.is_ok()
    };
    assert!(request(&honest).await && !request(&hostile).await);
    while let Ok(gossip) = at_honest.try_recv() {
        // The hostile peer may also be connected directly to the honest one.
        let is_invalid = gossip.bytes.starts_with(b"lie");
        assert!(!is_invalid || gossip.from == hostile.id, "an invalid message was forwarded");
    }
}

#[tokio::test]
async fn a_peer_that_returns_before_its_old_connection_closes_can_gossip() {
    let host = TestPeer::start(PeerOptions::default()).await;
    let mut at_host = host.net.take_gossip().unwrap();
    let key = PeerOptions::default().key;
    let guest = || PeerOptions {
        key: key.clone(),
        cluster: 2,
        bootstrap: vec![host.named_address()],
        ..PeerOptions::default()
    };
    let old = TestPeer::start(guest()).await;
    drop(publish_until_received(&old, "old", &mut at_host).await);
    let new = TestPeer::start(guest()).await;
    let connected = async {
        while new.net.strangers().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    within_deadline("the second connection", connected).await;
    drop(old);
    while !publish_until_received(&new, "new", &mut at_host).await.bytes.starts_with(b"new") {}
}

#[tokio::test]
async fn delivers_a_burst_of_heads() {
    let (host, honest, _) = three_clusters().await;
    let mut at_host = host.net.take_gossip().unwrap();
    drop(publish_until_received(&honest, "first", &mut at_host).await);
    let heads: Vec<Bytes> = (100..200).map(|n| Bytes::from(format!("{n}").repeat(200))).collect();
    heads.iter().for_each(|head| honest.net.gossip(head.clone()));
    let mut missing: std::collections::BTreeSet<&Bytes> = heads.iter().collect();
    let all = async {
        while !missing.is_empty() {
            let gossip = at_host.recv().await.unwrap();
            missing.remove(&gossip.bytes);
            gossip.verdict.send(GossipVerdict::Ignore).unwrap();
        }
    };
    within_deadline("all of them", all).await;
}

#[tokio::test]
async fn overlay_requests_respect_size_limits_and_record_peers() {
    let (host, honest, _) = three_clusters().await;
    let mut requests = host.net.take_guests(GuestProtocol::Overlay).unwrap();
    assert!(host.net.take_guests(GuestProtocol::Overlay).is_none());
    tokio::spawn(async move {
        while let Some(guest) = requests.recv().await {
            let text = String::from_utf8_lossy(&guest.payload);
            let length: usize = text.trim().parse().unwrap();
            let _closed = guest.reply.send(Bytes::from(vec![5; length])).is_err();
        }
    });
    let request = async |length: usize, request_bytes: usize| {
        let mut payload = length.to_string().into_bytes();
        payload.resize(request_bytes, b' ');
        let sent = honest.net.ask_guest(
            GuestProtocol::Overlay,
            vec![host.named_address()],
            payload.into(),
        );
        within_deadline("an answer", sent).await.ok().map(|(_, answer)| answer.len())
    };
    for length in [0, 1, OVERLAY_RESPONSE_BYTES_MAX] {
        assert_eq!(request(length, OVERLAY_REQUEST_BYTES_MAX).await, Some(length));
    }
    assert_eq!(request(OVERLAY_RESPONSE_BYTES_MAX + 1, 10).await, None);
    assert_eq!(request(1, OVERLAY_REQUEST_BYTES_MAX + 1).await, None);
    assert_eq!(request(2, 10).await, Some(2), "later requests still work");
    // Each peer now knows the other's address.
    assert!(honest.net.strangers().contains(&host.named_address()), "{:?}", honest.net.strangers());
    let address = host.net.strangers();
    assert!(address.iter().any(|one| one.ends_with(&honest.id.to_string())), "{address:?}");
}
