//! RPC edge cases: a late response must not match a restarted process's request, and a malformed
//! request gets an error.

use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env as _, Membership, Net as _, NetEvent};
use node_runtime::rpc::{Handler, Rpc, RpcMetrics, dispatch};
use node_services::calls::GetBlock;
use protocol_base::wire::{Class, Frame, Message, Reply, Request};
use protocol_base::{Cid, ClusterId, Codec, Fault, Kind, PeerId};
use testnet_sim::{CrashKind, Machine, SimEnv, World};
use tokio::sync::mpsc;

/// Delay of each response.
const RESPONSE_DELAY: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Echoes each request after a delay.
#[derive(Clone)]
struct Echo(SimEnv);

impl Handler for Echo {
    fn work(&self, _: PeerId, _: Bytes) {}

    async fn handle(&self, _: PeerId, request: Request) -> Result<Reply, Fault> {
        let Request::GetBlock { cid } = request else {
            return Err(Fault::new(Kind::Internal, "unexpected request type"));
        };
        self.0.sleep_until(self.0.now().after(RESPONSE_DELAY)).await;
        Ok(Reply::Block(cid.digest().to_vec().into()))
    }
}

/// Starts a process and dials `other`. Returns its RPC client, after connecting if `other` is
/// running.
async fn boot(machine: &Machine, other: &Machine) -> Rpc<SimEnv> {
    let env = machine.boot();
    let rpc = Rpc::new(env.clone(), RpcMetrics::default());
    let inbox = env.net().take_inbox(Class::Control).unwrap();
    let mut events = env.net().take_events().unwrap();
    let (notices, _receiver) = mpsc::channel(1);
    let echo = Echo(env.clone());
    let task = dispatch(env.clone(), Class::Control, inbox, rpc.clone(), echo, notices);
    env.spawn("rpc.dispatch", task);
    let members = [machine.peer(), other.peer()].into();
    let cluster = ClusterId::from_bytes([7; 16]);
    env.net().set_membership(Some(Membership { cluster, members }));
    env.net().dial(other.peer(), vec![other.address().to_owned()]);
    if other.is_running() {
        while !matches!(events.recv().await, Some(NetEvent::Connected(_))) {}
    }
    rpc
}

async fn call(rpc: &Rpc<SimEnv>, peer: PeerId, number: u8) -> Result<Bytes, Fault> {
    let get = GetBlock(Cid::from_digest(Codec::Raw, [number; 32]));
    rpc.call(peer, Class::Control, get, TIMEOUT).await
}

async fn restart_between_requests(world: World) {
    let (client, server) = (Machine::new(&world, 0), Machine::new(&world, 1));
    let _server = boot(&server, &client).await;
    let rpc = boot(&client, &server).await;
    let peer = server.peer();
    world.spawn(async move { drop(call(&rpc, peer, 1).await) });
    world.clock().sleep(RESPONSE_DELAY / 4).await;
    client.crash(CrashKind::Process);
    let rpc = boot(&client, &server).await;
    let response = call(&rpc, peer, 2).await.unwrap();
    assert_eq!(response, [2; 32][..]);
}

#[test]
fn response_to_an_earlier_process_is_ignored() {
    for seed in 1..=3 {
        testnet_sim::run(seed, false, restart_between_requests).unwrap();
    }
}

async fn sends_unknown_request(world: World) {
    let (client, server) = (Machine::new(&world, 0), Machine::new(&world, 1));
    let _server = boot(&server, &client).await;
    let env = client.boot();
    let mut inbox = env.net().take_inbox(Class::Control).unwrap();
    let mut events = env.net().take_events().unwrap();
    let members = [client.peer(), server.peer()].into();
    env.net().set_membership(Some(Membership { cluster: ClusterId::from_bytes([7; 16]), members }));
    env.net().dial(server.peer(), vec![server.address().to_owned()]);
    while !matches!(events.recv().await, Some(NetEvent::Connected(_))) {}

    // Request 42 with the unassigned kind 99, and then as a GetBlock without a CID.
    for head in [&[0x0a, 5, 0x08, 42, 0x9a, 0x06, 0][..], &[0x0a, 4, 0x08, 42, 0x2a, 0]] {
        let frame = Frame { head: Bytes::from_static(head), body: Bytes::new() };
        env.net().send(server.peer(), Class::Control, frame).await.unwrap();
        let response = env.within(TIMEOUT, inbox.recv()).await.flatten().expect("no response");
        let Ok(Message::Reply { id, outcome }) = Message::decode(&response.frame) else {
            panic!("not a reply");
        };
        assert_eq!((id, outcome.unwrap_err().kind), (42, Kind::Invalid));
    }
}

#[test]
fn an_unknown_or_malformed_request_gets_an_invalid_response() {
    testnet_sim::run(1, false, sends_unknown_request).unwrap();
}
