//! Raft over slow and distant links.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env as _;
use node_services::meta::Meta;
use protocol_base::level::FeatureLevel;
use protocol_base::timeouts::TimeoutPreset::{self, Lan, Wan};
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::backup::BackupDecoder;
use protocol_metadata::backup::appended::Changes;
use protocol_metadata::metadata::{Actor, ControlOp, Label, Op};
use testnet_sim::consensus::clients::{read, write};
use testnet_sim::consensus::group::{Group, Host, run_on};
use testnet_sim::consensus::history::History;
use testnet_sim::consensus::plan::Plan;
use testnet_sim::{CrashKind, LinkProfile, SimEnv, World};

const TIMEOUT: Duration = Duration::from_secs(20);
const TWO_MBIT: u64 = 250_000;
const GIGABIT: u64 = 125_000_000;

/// Founds a cluster of three on a LAN. Returns its hosts with the leader first.
async fn form(world: &World, snapshot_entries: u64) -> (Group, Vec<Arc<Host>>) {
    let drawn = Plan::draw(&mut world.prng(), Some(3));
    form_with(world, Plan { snapshot_entries, ..drawn }).await
}

async fn form_with(world: &World, plan: Plan) -> (Group, Vec<Arc<Host>>) {
    let plan = Plan { isolates_new_leaders: false, churn: false, ..plan };
    let group = Group::new(world, &History::new(world), plan);
    group.form().await;
    let mut hosts = group.hosts();
    hosts.sort_by_key(|host| !meta(host).status().is_leader);
    (group, hosts)
}

fn meta(host: &Host) -> Meta<SimEnv> {
    host.meta().expect("the peer runs")
}

fn set_links(group: &Group, round_trip_ms: u64, bytes_per_second: u64) {
    let delay = Duration::from_millis(round_trip_ms / 2);
    let profile = LinkProfile { delay: (delay, delay), bytes_per_second, ..LinkProfile::default() };
    for from in group.hosts() {
        for to in group.hosts() {
            group.world.network().set_profile(from.machine.peer(), to.machine.peer(), profile);
        }
    }
}

async fn set_preset(group: &Group, preset: TimeoutPreset) {
    group
        .command(Op::Control(ControlOp::SetTimeouts { preset }))
        .await
        .expect("the command commits");
    group.world.clock().sleep(Duration::from_secs(5)).await;
    assert!(group.hosts().iter().all(|host| meta(host).timeouts() == preset));
}

/// Writes and reads through every peer after idle periods, and checks that there was no election.
async fn assert_stable(group: &Group, first_value: u64) {
    let terms = || group.hosts().iter().map(|host| meta(host).status().term).collect::<Vec<_>>();
    let before = terms();
    for (value, host) in (first_value..).zip(group.hosts()) {
        group.world.clock().sleep(Duration::from_secs(20)).await;
        assert!(write(group, &host, value, TIMEOUT).await && read(group, &host).await);
    }
    assert_eq!(terms(), before);
}

/// Adds about 200 kB to the log and to the state.
async fn add_tickets(leader: &Host) {
    add_tickets_every(leader, 1_000, Duration::ZERO).await;
}

/// Proposes `count` tickets of about 200 bytes. Returns the greatest length of the log meanwhile.
async fn add_tickets_every(leader: &Host, count: u32, pause: Duration) -> u64 {
    let meta = meta(leader);
    let added = run_on(leader, async move {
        let mut longest = 0;
        for _ in 0..count {
            let mut secret_hash = [0; 32];
            meta.env().fill_secret(&mut secret_hash);
            let label = Label::new(&"x".repeat(128)).expect("the label fits");
            let op = Op::Invite {
                secret_hash,
                expires: WallTime::from_unix_millis(u64::MAX / 2),
                label,
            };
            // A ticket beyond the limit is refused, but still takes a log entry.
            match meta.propose(op, Actor::System, TIMEOUT).await {
                Err(fault) if fault.kind != Kind::Full => return Err(fault),
                Ok(_) | Err(_) => {}
            }
            let status = meta.status();
            longest = longest.max(status.last.unwrap_or(0) - status.purged.unwrap_or(0));
            if !pause.is_zero() {
                meta.env().sleep_until(meta.env().now().after(pause)).await;
            }
        }
        Ok::<u64, Fault>(longest)
    });
    added.await.expect("the tickets are created")
}

