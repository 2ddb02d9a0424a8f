//! Repair, rebalancing, drain, scrub and index rebuilds keep fragments correct and in place.

use std::time::Duration;

use bytes::Bytes;
use node_peer::{Root, UploadOptions};
use node_services::calls::PutBlock;
use node_services::meta::Freshness;
use protocol_base::erasure::{Fragment, Point};
use protocol_base::topology::Zone;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{Op, Source, query};
use testnet_sim::CrashKind;
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::requests::{actor, new_request};
use testnet_sim::scenario::{holdings, operator};

use super::{
    ONE_LEAF, THREE_LEAVES, TIMEOUT, assert_readable, body, class, coded_files, gateway, on_peers,
    propose, restart, settle, stop,
};
use crate::cluster::helpers::{is_voter, join, wait_until};

#[test]
fn replaced_peer_is_refilled_and_another_can_then_be_lost() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[THREE_LEAVES, ONE_LEAF]).await;
        let hosts = cluster.hosts();
        stop(cluster, &hosts[2]).await;
        hosts[2].crash(CrashKind::Disk);
        operator::remove(cluster, &hosts[0], &hosts[2]).await;
        assert_readable(&gateway(cluster), &files).await;
        let new = cluster.add(Zone::default());
        join(cluster, &new).await;
        settle(cluster).await;
        let survivors = [&hosts[1], &new];
        wait_until(cluster, "both vote", || survivors.iter().all(|host| is_voter(host))).await;
        cluster.world.clock().sleep(Duration::from_secs(2)).await;
        stop(cluster, &hosts[0]).await;
        for host in survivors {
            assert_readable(&host.node().unwrap(), &files).await;
        }
    });
}

async fn start_drain(cluster: &Cluster, host: &Host) -> Result<(), Fault> {
    let peer = host.machine.peer();
    let read = move |state: &dyn Source| query::member_of(state, peer);
    let member = gateway(cluster).meta().read(Freshness::Latest, read).await?.unwrap();
    propose(cluster, Op::Drain { raft_id: member.raft_id }).await
}

#[test]
#[ignore = "long"]
fn join_and_drain_move_fragments_and_leave_no_surplus() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[ONE_LEAF; 8]).await;
        let (hosts, clock) = (cluster.hosts(), cluster.world.clock());
        assert_eq!(start_drain(cluster, &hosts[1]).await.unwrap_err().kind, Kind::Conflict);

        let new = cluster.add(Zone::default());
        join(cluster, &new).await;
        let is_placed =
            || gateway(cluster).peers().view().placement().topology().peers().len() == 4;
        wait_until(cluster, "the topology has the new peer", is_placed).await;
        settle(cluster).await;
        assert!((1..8).contains(&new.node().unwrap().usage().blocks));

        start_drain(cluster, &hosts[1]).await.unwrap();
        for _ in 0..120 {
            if operator::drain(&hosts[0], &hosts[1]).await {
                cluster.retire(&hosts[1]);
                break;
            }
            clock.sleep(Duration::from_secs(1)).await;
        }
        assert!(hosts[1].is_retired(), "the drain ends");
        for file in &files {
            assert_eq!(holdings::holders(cluster, &file.root.in_class(class("2+1"))).len(), 3);
        }
        operator::remove(cluster, &hosts[0], &hosts[1]).await;
        settle(cluster).await;
        assert_readable(&new.node().unwrap(), &files).await;
    });
}

#[test]
fn scrub_rewrites_a_corrupt_fragment() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[ONE_LEAF]).await;
        let (host, key) = (&cluster.hosts()[1], files[0].root.in_class(class("2+1")));
        while holdings::is_intact(host, &key) {
            host.machine.device().corrupt_file();
        }
        assert!(holdings::check_settled(cluster).await.is_err());
        let node = host.node().unwrap();
        node.begin_scrub().await.unwrap();
        settle(cluster).await;
        assert_eq!(node.objects().store.corrupt_found(), 1);
    });
}

/// Returns the fragment of `block` for `holder`, with a checksum that is valid under `key`.
fn fragment(key: Cid, block: &[u8], holder: &Host) -> Bytes {
    let (coding, point) = (key.class().coding().unwrap(), Point::of(holder.machine.peer()));
    Fragment::derive(&key, block, coding, point).unwrap().into_bytes()
}

async fn send(
    cluster: &Cluster,
    to: &Host,
    cid: Cid,
    owner: OwnerId,
    bytes: Bytes,
) -> Result<(), Kind> {
    let (node, request) = (gateway(cluster), PutBlock { cid, owner, bytes });
    let reply = node.objects().rpc.call(to.machine.peer(), Class::Bulk, request, TIMEOUT).await;
    reply.map(drop).map_err(|fault| fault.kind)
}

#[test]
#[ignore = "long"]
fn read_outvotes_and_replaces_a_wrong_fragment_with_a_valid_checksum() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[ONE_LEAF]).await;
        let (hosts, key) = (cluster.hosts(), files[0].root.in_class(class("2+1")));
        for reader in [&hosts[1], &hosts[2]] {
            super::scrub::falsify(cluster, &hosts[1], key).await;
            let defect = holdings::check_settled(cluster).await.unwrap_err();
            assert!(defect.contains("do not decode"), "{defect}");
            // A read needs only two of the three fragments.
            for _ in 0..10 {
                assert_readable(&reader.node().unwrap(), &files).await;
            }
            settle(cluster).await;
            // Each read sent its own repair, and a late one would replace the next wrong fragment.
            cluster.world.clock().sleep(TIMEOUT).await;
        }
    });
}

#[test]
fn peer_refuses_the_fragment_of_another_peer() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[ONE_LEAF]).await;
        let (hosts, key) = (cluster.hosts(), files[0].root.in_class(class("2+1")));
        let upload = gateway(cluster).objects().store.owners_after(None, 1).await.unwrap()[0];
        let [own, foreign] = [1, 2].map(|holder| fragment(key, &files[0].bytes, &hosts[holder]));
        for owner in [upload, OwnerId::REPAIR] {
            let send = async |bytes: Bytes| send(cluster, &hosts[1], key, owner, bytes).await;
            assert_eq!(send(foreign.clone()).await, Err(Kind::Invalid));
            assert_eq!(send(own.slice(..own.len() - 64)).await, Err(Kind::Invalid));
            assert_eq!(holdings::check_settled(cluster).await, Ok(()));
            assert_eq!(send(own.clone()).await, Ok(()));
        }
    });
}

/// Fragments that a pin referenced would never be converted, and would keep their class in use.
#[test]
fn index_rebuild_gives_a_pin_no_fragments_of_the_same_content() {
    on_peers(3, async |cluster| {
        let files = coded_files(cluster, "2+1", &[ONE_LEAF]).await;
        let (node, host) = (gateway(cluster), &cluster.hosts()[1]);
        let (request, options) = (new_request(node.env()), UploadOptions::default());
        Box::pin(node.pin_content(actor(), request, body(&files[0].bytes), options)).await.unwrap();
        host.crash(CrashKind::Process);
        host.machine.device().rebuild_index();
        restart(cluster).await;
        settle(cluster).await;
        assert!(host.node().unwrap().block(Root::Bare(files[0].root)).await.is_ok());
    });
}
