//! Peers that leave and return: what they serve, and what the others copy meanwhile.

use std::time::Duration;

use protocol_base::fault_injection::{Bug, inject};
use protocol_base::topology::{ReplicaCount, Zone};
use testnet_sim::CrashKind;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::object_name;
use testnet_sim::scenario::{holdings, operator, returns};

use super::helpers::{is_voter, node, on_cluster, store, wait_until};

/// Several anti-entropy rounds.
const ROUNDS: Duration = Duration::from_secs(90);

/// Repair waits long for writes in flight.
fn patient(plan: &mut Plan) {
    plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
    plan.zones.fill(Zone::default());
    plan.heal.away = Duration::from_secs(5);
    plan.heal.settle = 100 * ROUNDS;
}

async fn wait_for_voters(cluster: &Cluster) {
    let voters = || cluster.hosts().iter().filter(|host| is_voter(host)).count();
    wait_until(cluster, "three peers vote", || voters() >= 3).await;
}

#[test]
#[ignore = "long"]
fn stand_in_coordinator_drops_its_plans_when_the_peer_returns() {
    on_cluster(8, 5, patient, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        let gateway = hosts[0].node().expect("the peer is running");
        let under_replicated = async || {
            clock.sleep(ROUNDS).await;
            gateway.repair_status_of_all().await.expect("the peer responds").blocks_missing_copies
        };
        clock.sleep(Duration::from_secs(10)).await;
        for _ in 0..40 {
            store(&gateway, 4_000).await;
        }
        assert_eq!(under_replicated().await, 0);
        hosts[4].crash(CrashKind::Process);
        assert!(under_replicated().await > 0);
        hosts[4].boot();
        assert_eq!(under_replicated().await, 0);
    });
}

#[test]
fn a_peer_that_was_cut_off_under_load_accepts_the_next_write() {
    for bug in [None, Some(Bug::KeepEndedSession)] {
        let _bugs = inject(bug);
        on_cluster(1, 3, patient, async |cluster| {
            let hosts = cluster.hosts();
            assert!(operator::create_bucket(&hosts[0], object_name("any").bucket).await);
            wait_for_voters(cluster).await;
            for host in &hosts[..2] {
                let outcome = returns::check(cluster, host).await;
                assert_eq!(outcome.is_err(), bug.is_some(), "{outcome:?} with {bug:?}");
            }
        });
    }
}

#[test]
fn repair_starts_within_seconds_of_a_removal() {
    let usual = |plan: &mut Plan| {
        patient(plan);
        (plan.heal.away, plan.heal.settle) = (Duration::from_secs(600), Duration::from_secs(60));
    };
    on_cluster(1, 4, usual, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        wait_for_voters(cluster).await;
        let mut files = Vec::new();
        for _ in 0..12 {
            files.push(store(&node(cluster, 0), 4_000).await);
        }
        clock.sleep(Duration::from_secs(10)).await;
        hosts[3].crash(CrashKind::Power);
        operator::remove(cluster, &hosts[0], &hosts[3]).await;
        clock.sleep(Duration::from_secs(20)).await;
        assert!(files.iter().all(|it| hosts[..3].iter().all(|host| holdings::is_intact(host, it))));
    });
}
