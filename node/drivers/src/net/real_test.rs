//! Tests connecting, discovery, framing and backpressure with real sockets on loopback.

use std::collections::BTreeSet;

use node_runtime::env::{Net, NetError, NetEvent};
use protocol_base::limits::{INBOX_FRAMES_MAX, OUTBOX_FRAMES_MAX};
use protocol_base::wire::Class;

use super::identity::{SecretKey, generate, peer_id_of};
use super::test_peer::{PeerOptions, QUIC, TestPeer, both_have_sockets, frame, within_deadline};
use super::transport::TransportOptions;
use super::{NetSettings, RealNet, StartError};

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

async fn two_peers_exchange_frames(listen: &str) {
    let plan = || PeerOptions { listen: listen.to_owned(), ..PeerOptions::default() };
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    a.connect_as_member(&mut b).await;
    for class in Class::ALL {
        for (n, bytes) in [0, 1, 20_000, 2 << 20].into_iter().enumerate() {
            a.send(b.id, class, frame(&format!("to b {n}"), bytes)).await;
            b.send(a.id, class, frame(&format!("to a {n}"), bytes)).await;
            let at_a = a.receive(class).await;
            let at_b = b.receive(class).await;
            assert_eq!((at_a.from, at_b.from), (b.id, a.id));
            assert_eq!(at_a.frame, frame(&format!("to a {n}"), bytes));
            assert_eq!(at_b.frame, frame(&format!("to b {n}"), bytes));
        }
        assert_eq!(a.net.metrics().frames_sent(class), 4);
        assert_eq!(a.net.metrics().frames_received(class), 4);
    }
}

#[tokio::test]
async fn two_peers_exchange_frames_of_every_class_over_tcp() {
    two_peers_exchange_frames(super::test_peer::TCP).await;
}

#[tokio::test]
async fn two_peers_exchange_frames_of_every_class_over_quic() {
    two_peers_exchange_frames(QUIC).await;
}

#[tokio::test]
async fn negotiates_noise_if_one_peer_lacks_aes() {
    let slow = || PeerOptions {
        stack: TransportOptions { tls: false, ..TransportOptions::fastest() },
        ..PeerOptions::default()
    };
    let fast = || PeerOptions {
        stack: TransportOptions { tls: true, ..TransportOptions::fastest() },
        ..PeerOptions::default()
    };
    for (dialler, listener) in [(slow(), fast()), (fast(), slow())] {
        let mut a = TestPeer::start(dialler).await;
        let mut b = TestPeer::start(listener).await;
        a.connect_as_member(&mut b).await;
        for sockets in [None, Some(2)] {
            if let Some(count) = sockets {
                both_have_sockets(&a, &b, count).await;
            }
            a.send(b.id, Class::Bulk, frame("block", 1 << 20)).await;
            assert_eq!(b.receive(Class::Bulk).await.frame, frame("block", 1 << 20));
        }
    }
}

#[tokio::test]
async fn send_dials_a_known_address() {
    // The peer starts only after the first dial to its address has failed.
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let key = generate();
    let listen = format!("/ip4/127.0.0.1/tcp/{}", free_port());
    a.admit(peer_id_of(&key), true);
    a.net.dial(peer_id_of(&key), vec![listen.clone()]);
    a.expect(NetEvent::Unreachable(peer_id_of(&key))).await;
    let members = BTreeSet::from([a.id]);
    let mut b =
        TestPeer::start(PeerOptions { key, listen, members, ..PeerOptions::default() }).await;
    // Sending connects without an explicit dial.
    a.send(b.id, Class::Control, frame("hello", 0)).await;
    assert_eq!(b.receive(Class::Control).await.from, a.id);
}

#[tokio::test]
async fn discovers_an_address_through_another_peer() {
    // `b` restarts at a new address and reconnects to `a`.
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let key = generate();
    let mut b = None;
    for n in 0..2 {
        let mut restarted =
            TestPeer::start(PeerOptions { key: key.clone(), ..PeerOptions::default() }).await;
        a.connect_as_member(&mut restarted).await;
        if n == 0 {
            restarted.net.stop().await;
            a.expect(NetEvent::Disconnected(restarted.id)).await;
        }
        b = Some(restarted);
    }
    let mut b = b.unwrap();
    // `c` can learn that address only from `a`.
    let mut c = TestPeer::start(PeerOptions::default()).await;
    a.admit(c.id, true);
    b.admit(c.id, true);
    c.admit(a.id, true);
    c.admit(b.id, true);
    c.net.dial(a.id, vec![a.address.clone()]);
    c.expect(NetEvent::Connected(a.id)).await;
    c.event(|e| matches!(e, NetEvent::Connected(peer) if *peer == b.id)).await;
    c.send(b.id, Class::Control, frame("hello", 0)).await;
    assert_eq!(b.receive(Class::Control).await.from, c.id);
}

