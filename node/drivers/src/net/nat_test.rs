//! Relaying, connection limits and dead connections, on loopback.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Swarm, ping, relay};
use node_runtime::env::{FriendPeers, Net, NetEvent};
use protocol_base::address::RelayState;
use protocol_base::wire::Class;

use super::identity::{SecretKey, generate, keypair, peer_id_of};
use super::nat::STRANGER_CIRCUITS_MAX;
use super::test_peer::{PeerOptions, QUIC, TestPeer, frame, within_deadline};
use super::transport::{self, TransportOptions};

#[derive(NetworkBehaviour)]
struct Client {
    relay: relay::client::Behaviour,
    ping: ping::Behaviour,
}

fn client(key: &SecretKey) -> Swarm<Client> {
    let key = keypair(key);
    let id = key.public().to_peer_id();
    let (circuits, relay) = relay::client::new(id);
    let transport =
        transport::with_relay(&key, TransportOptions::fastest(), None, circuits).unwrap();
    let behaviour = Client { relay, ping: ping::Behaviour::default() };
    let config = libp2p::swarm::Config::with_tokio_executor();
    Swarm::new(
        transport,
        behaviour,
        id,
        config.with_idle_connection_timeout(Duration::from_secs(600)),
    )
}

/// Returns whether the next change to the client's relay listener is a new address.
async fn is_reserved(client: &mut Swarm<Client>) -> bool {
    let outcome = async {
        loop {
            let event = client.select_next_some().await;
            if matches!(event, SwarmEvent::NewListenAddr { .. }) {
                return true;
            }
            if matches!(event, SwarmEvent::ListenerClosed { .. }) {
                return false;
            }
        }
    };
    within_deadline("a reservation result", outcome).await
}

/// Returns whether the client can connect to `address`, which ends in `peer`.
async fn connects(client: &mut Swarm<Client>, address: &str, peer: libp2p::PeerId) -> bool {
    client.dial(address.parse::<libp2p::Multiaddr>().unwrap()).unwrap();
    let outcome = async {
        loop {
            let event = client.select_next_some().await;
            if matches!(event, SwarmEvent::ConnectionEstablished { peer_id, .. } if peer_id == peer)
            {
                return true;
            }
            if matches!(event, SwarmEvent::OutgoingConnectionError { .. }) {
                return false;
            }
        }
    };
    within_deadline("a dial result", outcome).await
}

#[tokio::test]
async fn only_members_and_friends_reserve_and_strangers_cannot_take_every_circuit() {
    let [target, source, friend] = [generate(), generate(), generate()];
    let members = BTreeSet::from([peer_id_of(&target), peer_id_of(&source)]);
    let mut relay = TestPeer::start(PeerOptions { members, ..PeerOptions::default() }).await;
    relay.net.set_friends(vec![FriendPeers::new([peer_id_of(&friend)].into(), Vec::new())]);
    let circuit = format!("{}/p2p-circuit", relay.named_address());

    let mut non_member = client(&generate());
    non_member.listen_on(circuit.parse().unwrap()).unwrap();
    assert!(!is_reserved(&mut non_member).await);

    let mut friend = client(&friend);
    friend.listen_on(circuit.parse().unwrap()).unwrap();
    assert!(is_reserved(&mut friend).await);

    let mut listener = client(&target);
    listener.listen_on(circuit.parse().unwrap()).unwrap();
    assert!(is_reserved(&mut listener).await);
    let id = *listener.local_peer_id();
    let address = format!("{circuit}/p2p/{id}");
    let dials = async {
        for _ in 0..STRANGER_CIRCUITS_MAX {
            assert!(connects(&mut non_member, &address, id).await);
        }
        assert!(!connects(&mut client(&generate()), &address, id).await);
        assert!(connects(&mut friend, &address, id).await);
        assert!(connects(&mut client(&source), &address, id).await);
    };
    tokio::select! {
        () = dials => {}
        _ = is_reserved(&mut listener) => panic!("the reservation changed"),
    }

    relay.admit(peer_id_of(&target), false);
    assert!(!is_reserved(&mut listener).await, "a removed member loses its reservation");
    relay.net.set_friends(Vec::new());
    assert!(!is_reserved(&mut friend).await, "a removed friend loses its reservation");
}

