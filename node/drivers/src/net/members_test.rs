//! Tests that only members get the cluster's protocols, and that sessions survive connection
//! changes.
#![expect(clippy::disallowed_methods, reason = "driver tests spawn their own tasks")]

use std::collections::BTreeSet;
use std::future::poll_fn;

use futures::io::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::core::Endpoint;
use libp2p::core::muxing::{StreamMuxerBox, StreamMuxerExt as _, SubstreamBox};
use libp2p::core::transport::{DialOpts, PortUse, Transport as _};
use node_runtime::env::{Net, NetError, NetEvent};
use protocol_base::wire::{Class, protocol_name};

use super::identity::{SecretKey, generate, keypair, peer_id_of};
use super::test_peer::{PeerOptions, TestPeer, both_have_sockets, cluster, frame, within_deadline};
use super::transport::{self, TransportOptions};

/// Runs `work` while polling the connection.
async fn driven<T>(muxer: &mut StreamMuxerBox, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    poll_fn(|cx| {
        // Discard inbound streams.
        while muxer.poll_inbound_unpin(cx).is_ready() {}
        let _moved = muxer.poll_unpin(cx).is_ready();
        work.as_mut().poll(cx)
    })
    .await
}

/// Proposes a protocol on a new stream, and returns whether the remote accepted it.
async fn is_offered(muxer: &mut StreamMuxerBox, name: &str) -> bool {
    let mut stream: SubstreamBox =
        within_deadline("a stream", poll_fn(|cx| muxer.poll_outbound_unpin(cx))).await.unwrap();
    let line = |text: &str| {
        let length = u8::try_from(text.len() + 1).unwrap();
        [&[length], text.as_bytes(), b"\n"].concat()
    };
    let hello = line("/multistream/1.0.0");
    let proposal = line(name);
    let expected = [hello.as_slice(), &proposal].concat();
    let refused = [hello.as_slice(), &line("na")].concat();
    let negotiation = async {
        stream.write_all(&expected).await.unwrap();
        stream.flush().await.unwrap();
        let mut response = vec![0; refused.len()];
        stream.read_exact(&mut response).await.unwrap();
        response
    };
    let response = within_deadline("an answer", driven(muxer, negotiation)).await;
    assert!(response == refused || expected.starts_with(&response), "{response:?}");
    response != refused
}

#[tokio::test]
async fn non_member_is_never_offered_cluster_protocols() {
    let mut victim = TestPeer::start(PeerOptions::default()).await;
    let non_member = generate();
    let member = generate();
    let connect = async |key: &SecretKey| {
        let mut transport =
            transport::build(&keypair(key), TransportOptions::fastest(), None).unwrap();
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dial = transport.dial(victim.address.parse().unwrap(), options).unwrap();
        within_deadline("a connection", dial).await.unwrap().1
    };
    let mut connection = connect(&non_member).await;
    // The public protocols are available.
    for name in ["/ipfs/id/1.0.0", "/shoal/kad/1.0.0", "/shoal/guest/1"] {
        assert!(is_offered(&mut connection, name).await, "{name}");
    }
    for n in 0..1000 {
        let name = protocol_name(cluster(1), Class::ALL[n % 3]);
        assert!(!is_offered(&mut connection, &name).await, "try {n}");
    }
    // Adding and removing a member changes its access, but not the non-member's.
    drop(connection);
    let name = protocol_name(cluster(1), Class::Control);
    let mut connections = [connect(&non_member).await, connect(&member).await];
    for is_member in [true, false, true] {
        victim.admit(peer_id_of(&member), is_member);
        while is_offered(&mut connections[1], &name).await != is_member {}
        assert!(!is_offered(&mut connections[0], &name).await);
    }
}

#[tokio::test]
async fn removed_member_loses_its_session() {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b = TestPeer::start(PeerOptions::default()).await;
    a.connect_as_member(&mut b).await;
    both_have_sockets(&a, &b, 2).await;
    // Send more than the receiver reads.
    let flood = {
        let net = a.net.clone();
        let to = b.id;
        tokio::spawn(async move {
            loop {
                net.send(to, Class::Bulk, frame("flood", 1 << 20)).await?;
            }
            #[expect(unreachable_code, reason = "gives the task its type")]
            Ok::<(), NetError>(())
        })
    };
    b.receive(Class::Bulk).await;
    a.admit(b.id, false);
    a.expect(NetEvent::Disconnected(b.id)).await;
    let ended = within_deadline("the end of the flood", flood).await.unwrap();
    assert_eq!(ended, Err(NetError::Unreachable { peer: b.id }));
    // None of its frames arrive, and its sends start to fail.
    for class in Class::ALL {
        within_deadline("an error", async {
            while b.net.send(a.id, class, frame("let me in", 10)).await.is_ok() {
                tokio::task::yield_now().await;
            }
        })
        .await;
        assert_eq!(a.waiting(class), 0);
    }
    b.expect(NetEvent::Disconnected(a.id)).await;
    both_have_sockets(&a, &b, 0).await;
    // Readmitting it restores the session without a dial.
    a.admit(b.id, true);
    a.expect(NetEvent::Connected(b.id)).await;
    b.expect(NetEvent::Connected(a.id)).await;
    b.send(a.id, Class::Control, frame("again", 0)).await;
    assert_eq!(a.receive(Class::Control).await.frame.head, "again");
}