#[tokio::test]
async fn retries_with_an_address_learned_during_a_dial() {
    // The first dial hangs at an address that never responds.
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b = TestPeer::start(PeerOptions::default()).await;
    a.admit(b.id, true);
    b.admit(a.id, true);
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.net.dial(b.id, vec![format!("/ip4/127.0.0.1/tcp/{}", silent.local_addr().unwrap().port())]);
    let (dial, _) = within_deadline("dial", silent.accept()).await.unwrap();
    // Supply the correct address. Commands run in order, so it has been recorded once the send
    // returns. Then make the first dial fail.
    a.net.dial(b.id, vec![b.address.clone()]);
    let non_member = peer_id_of(&generate());
    let sent = within_deadline("send", a.net.send(non_member, Class::Control, frame("", 0))).await;
    assert_eq!(sent, Err(NetError::Unreachable { peer: non_member }));
    drop((dial, silent));
    // The peer connects and is never reported as unreachable.
    a.expect(NetEvent::Connected(b.id)).await;
    assert!(!a.other_events().contains(&NetEvent::Unreachable(b.id)));
}

#[tokio::test]
#[ignore = "long"]
async fn bootstrap_chain_becomes_a_full_mesh() {
    let keys: Vec<_> = (0..10).map(|_| generate()).collect();
    let members: BTreeSet<_> = keys.iter().map(peer_id_of).collect();
    let mut peers: Vec<TestPeer> = Vec::new();
    for key in keys {
        let bootstrap = peers.last().map(|last| last.address.clone()).into_iter().collect();
        let plan =
            PeerOptions { key, bootstrap, members: members.clone(), ..PeerOptions::default() };
        peers.push(TestPeer::start(plan).await);
    }
    let ids: Vec<_> = peers.iter().map(|peer| peer.id).collect();
    for peer in &mut peers {
        for id in &ids {
            if *id != peer.id {
                peer.expect(NetEvent::Connected(*id)).await;
                let NetEvent::Discovered { addresses, .. } = peer
                    .event(|e| matches!(e, NetEvent::Discovered { peer, .. } if peer == id))
                    .await
                else {
                    unreachable!()
                };
                assert!(!addresses.is_empty());
            }
        }
    }
}

#[tokio::test]
async fn backpressure_affects_only_its_class() {
    // Nothing reads `b`'s bulk inbox. The limit keeps all classes on one connection. With a second
    // one, blocks would move to a new stream during the test and could overtake earlier ones.
    let plan = || PeerOptions { connections_max: 3, ..PeerOptions::default() };
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    a.connect_as_member(&mut b).await;
    // Send more than the outbox, the streams and the sockets can buffer.
    let sender = {
        let net = a.net.clone();
        let to = b.id;
        async move {
            for n in 0..400 {
                net.send(to, Class::Bulk, frame(&n.to_string(), 1 << 20)).await.unwrap();
            }
        }
    };
    let mut sender = Box::pin(sender);
    // Control frames keep flowing long after the bulk stream has stalled.
    let mut n = 0;
    let mut still = 0;
    while still < 100 {
        let received = b.net.metrics().frames_received(Class::Bulk);
        n += 1;
        tokio::select! {
            () = &mut sender => panic!("sent 400 MiB without backpressure"),
            () = a.send(b.id, Class::Control, frame(&format!("urgent {n}"), 10)) => {}
        }
        tokio::select! {
            () = &mut sender => panic!("sent 400 MiB without backpressure"),
            got = b.receive(Class::Control) => assert_eq!(got.frame.head, format!("urgent {n}")),
        }
        let is_held_back = b.waiting(Class::Bulk) == INBOX_FRAMES_MAX
            && b.net.metrics().frames_received(Class::Bulk) == received;
        still = if is_held_back { still + 1 } else { 0 };
    }
    // The reader holds at most one frame beyond the full inbox.
    assert!(b.net.metrics().frames_received(Class::Bulk) <= INBOX_FRAMES_MAX as u64 + 1);
    // Once the inbox is drained, every frame arrives in order.
    let receiver = async {
        for n in 0..400 {
            assert_eq!(b.receive(Class::Bulk).await.frame.head, n.to_string());
        }
    };
    within_deadline("the rest", futures::future::join(sender, receiver)).await;
    assert!(a.net.metrics().frames_sent(Class::Bulk) >= (400 - OUTBOX_FRAMES_MAX) as u64);
    assert_eq!(a.net.metrics().connections(), 1);
}