#[tokio::test]
async fn a_named_relay_serves_only_the_peers_that_it_admits() {
    let admitted = generate();
    let relay_for = vec![peer_id_of(&admitted)];
    let relay = TestPeer::start(PeerOptions { relay_for, ..PeerOptions::default() }).await;
    for (key, state) in [(admitted, RelayState::Relays), (generate(), RelayState::Refused)] {
        let relays = vec![relay.named_address()];
        let home = TestPeer::start(PeerOptions { key, relays, ..PeerOptions::default() }).await;
        let settled = async {
            while home.net.reach().named_relays[0].state != state {
                tokio::task::yield_now().await;
            }
        };
        within_deadline("the reservation's result", settled).await;
        assert_eq!(home.net.reach().relays.contains(&relay.id), state.is_reserved());
        assert!(home.net.strangers().is_empty(), "a relay is no contact in the overlay");
    }
}

#[tokio::test]
async fn a_friend_is_dialled_despite_a_wrong_address_and_gets_no_member_stream() {
    let mut home = TestPeer::start(PeerOptions::default()).await;
    let quic = PeerOptions { listen: QUIC.to_owned(), ..PeerOptions::default() };
    let mut friend = TestPeer::start(quic).await;
    let neighbour = TestPeer::start(PeerOptions::default()).await;
    let contacts = vec![format!("{}/p2p/{}", neighbour.address, friend.id), friend.named_address()];
    home.net.set_friends(vec![FriendPeers::new([friend.id].into(), contacts)]);
    let connected = async {
        while home.net.route_to(friend.id).is_none() {
            tokio::task::yield_now().await;
        }
    };
    within_deadline("the connection", connected).await;
    assert_eq!(home.net.route_to(friend.id).unwrap().relay, None);
    friend.admit(home.id, true);
    assert!(friend.net.send(home.id, Class::Control, frame("hello", 0)).await.is_err());
    assert!(!home.other_events().contains(&NetEvent::Connected(friend.id)));
}

#[tokio::test]
async fn members_connect_despite_the_memory_and_connection_limits() {
    let plan = || PeerOptions { connections_max: 0, memory_bytes_max: 0, ..PeerOptions::default() };
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    a.connect_as_member(&mut b).await;
    a.send(b.id, Class::Control, frame("hello", 0)).await;
    assert_eq!(b.receive(Class::Control).await.from, a.id);
    let links = a.net.member_links();
    assert_eq!(links.len(), 1);
    assert_eq!((links[0].peer_id.clone(), links[0].relayed), (b.id.to_string(), false));
}

#[tokio::test]
async fn an_address_that_leads_to_another_peer_does_not_hide_the_others() {
    let other = TestPeer::start(PeerOptions::default()).await;
    // QUIC is dialled later than TCP, so the wrong peer responds first.
    let quic = PeerOptions { listen: QUIC.to_owned(), ..PeerOptions::default() };
    let mut a = TestPeer::start(PeerOptions::default()).await;
    let mut b = TestPeer::start(quic).await;
    a.admit(b.id, true);
    b.admit(a.id, true);
    a.net.dial(b.id, vec![other.address.clone(), b.address.clone()]);
    a.expect(NetEvent::Connected(b.id)).await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_silent_connection_is_closed_and_redialled() {
    let plan = || PeerOptions { connections_max: 3, ..PeerOptions::default() };
    let mut a = TestPeer::start(plan()).await;
    let mut b = TestPeer::start(plan()).await;
    let (proxy, address) = b.proxy(1e9).await;
    a.admit(b.id, true);
    b.admit(a.id, true);
    a.net.dial(b.id, vec![address]);
    a.expect(NetEvent::Connected(b.id)).await;
    b.expect(NetEvent::Connected(a.id)).await;
    // A stream that is still opening would end the session before any ping fails.
    for class in Class::ALL {
        a.send(b.id, class, frame("hello", 0)).await;
        b.send(a.id, class, frame("hello", 0)).await;
        assert_eq!((b.receive(class).await.from, a.receive(class).await.from), (a.id, b.id));
    }
    proxy.freeze();
    // The peer that notices first reconnects, and the other may keep its session meanwhile.
    let a_id = a.id;
    let b_id = b.id;
    let reconnects = async |peer: &mut TestPeer, other| {
        peer.expect(NetEvent::Disconnected(other)).await;
        peer.expect(NetEvent::Connected(other)).await;
    };
    tokio::select! {
        () = reconnects(&mut a, b_id) => {}
        () = reconnects(&mut b, a_id) => {}
    }
}