#[test]
#[ignore = "long"]
fn preset_can_change_after_latency_rises() {
    for seed in crate::seeds(3) {
        let test = async |world: World| {
            let (group, _) = form(&world, 100).await;
            set_links(&group, 300, GIGABIT);
            assert_stable(&group, 7_000).await;
            set_preset(&group, Wan).await;
            set_links(&group, 900, GIGABIT);
            assert_stable(&group, 8_000).await;
        };
        testnet_sim::run(seed, false, test).expect("the runtime starts");
    }
}

#[test]
fn the_preset_sets_the_failover_time_and_survives_a_restart() {
    for (preset, is_replaced) in [(Wan, false), (Lan, true)] {
        let test = async |world: World| {
            let (group, hosts) = form(&world, 100).await;
            set_preset(&group, Wan).await;
            set_preset(&group, preset).await;
            let has_leader = || hosts[1..].iter().any(|host| meta(host).status().is_leader);
            hosts[0].crash(CrashKind::Process);
            world.clock().sleep(Duration::from_millis(3_500)).await;
            assert_eq!(has_leader(), is_replaced, "{preset}");
            world.clock().sleep(Duration::from_secs(7)).await;
            assert!(has_leader(), "{preset}");
            group.boot(&hosts[0]);
            assert_eq!(
                group.wait_started(&hosts[0]).await.expect("the peer starts").timeouts(),
                preset
            );
        };
        testnet_sim::run(1, false, test).expect("the runtime starts");
    }
}

#[test]
#[ignore = "long"]
fn a_follower_catches_up_over_a_slow_link() {
    // At the lower rate, the whole backlog in one message would exceed any fixed timeout.
    let cases = [(Lan, 20, TWO_MBIT / 2), (Wan, 300, TWO_MBIT), (Wan, 300, TWO_MBIT / 8)];
    for (preset, round_trip_ms, rate) in cases {
        for needs_snapshot in [false, true] {
            let test = async |world: World| {
                let (group, hosts) = form(&world, if needs_snapshot { 100 } else { 100_000 }).await;
                set_preset(&group, preset).await;
                let (leader, follower) = (&hosts[0], &hosts[1]);
                follower.crash(CrashKind::Process);
                add_tickets(leader).await;
                let before = meta(leader).status();
                set_links(&group, round_trip_ms, rate);
                group.boot(follower);
                world.clock().sleep(Duration::from_secs(90)).await;

                let case = format!("{preset}, {rate} B/s, snapshot: {needs_snapshot}");
                assert!(meta(follower).status().applied >= before.applied, "{case}");
                let installed = meta(follower).metrics().snapshots_installed.get();
                assert_eq!(installed > 0, needs_snapshot, "{case}");
                assert_eq!(meta(leader).status().term, before.term, "{case}");
            };
            testnet_sim::run(1, false, test).expect("the runtime starts");
        }
    }
}

/// Founds a cluster that compacts its log every `entries`. Returns the leader and a follower, whose
/// link from the leader carries `bytes_per_second`.
async fn form_with_slow_follower(
    world: &World,
    entries: u64,
    bytes_per_second: u64,
) -> (Group, Arc<Host>, Arc<Host>) {
    let drawn = Plan::draw(&mut world.prng(), Some(3));
    let plan = Plan { snapshot_entries: entries, log_entries_kept: 10, ..drawn };
    let (group, hosts) = form_with(world, plan).await;
    let (leader, follower) = (Arc::clone(&hosts[0]), Arc::clone(&hosts[1]));
    let profile = LinkProfile { bytes_per_second, ..LinkProfile::default() };
    world.network().set_profile(leader.machine.peer(), follower.machine.peer(), profile);
    (group, leader, follower)
}

#[test]
#[ignore = "long"]
fn a_follower_catches_up_from_a_snapshot_under_steady_writes() {
    let test = async |world: World| {
        let (group, leader, follower) = form_with_slow_follower(&world, 20, TWO_MBIT / 4).await;
        follower.crash(CrashKind::Process);
        add_tickets(&leader).await;
        group.boot(&follower);
        // The log is compacted several times during one transfer.
        let pause = Duration::from_millis(40);
        add_tickets_every(&leader, 800, pause).await;

        // A compaction before the first page is stored can cost one more transfer.
        let installed = meta(&follower).metrics().snapshots_installed.get();
        assert!((1..=2).contains(&installed), "{installed} snapshots were installed");
        let lag = meta(&leader).applied() - meta(&follower).applied();
        assert!(lag <= 10, "the follower lacks {lag} entries");
        let longest = add_tickets_every(&leader, 50, pause).await;
        assert!(longest < 50, "the log still has {longest} entries");
    };
    testnet_sim::run(1, false, test).expect("the runtime starts");
}