#[tokio::test]
async fn a_restarted_peer_is_found_at_its_new_address() {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let key = generate();
    let mut b = TestPeer::start(PeerOptions { key: key.clone(), ..PeerOptions::default() }).await;
    a.connect_as_member(&mut b).await;
    b.net.stop().await;
    a.expect(NetEvent::Disconnected(b.id)).await;
    drop(b);

    let mut b = TestPeer::start(PeerOptions { key, ..PeerOptions::default() }).await;
    a.connect_as_member(&mut b).await;
    a.send(b.id, Class::Control, frame("again", 0)).await;
    assert_eq!(b.receive(Class::Control).await.frame, frame("again", 0));
}

#[tokio::test]
#[ignore = "long"]
async fn frames_flow_after_both_dialled_at_once() {
    // Repeat to cover each order in which the two connections can be established.
    for _ in 0..40 {
        both_dial_at_once().await;
    }
}

async fn both_dial_at_once() {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b = TestPeer::start(PeerOptions::default()).await;
    a.admit(b.id, true);
    b.admit(a.id, true);
    a.net.dial(b.id, vec![b.address.clone()]);
    b.net.dial(a.id, vec![a.address.clone()]);
    a.expect(NetEvent::Connected(b.id)).await;
    b.expect(NetEvent::Connected(a.id)).await;
    for class in Class::ALL {
        a.send(b.id, class, frame("there", 100_000)).await;
        assert_eq!(b.receive(class).await.frame.head, "there");
        b.send(a.id, class, frame("back", 100_000)).await;
        assert_eq!(a.receive(class).await.frame.head, "back");
    }
    assert!(!a.other_events().contains(&NetEvent::Disconnected(b.id)));
}

#[tokio::test]
async fn peers_of_different_clusters_exchange_nothing() {
    let mut ours = TestPeer::start(PeerOptions::default()).await;
    let mut theirs = TestPeer::start(PeerOptions {
        cluster: 2,
        bootstrap: vec![ours.address.clone()],
        ..PeerOptions::default()
    })
    .await;
    // Each lists the other as a member, but their cluster ids differ.
    ours.admit(theirs.id, true);
    theirs.admit(ours.id, true);
    ours.net.dial(theirs.id, vec![theirs.address.clone()]);
    ours.expect(NetEvent::Unreachable(theirs.id)).await;
    for class in Class::ALL {
        let sent =
            within_deadline("send", ours.net.send(theirs.id, class, frame("secret", 9))).await;
        assert_eq!(sent, Err(NetError::Unreachable { peer: theirs.id }));
        let sent =
            within_deadline("send", theirs.net.send(ours.id, class, frame("secret", 9))).await;
        assert_eq!(sent, Err(NetError::Unreachable { peer: ours.id }));
        assert_eq!((ours.waiting(class), theirs.waiting(class)), (0, 0));
    }
    let is_about_them = |e: &NetEvent| matches!(e, NetEvent::Connected(_));
    assert!(!ours.other_events().iter().any(is_about_them));
    assert!(!theirs.other_events().iter().any(is_about_them));
}

#[tokio::test]
async fn unknown_and_local_peers_are_unreachable() {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let unknown = peer_id_of(&SecretKey::from_bytes([9; 32]));
    a.admit(unknown, true);
    for peer in [unknown, a.id] {
        let sent =
            within_deadline("send", a.net.send(peer, Class::Control, frame("hello", 0))).await;
        assert_eq!(sent, Err(NetError::Unreachable { peer }));
    }
    a.expect(NetEvent::Unreachable(unknown)).await;
    a.net.dial(unknown, vec!["/ip4/127.0.0.1/tcp/1".to_owned(), "no address".to_owned()]);
    a.expect(NetEvent::Unreachable(unknown)).await;
    a.net.stop().await;
    let sent =
        within_deadline("send", a.net.send(unknown, Class::Control, frame("hello", 0))).await;
    assert_eq!(sent, Err(NetError::Stopped));
}

#[tokio::test]
async fn all_addresses_of_both_families_share_a_port() {
    let port = free_port();
    let settings = NetSettings {
        listen: vec![format!("/ip4/0.0.0.0/tcp/{port}"), format!("/ip6/::/tcp/{port}")],
        ..NetSettings::new(generate())
    };
    let net = RealNet::start(&settings).unwrap();
    net.stop().await;
}

#[tokio::test]
async fn invalid_or_unavailable_listen_address_fails_startup() {
    let a = TestPeer::start(PeerOptions::default()).await;
    let settings = |listen: &str| NetSettings {
        listen: vec![listen.to_owned()],
        ..NetSettings::new(generate())
    };
    let err = RealNet::start(&settings("nowhere")).unwrap_err();
    assert!(matches!(err, StartError::Address { .. }), "{err}");
    for address in ["/ip4/192.0.2.1/tcp/0", "/ip4/127.0.0.1/sctp/1", &a.address] {
        let err = RealNet::start(&settings(address)).unwrap_err();
        assert!(matches!(err, StartError::Listen { .. }), "{address}: {err}");
    }
    drop(a);
}
