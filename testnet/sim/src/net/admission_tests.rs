//! Tests that the simulated network admits members and non-members by the same rules as the real
//! one.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env as _, GuestProtocol, Membership, Net as _, NetError, NetEvent};
use protocol_base::ClusterId;
use protocol_base::limits::{JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX};
use protocol_base::wire::{Class, Frame};

use crate::{CrashKind, LinkProfile, Machine, SimEnv, World, run};

/// Runs `body` on two machines that initially admit no peers.
fn on_pair(seed: u64, body: impl AsyncFnOnce(&World, [&Machine; 2], [SimEnv; 2])) {
    run(seed, false, async |world| {
        let machines = [Machine::new(&world, 0), Machine::new(&world, 1)];
        let envs = [machines[0].boot(), machines[1].boot()];
        body(&world, [&machines[0], &machines[1]], envs).await;
        assert_eq!(world.failures(), Vec::<String>::new());
    })
    .unwrap();
}

async fn sleep_ms(world: &World, millis: u64) {
    world.clock().sleep(Duration::from_millis(millis)).await;
}

fn frame(text: &'static str) -> Frame {
    Frame { head: Bytes::from_static(text.as_bytes()), body: Bytes::from_static(b"body") }
}

fn admit(env: &SimEnv, cluster: u8, members: &[&SimEnv]) {
    let members: BTreeSet<_> = members.iter().map(|member| member.net().local_peer()).collect();
    let cluster = ClusterId::from_bytes([cluster; 16]);
    env.net().set_membership(Some(Membership { cluster, members }));
}

async fn can_send(from: &SimEnv, to: &SimEnv) -> bool {
    let peer = to.net().local_peer();
    match from.net().send(peer, Class::Control, frame("hello")).await {
        Ok(()) => true,
        Err(error) => {
            assert_eq!(error, NetError::Unreachable { peer });
            false
        }
    }
}

#[test]
fn peers_connect_only_under_mutual_admission() {
    on_pair(1, async |world, [a, b], [env_a, env_b]| {
        let mut events = env_b.net().take_events().unwrap();
        let mut inbox = env_b.net().take_inbox(Class::Control).unwrap();
        env_a.net().dial(b.peer(), vec![b.address().to_owned()]);
        env_b.net().dial(a.peer(), vec![a.address().to_owned()]);
        sleep_ms(world, 6_000).await;
        assert!(!can_send(&env_a, &env_b).await && !can_send(&env_b, &env_a).await);
        admit(&env_a, 1, &[&env_b]);
        assert!(!can_send(&env_a, &env_b).await);
        // The peers admit each other but belong to different clusters.
        admit(&env_b, 2, &[&env_a]);
        assert!(!can_send(&env_a, &env_b).await);
        while events.try_recv().is_ok() {}
        // The earlier, rejected dial now connects.
        admit(&env_b, 1, &[&env_a]);
        assert_eq!(events.try_recv(), Ok(NetEvent::Connected(a.peer())));
        assert!(can_send(&env_a, &env_b).await);
        sleep_ms(world, 100).await;
        assert!(inbox.try_recv().is_ok());
        while events.try_recv().is_ok() {}
        // A frame in flight is dropped when its sender is removed.
        assert!(can_send(&env_a, &env_b).await);
        env_b.net().set_membership(None);
        assert_eq!(events.try_recv(), Ok(NetEvent::Disconnected(a.peer())));
        sleep_ms(world, 1_000).await;
        assert!(inbox.try_recv().is_err());
        assert!(!can_send(&env_a, &env_b).await && !can_send(&env_b, &env_a).await);
        admit(&env_b, 1, &[&env_a, &env_b]);
        assert!(can_send(&env_b, &env_a).await);
    });
}

/// Echoes non-member requests. Ignores `silence`, and sends an oversized response to `too much`.
fn serve(env: &SimEnv) {
    let mut requests = env.net().take_guests(GuestProtocol::Join).unwrap();
    assert!(env.net().take_guests(GuestProtocol::Join).is_none());
    env.spawn("guests", async move {
        let mut ignored = Vec::new();
        while let Some(request) = requests.recv().await {
            if request.payload == "silence" {
                ignored.push(request.reply);
            } else if request.payload == "too much" {
                request.reply.send(Bytes::from(vec![0; JOIN_RESPONSE_BYTES_MAX + 1])).unwrap();
            } else {
                request.reply.send(request.payload).unwrap();
            }
        }
    });
}

#[test]
fn non_member_request_reaches_the_addressed_peer_or_times_out() {
    on_pair(2, async |world, [a, b], [env_a, env_b]| {
        serve(&env_b);
        let address = format!("{}/p2p/{}", b.address(), b.peer());
        let wrong = vec![
            "nonsense".to_owned(),
            b.address().to_owned(),
            format!("/sim/99/p2p/{}", b.peer()),
            format!("{}/p2p/{}", b.address(), a.peer()),
        ];
        let all: Vec<_> = wrong.iter().cloned().chain([address.clone()]).collect();
        let result =
            env_a.net().ask_guest(GuestProtocol::Join, all, Bytes::from_static(b"hello")).await;
        assert_eq!(result, Ok((b.peer(), Bytes::from_static(b"hello"))));
        let result =
            env_a.net().ask_guest(GuestProtocol::Join, wrong, Bytes::from_static(b"hello")).await;
        assert_eq!(result, Err(NetError::Unanswered { addresses: 4 }));
        let too_long = Bytes::from(vec![0; JOIN_REQUEST_BYTES_MAX + 1]);
        for body in [Bytes::from_static(b"silence"), Bytes::from_static(b"too much"), too_long] {
            let before = world.clock().nanos();
            let result =
                env_a.net().ask_guest(GuestProtocol::Join, vec![address.clone()], body).await;
            assert_eq!(result, Err(NetError::Unanswered { addresses: 1 }));
            assert!(world.clock().nanos() - before <= 10_000_000_000);
        }
        let b_address = vec![address];
        b.crash(CrashKind::Power);
        let result = env_a
            .net()
            .ask_guest(GuestProtocol::Join, b_address, Bytes::from_static(b"hello"))
            .await;
        assert_eq!(result, Err(NetError::Unanswered { addresses: 1 }));
    });
}

#[test]
fn non_member_requests_are_subject_to_loss() {
    on_pair(3, async |world, [a, b], [env_a, env_b]| {
        serve(&env_b);
        let profile = LinkProfile { losses: 300_000, ..LinkProfile::default() };
        world.network().set_profile(a.peer(), b.peer(), profile);
        world.network().set_profile(b.peer(), a.peer(), profile);
        let address = vec![format!("{}/p2p/{}", b.address(), b.peer())];
        let mut successes = 0;
        for _ in 0..100 {
            let result = env_a
                .net()
                .ask_guest(GuestProtocol::Join, address.clone(), Bytes::from_static(b"hello"))
                .await;
            successes += u32::from(result.is_ok());
        }
        assert!((30..70).contains(&successes), "{successes} of 100 requests succeeded");
    });
}