/// Returns the log index and the rows of a backup.
async fn rows_of(meta: &Meta<SimEnv>) -> Result<(u64, Changes), Fault> {
    let (mut backup, mut decoder) =
        (meta.backup(FeatureLevel::LATEST).await?, BackupDecoder::default());
    let mut rows = Changes::new();
    while let Some(chunk) = backup.next().await? {
        let page = decoder.push(&chunk).expect("the backup is intact");
        rows.extend(page.into_iter().map(|(key, value)| (key, Some(value))));
    }
    Ok((backup.index(), rows))
}

#[test]
fn changed_rows_bring_a_backup_up_to_date_unless_a_snapshot_is_installed() {
    let test = async |world: World| {
        let (group, leader, follower) = form_with_slow_follower(&world, 20, TWO_MBIT / 4).await;
        follower.crash(CrashKind::Process);
        let (source, collected) = (meta(&leader), meta(&leader).collect_changed_rows(usize::MAX));
        let compare = run_on(&leader, async move {
            source.env().sleep_until(source.env().now().after(Duration::from_secs(1))).await;
            let (index, mut rows) = rows_of(&source).await?;
            source.env().sleep_until(source.env().now().after(Duration::from_secs(20))).await;
            let (header, changes) = source.take_changed_rows(&collected, index).await?.unwrap();
            assert!(header.index > index);
            rows.extend(changes);
            rows.retain(|_, value| value.is_some());
            assert!((header.index, rows) == rows_of(&source).await?);
            Ok(())
        });
        let writes = add_tickets_every(&leader, 200, Duration::from_millis(20));
        futures::join!(compare, writes).0.unwrap();

        group.boot(&follower);
        while follower.meta().is_none() {
            world.clock().sleep(Duration::from_millis(1)).await;
        }
        let (source, index) = (meta(&follower), meta(&leader).applied() - 1);
        let collected = source.collect_changed_rows(usize::MAX);
        let taken =
            run_on(&follower, async move { source.take_changed_rows(&collected, index).await });
        assert_eq!(taken.await, Ok(None));
    };
    testnet_sim::run(1, false, test).expect("the runtime starts");
}

#[test]
#[ignore = "long"]
fn a_follower_that_never_catches_up_leaves_the_log_bounded() {
    let test = async |world: World| {
        let (_group, leader, follower) = form_with_slow_follower(&world, 4, TWO_MBIT / 8).await;
        let writers = (0..8).map(|_| add_tickets_every(&leader, 300, Duration::from_millis(10)));
        let longest = futures::future::join_all(writers).await.into_iter().max().unwrap_or(0);
        let lag = meta(&leader).applied() - meta(&follower).applied();
        assert!(lag > 1_200, "the follower lacks only {lag} entries");
        assert!(longest < 1_000, "the log grew to {longest} entries");
    };
    testnet_sim::run(1, false, test).expect("the runtime starts");
}

#[test]
#[ignore = "long"]
fn a_peer_joins_while_clients_write_faster_than_its_link() {
    let test = async |world: World| {
        let (group, leader, _) = form_with_slow_follower(&world, 20, GIGABIT).await;
        add_tickets(&leader).await;
        let joiner = group.add();
        let profile = LinkProfile { bytes_per_second: TWO_MBIT / 4, ..LinkProfile::default() };
        world.network().set_profile(leader.machine.peer(), joiner.machine.peer(), profile);
        group.boot(&joiner);
        group.join(&joiner).await;

        // Unless they are paced, the writers add entries about twice as fast as the link carries
        // them. A failed write fails the test.
        let pause = Duration::from_millis(10);
        let writers = (0..8).map(|_| add_tickets_every(&leader, 1_500, pause));
        let writing = Box::pin(futures::future::join_all(writers));
        let joining = Box::pin(async {
            while meta(&leader).applied() > meta(&joiner).applied() + 100 {
                let status = meta(&leader).status();
                let entries = status.last.unwrap_or(0) - status.purged.unwrap_or(0);
                assert!(entries < 8_000, "the log grew to {entries} entries");
                world.clock().sleep(pause).await;
            }
        });
        let first = futures::future::select(joining, writing).await;
        let has_joined = matches!(first, futures::future::Either::Left(_));
        assert!(has_joined, "the peer did not catch up while the clients wrote");
        assert_eq!(meta(&joiner).metrics().snapshots_installed.get(), 1);
    };
    testnet_sim::run(1, false, test).expect("the runtime starts");
}
