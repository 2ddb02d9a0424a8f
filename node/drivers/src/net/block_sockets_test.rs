//! Tests that blocks move to sockets of their own, and that a session outlives those sockets.

use node_fakes::proxy::Proxy;
use node_runtime::env::{Net, NetEvent};
use protocol_base::wire::Class;
use tokio::sync::mpsc;

use super::identity::{generate, keypair, peer_id_of, peer_to_libp2p};
use super::members::MemberSet;
use super::test_peer::{PeerOptions, TestPeer, both_have_sockets, frame, within_deadline};
use super::transport::{self, TransportOptions};

const BLOCK_CLASSES: [Class; 2] = [Class::Bulk, Class::Background];

/// Connects two members through a proxy. Its connections 0 and 1 use Yamux, and 2 and 3 are sockets.
async fn through_a_proxy() -> (TestPeer, TestPeer, Proxy) {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b =
        TestPeer::start(PeerOptions { members: [a.id].into(), ..PeerOptions::default() }).await;
    let (proxy, address) = b.proxy(1e9).await;
    a.admit(b.id, true);
    a.net.dial(b.id, vec![address]);
    a.expect(NetEvent::Connected(b.id)).await;
    b.expect(NetEvent::Connected(a.id)).await;
    both_have_sockets(&a, &b, 2).await;
    (a, b, proxy)
}

async fn exchange_blocks(a: &mut TestPeer, b: &mut TestPeer) {
    for class in BLOCK_CLASSES {
        a.send(b.id, class, frame("there", 300_000)).await;
        b.send(a.id, class, frame("back", 300_000)).await;
        assert_eq!(b.receive(class).await.frame, frame("there", 300_000));
        assert_eq!(a.receive(class).await.frame, frame("back", 300_000));
    }
}

async fn cut_sockets(a: &mut TestPeer, b: &mut TestPeer, proxy: &Proxy) {
    proxy.cut(2);
    proxy.cut(3);
    for class in BLOCK_CLASSES {
        a.expect(NetEvent::Interrupted { peer: b.id, class }).await;
        b.expect(NetEvent::Interrupted { peer: a.id, class }).await;
    }
}

#[tokio::test]
async fn blocks_use_yamux_while_their_sockets_are_down() {
    let (mut a, mut b, proxy) = through_a_proxy().await;
    exchange_blocks(&mut a, &mut b).await;
    cut_sockets(&mut a, &mut b, &proxy).await;
    exchange_blocks(&mut a, &mut b).await;
    assert_eq!(b.net.metrics().handshake_failures(), 0);
    assert!(!a.other_events().contains(&NetEvent::Disconnected(b.id)));
}

#[tokio::test]
async fn a_large_cluster_opens_second_connections_and_sockets_only_for_blocks() {
    let options = || {
        let members = (0..33).map(|_| peer_id_of(&generate())).collect();
        PeerOptions { members, ..PeerOptions::default() }
    };
    let (mut a, mut b) = (TestPeer::start(options()).await, TestPeer::start(options()).await);
    a.connect_as_member(&mut b).await;
    // A small cluster that starts later already has its sockets.
    through_a_proxy().await;
    assert_eq!(a.net.metrics().block_sockets.get() + b.net.metrics().block_sockets.get(), 0);
    assert_eq!(a.net.metrics().connections(), 1);
    within_deadline("the sockets", async {
        while a.net.metrics().block_sockets.get() < 2 {
            exchange_blocks(&mut a, &mut b).await;
        }
    })
    .await;
}

#[tokio::test]
async fn new_sockets_carry_blocks_without_yamux() {
    let (mut a, mut b, proxy) = through_a_proxy().await;
    // The first two redials hang as well, and are then cut.
    proxy.freeze_only(0..6);
    cut_sockets(&mut a, &mut b, &proxy).await;
    within_deadline("the redials", async {
        while proxy.connections() < 6 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    proxy.cut(4);
    proxy.cut(5);
    both_have_sockets(&a, &b, 2).await;
    exchange_blocks(&mut a, &mut b).await;
    assert_eq!(proxy.connections(), 8, "no connection was replaced");
}

#[tokio::test]
async fn a_writer_leaves_a_stalled_socket_when_its_class_moves() {
    let (mut a, mut b, proxy) = through_a_proxy().await;
    proxy.freeze_only(2..4);
    for _ in 0..16 {
        a.send(b.id, Class::Bulk, frame("lost", 2 << 20)).await;
    }
    proxy.cut(1);
    a.expect(NetEvent::Interrupted { peer: b.id, class: Class::Bulk }).await;
    within_deadline("a block", async {
        loop {
            a.send(b.id, Class::Bulk, frame("new", 0)).await;
            tokio::select! {
                biased;
                inbound = b.receive(Class::Bulk) => if inbound.frame.head == "new" { break },
                () = tokio::task::yield_now() => {}
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_socket_needs_a_session_and_the_expected_peer() {
    let (member, non_member) = (generate(), generate());
    let members = [peer_id_of(&member)].into();
    let listener = TestPeer::start(PeerOptions { members, ..PeerOptions::default() }).await;
    let address = listener.address.parse().unwrap();
    let cases = [
        (&non_member, listener.id, "negotiation"),
        (&member, listener.id, "end of file"),
        (&member, peer_id_of(&non_member), "different peer"),
    ];
    for (key, expected, reason) in cases {
        let (opened, _sockets) = mpsc::channel(1);
        let stack = TransportOptions { tls: false, ..TransportOptions::fastest() };
        let port = transport::socket_port(&keypair(key), stack, MemberSet::default(), opened);
        let dial = port.unwrap().dial(peer_to_libp2p(expected).unwrap(), Class::Bulk, &address);
        let error = within_deadline("a refusal", dial).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(listener.net.metrics().block_sockets.get(), 0);
}