#[tokio::test]
async fn new_members_reuse_existing_connections() {
    for a_is_first in [true, false] {
        let mut a = TestPeer::start(PeerOptions::default()).await;
        let bootstrap = vec![a.address.clone()];
        let mut b = TestPeer::start(PeerOptions { bootstrap, ..PeerOptions::default() }).await;
        within_deadline("a connection", async {
            while a.net.metrics().connections() == 0 || b.net.metrics().connections() == 0 {
                tokio::task::yield_now().await;
            }
        })
        .await;
        let (first, second) = if a_is_first { (&mut a, &mut b) } else { (&mut b, &mut a) };
        first.admit(second.id, true);
        // The other peer does not admit this one yet.
        let sent =
            within_deadline("send", first.net.send(second.id, Class::Control, frame("early", 0)))
                .await;
        assert_eq!(sent, Err(NetError::Unreachable { peer: second.id }));
        second.admit(first.id, true);
        first.expect(NetEvent::Connected(second.id)).await;
        second.expect(NetEvent::Connected(first.id)).await;
    }
}

#[tokio::test]
async fn leaving_the_cluster_ends_all_sessions() {
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b = TestPeer::start(PeerOptions::default()).await;
    a.connect_as_member(&mut b).await;
    a.net.set_membership(None);
    a.expect(NetEvent::Disconnected(b.id)).await;
    let sent = within_deadline("send", a.net.send(b.id, Class::Control, frame("hello", 0))).await;
    assert_eq!(sent, Err(NetError::Unreachable { peer: b.id }));
}

/// Sends in every class and both directions until a frame arrives. Earlier frames may be lost.
async fn frames_pass(a: &mut TestPeer, b: &mut TestPeer, mark: &str) {
    for class in Class::ALL {
        for _ in 0..2 {
            let net = a.net.clone();
            let to = b.id;
            let head = mark.to_owned();
            let sender = tokio::spawn(async move {
                loop {
                    net.send(to, class, frame(&head, 100)).await.unwrap();
                    tokio::task::yield_now().await;
                }
            });
            while b.receive(class).await.frame.head != mark {}
            sender.abort();
            std::mem::swap(a, b);
        }
    }
}

/// Waits until both peers have two connections.
async fn both_have_two(a: &TestPeer, b: &TestPeer) {
    within_deadline("a second connection", async {
        while [a, b].iter().any(|peer| peer.net.metrics().connections() < 2) {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "long"]
async fn the_session_survives_the_loss_of_either_connection() {
    for a_chooses in [true, false] {
        let mut keys = [generate(), generate()];
        keys.sort_by_key(peer_id_of);
        if !a_chooses {
            keys.reverse();
        }
        let [mut a, mut b] = [
            TestPeer::start(PeerOptions { key: keys[0].clone(), ..PeerOptions::default() }).await,
            TestPeer::start(PeerOptions { key: keys[1].clone(), ..PeerOptions::default() }).await,
        ];
        let (proxy, address) = b.proxy(1e9).await;
        a.admit(b.id, true);
        b.admit(a.id, true);
        a.net.dial(b.id, vec![address]);
        a.expect(NetEvent::Connected(b.id)).await;
        b.expect(NetEvent::Connected(a.id)).await;
        both_have_two(&a, &b).await;
        frames_pass(&mut a, &mut b, "two").await;
        // The first connection carries control traffic. After it is cut, the second takes that over
        // and a new one carries blocks.
        let mut number = 0;
        for round in 0..2 {
            both_have_sockets(&a, &b, 2).await;
            let next = proxy.connections();
            proxy.cut(std::mem::replace(&mut number, next));
            if round == 0 {
                // Control traffic is reported as interrupted at once. Blocks may not have moved to
                // the new connection yet.
                let class = Class::Control;
                a.expect(NetEvent::Interrupted { peer: b.id, class }).await;
                b.expect(NetEvent::Interrupted { peer: a.id, class }).await;
            }
            frames_pass(&mut a, &mut b, &format!("after cut {round}")).await;
            within_deadline("another connection", async {
                while proxy.connections() <= next {
                    tokio::task::yield_now().await;
                }
            })
            .await;
            both_have_two(&a, &b).await;
            frames_pass(&mut a, &mut b, &format!("recovered {round}")).await;
        }
        for peer in [&mut a, &mut b] {
            let lost = |event: &NetEvent| matches!(event, NetEvent::Disconnected(_));
            assert!(!peer.other_events().iter().any(lost));
        }
    }
}

#[tokio::test]
async fn no_frame_is_lost_when_blocks_move_to_the_second_connection() {
    for _ in 0..5 {
        let mut a = TestPeer::start(PeerOptions::default()).await;
        let mut b = TestPeer::start(PeerOptions::default()).await;
        a.connect_as_member(&mut b).await;
        // The second connection opens during the transfer.
        for class in [Class::Bulk, Class::Background] {
            let a_net = a.net.clone();
            let b_net = b.net.clone();
            let a_id = a.id;
            let b_id = b.id;
            let senders = async {
                for n in 0..300 {
                    a_net.send(b_id, class, frame(&n.to_string(), 10_000)).await.unwrap();
                    b_net.send(a_id, class, frame(&n.to_string(), 10_000)).await.unwrap();
                }
            };
            let receivers = async {
                let mut seen = [BTreeSet::new(), BTreeSet::new()];
                for _ in 0..300 {
                    seen[0].insert(a.receive(class).await.frame.head);
                    seen[1].insert(b.receive(class).await.frame.head);
                }
                seen
            };
            let ((), seen) =
                within_deadline("all", futures::future::join(senders, receivers)).await;
            assert_eq!(seen.map(|heads| heads.len()), [300, 300]);
        }
        both_have_two(&a, &b).await;
    }
}

#[tokio::test]
async fn one_connection_carries_all_classes_at_the_limit() {
    let plan = || PeerOptions { connections_max: 3, ..PeerOptions::default() };
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    a.connect_as_member(&mut b).await;
    frames_pass(&mut a, &mut b, "one").await;
    assert_eq!(a.net.metrics().connections(), 1);
}
