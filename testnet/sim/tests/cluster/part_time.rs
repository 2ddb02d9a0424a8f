//! Servers and part-time machines go through nights and weekends.

use std::sync::Arc;
use std::time::Duration;

use node_peer::Root;
use node_services::meta::Freshness;
use protocol_base::Cid;
use protocol_base::dag::ByteRange;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_metadata::metadata::{
    BucketName, ClassOp, ObjectKey, ObjectName, Op, attendance, query,
};
use testnet_sim::CrashKind;
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::holdings;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::actor;

use super::helpers::{is_voter, join, node, on_cluster, put_object, read, store, wait_until};

/// Each file is one block.
const FILE_BYTES: usize = 4_000;

/// Longer than repair waits for an always-on peer, and than the leader waits to record an absence.
const NOTICE: Duration = Duration::from_secs(80);

fn blocks(hosts: &[Arc<Host>]) -> usize {
    let nodes = hosts.iter().filter_map(|host| host.node());
    nodes.map(|node| usize::try_from(node.usage().blocks).unwrap()).sum()
}

async fn pass_hours(cluster: &Cluster, hours: u64) {
    cluster.skip(Duration::from_hours(hours)).await;
    cluster.world.clock().sleep(Duration::from_secs(15)).await;
}

async fn read_all(cluster: &Cluster, gateway: usize, files: &[Cid]) {
    for cid in files {
        let bytes =
            read(&node(cluster, gateway), Root::Bare(*cid), ByteRange::default()).await.unwrap();
        assert_eq!(Cid::of(cid.codec(), &bytes), *cid);
    }
}

#[test]
#[ignore = "long"]
fn nights_and_weekends_copy_only_new_writes() {
    let one_site = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).unwrap();
        plan.zones.fill(Zone::default());
        plan.heal.away = Duration::from_secs(30);
        plan.scrub = protocol_blocks::repair::ScrubSettings::default();
    };
    on_cluster(1, 3, one_site, async |cluster| {
        for _ in 0..4 {
            let desktop = cluster.add(Zone::default());
            desktop.set_part_time();
            join(cluster, &desktop).await;
        }
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        let (servers, desktops) = hosts.split_at(3);
        clock.sleep(Duration::from_secs(10)).await;
        let mut files = Vec::new();
        for workday in 0..15 {
            for gateway in 0..hosts.len() {
                files.push(store(&node(cluster, gateway), FILE_BYTES).await);
            }
            wait_until(cluster, "every copy is at home", || blocks(&hosts) == 3 * files.len())
                .await;
            pass_hours(cluster, 10).await;
            assert!(hosts.iter().all(|host| is_voter(host) == (host.number < 3)));
            let on_desktops = blocks(desktops);
            assert!((1..=files.len()).contains(&on_desktops), "at most one copy of each");
            let on_servers = blocks(servers);

            desktops.iter().for_each(|desktop| desktop.crash(CrashKind::Power));
            clock.sleep(NOTICE).await;
            pass_hours(cluster, if workday % 5 == 4 { 62 } else { 14 }).await;
            let (rebooted, gateway) = (&servers[workday % 3], (workday + 1) % 3);
            files.push(store(&node(cluster, gateway), FILE_BYTES).await);
            rebooted.crash(CrashKind::Power);
            files.push(store(&node(cluster, gateway), FILE_BYTES).await);
            read_all(cluster, gateway, &files).await;
            rebooted.boot();
            clock.sleep(Duration::from_secs(30)).await;
            assert!(blocks(servers) <= on_servers + 2 * 3, "only the new files were copied");
            desktops.iter().for_each(Host::boot);
            wait_until(cluster, "the desktops run", || hosts.iter().all(|it| it.node().is_some()))
                .await;
            // Hours that pass before the leader records the return would count as an absence.
            clock.sleep(Duration::from_secs(15)).await;
            let server = node(cluster, 0);
            let records = server.meta().read(Freshness::Latest, attendance::all).await.unwrap();
            assert!(records.values().all(|record| !record.is_offline), "{records:?}");
        }

        // The allowance outlasts a restart of every server, and then ends.
        wait_until(cluster, "every copy is at home", || blocks(&hosts) == 3 * files.len()).await;
        pass_hours(cluster, 10).await;
        let on_servers = blocks(servers);
        desktops.iter().for_each(|desktop| desktop.crash(CrashKind::Power));
        clock.sleep(NOTICE).await;
        pass_hours(cluster, 95).await;
        cluster.blackout();
        servers.iter().for_each(Host::boot);
        clock.sleep(NOTICE).await;
        assert_eq!(blocks(servers), on_servers);
        pass_hours(cluster, 1).await;
        wait_until(cluster, "the servers substitute", || blocks(servers) == 3 * files.len()).await;
        read_all(cluster, 0, &files).await;
    });
}

#[test]
#[ignore = "long"]
fn nothing_waits_for_laptops_that_take_turns() {
    let zone = |number: usize| Zone::new(&format!("z{}", number % 3)).unwrap();
    let three_sites = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).unwrap();
        plan.zones = (0..4).map(zone).collect();
        plan.heal.away = Duration::from_secs(30);
    };
    on_cluster(1, 4, three_sites, async |cluster| {
        for number in 1..3 {
            let laptop = cluster.add(zone(number));
            laptop.set_part_time();
            join(cluster, &laptop).await;
        }
        let (clock, hosts, server) = (cluster.world.clock(), cluster.hosts(), node(cluster, 0));
        clock.sleep(Duration::from_secs(10)).await;
        let (bucket, mut files) = (BucketName::new("coded").unwrap(), Vec::new());
        for _ in 0..40 {
            files.push(store(&server, FILE_BYTES).await);
        }
        let mut large = Vec::new();
        for number in 0..3_u64 {
            let name = ObjectName {
                bucket: bucket.clone(),
                key: ObjectKey::new(&number.to_string()).unwrap(),
            };
            let bytes =
                Vec::from_iter((0..3 << 17).flat_map(|it: u64| (it ^ number << 32).to_le_bytes()));
            large.push(put_object(&server, name, bytes.into(), false).await);
        }

        // Each large file has fragments for both laptops, which are never on together again.
        hosts[4].crash(CrashKind::Power);
        clock.sleep(NOTICE).await;
        let set = Op::Class(ClassOp::Set { bucket, class: "2+2".parse().unwrap() });
        server.meta().propose(set, actor(), NOTICE).await.unwrap();
        for (leaving, coming) in [(5, 4), (4, 5)] {
            clock.sleep(NOTICE).await;
            hosts[leaving].crash(CrashKind::Power);
            hosts[coming].boot();
        }
        clock.sleep(NOTICE).await;
        assert_eq!(server.meta().read(Freshness::Latest, query::pending_totals).await, Ok((0, 0)));

        hosts[5].crash(CrashKind::Power);
        clock.sleep(NOTICE).await;
        hosts[1].crash(CrashKind::Power);
        clock.sleep(NOTICE).await;
        let online =
            |cid| holdings::holders(cluster, cid).iter().filter(|it| !it.is_down()).count();
        wait_until(cluster, "two copies are online", || files.iter().all(|it| online(it) >= 2))
            .await;
        read_all(cluster, 0, &files).await;
        for root in large {
            let bytes = read(&server, Root::Bare(root), ByteRange::default()).await.unwrap();
            assert_eq!(bytes.len(), 3 << 20);
        }
    });
}
