//! The life of a friendship: linking, changes without gossip, an outage and a one-sided removal.
//! Also a follow whose origin is not a friend, and what one change costs both sides of a follow.

use std::time::Duration;

use node_peer::federation::FriendLink;
use node_runtime::env::{Env as _, Net as _};
use node_services::meta::Freshness;
use protocol_api::{AddFollow, FollowState};
use protocol_base::invite::secret_hash;
use protocol_metadata::metadata::friends::{Audience, FriendOp, query};
use protocol_metadata::metadata::{Actor, ObjectName, Op, Precondition, SettingOp};
use protocol_samples::ops;
use testnet_sim::scenario::catalogs::clients::{OBJECTS, set_public};
use testnet_sim::scenario::catalogs::form_clusters;
use testnet_sim::scenario::host::Host;
use testnet_sim::scenario::requests::{actor, new_request, object_name};
use testnet_sim::{CrashKind, World};

use super::helpers::put_object;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn propose(host: &Host, op: Op) {
    let done =
        host.call(TIMEOUT, async move |node| node.meta().propose(op, Actor::System, TIMEOUT).await);
    done.await.unwrap().unwrap();
}

async fn befriend(inviter: &Host, guest: &Host) {
    let expires = inviter.node().unwrap().env().wall().after_millis(3_600_000);
    let ticket = inviter.call(TIMEOUT, async move |node| node.new_friend_ticket(expires).await);
    let ticket = ticket.await.unwrap().unwrap();
    let secret_hash = secret_hash(&ticket.secret);
    propose(inviter, FriendOp::Invite { secret_hash, expires, name: None }.into()).await;
    let redeemed = guest.call(TIMEOUT, async move |node| node.redeem_friend_ticket(&ticket).await);
    let (key, roster) = redeemed.await.unwrap().unwrap().expect("the inviter is reachable");
    propose(guest, FriendOp::Add { key, name: "origin".parse().unwrap(), roster }.into()).await;
}

async fn link(host: &Host) -> Option<FriendLink> {
    let link = host.call(TIMEOUT, async move |node| {
        let friends = node.meta().read(Freshness::Local, query::friends).await?;
        Ok(friends.first().map(|friend| node.friend_status(friend).link))
    });
    link.await.unwrap().unwrap()
}

async fn life_of_a_friendship(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 2, 1]).await;
    let [origin, guest, stranger] = [0, 1, 2].map(|at: usize| clusters[at].hosts().pop().unwrap());
    let [id, guest_id] = [&origin, &guest].map(|host| host.node().unwrap().cluster());
    let wait = async |seconds: u64| world.clock().sleep(Duration::from_secs(seconds)).await;
    let entries = |host: &Host| {
        let known = host.node().unwrap().catalogs().known();
        known.iter().find(|known| known.cluster == id).map(|known| (known.entries, known.held))
    };
    wait(40).await;
    propose(&origin, Op::Setting(SettingOp::Audience(Audience::Friends))).await;
    befriend(&origin, &guest).await;
    for number in 1..4 {
        assert!(set_public(&origin, number, false).await);
        wait(3).await;
        assert_eq!(entries(&guest), Some((OBJECTS - number, OBJECTS - number)));
    }
    assert_eq!([link(&origin).await, link(&guest).await], [Some(FriendLink::Direct); 2]);

    origin.crash(CrashKind::Power);
    wait(60).await;
    assert_eq!(link(&guest).await, Some(FriendLink::Unreached));
    origin.boot();
    wait(30).await;
    assert_eq!(link(&guest).await, Some(FriendLink::Direct));

    propose(&origin, FriendOp::Remove { cluster: guest_id }.into()).await;
    wait(20).await;
    assert_eq!([link(&origin).await, link(&guest).await], [None, Some(FriendLink::Refused)]);
    befriend(&origin, &guest).await;
    wait(3).await;
    assert_eq!(link(&guest).await, Some(FriendLink::Direct));

    propose(&guest, FriendOp::Remove { cluster: id }.into()).await;
    wait(2).await;
    assert_ne!(entries(&guest), Some((OBJECTS - 3, OBJECTS - 3)), "the catalog is dropped");
    assert_eq!(entries(&stranger), Some((OBJECTS, OBJECTS)), "no later head reached it");
}

#[test]
fn friends_get_changes_promptly_and_report_outages_and_removal() {
    testnet_sim::run(1, false, life_of_a_friendship).unwrap();
}

/// The stranger misses a withdrawal, because it can hear from the origin only through a friend.
async fn narrowing_in_a_chain(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 1, 1]).await;
    let [origin, friend, stranger] = [0, 1, 2].map(|at: usize| clusters[at].hosts().pop().unwrap());
    let id = origin.node().unwrap().cluster();
    let wait = async |seconds: u64| world.clock().sleep(Duration::from_secs(seconds)).await;
    let at_stranger = || {
        let known = stranger.node().unwrap().catalogs().known();
        known.iter().find(|known| known.cluster == id).map(|known| (known.entries, known.held))
    };
    let set_audience =
        async |host, audience| propose(host, Op::Setting(SettingOp::Audience(audience))).await;
    wait(40).await;
    befriend(&origin, &friend).await;
    let [near, far] =
        [&origin, &stranger].map(|host| host.node().unwrap().env().net().local_peer());
    world.network().cut(&world, near, far);
    world.network().cut(&world, far, near);

    set_audience(&friend, Audience::Friends).await;
    assert!(set_public(&origin, 0, false).await);
    wait(90).await;
    assert_eq!(at_stranger(), Some((OBJECTS, OBJECTS)), "a closed cluster passes on no head");

    set_audience(&origin, Audience::Friends).await;
    wait(10).await;
    world.network().clear_faults(&world);
    wait(60).await;
    assert_eq!(at_stranger(), Some((OBJECTS - 1, 0)), "the closing head ends the outdated copy");
}

#[test]
fn a_closed_cluster_passes_on_no_head_and_a_closed_catalog_is_dropped_if_outdated() {
    testnet_sim::run(1, false, narrowing_in_a_chain).unwrap();
}

async fn follow_through_outages(world: World) {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 2]).await;
    let [origin, follower] = [0, 1].map(|at: usize| clusters[at].hosts().pop().unwrap());
    let wait = async |seconds: u64| world.clock().sleep(Duration::from_secs(seconds)).await;
    let status = async || {
        let follows = follower.call(TIMEOUT, async move |node| node.follows(None).await).await;
        follows.unwrap().unwrap().pop().map(|it| (it.state, it.files)).unwrap()
    };
    let follow = AddFollow {
        cluster: origin.node().unwrap().cluster().to_string(),
        from: object_name("any").bucket.to_string(),
        to: "copies".to_owned(),
        max_bytes: 1 << 20,
        publish: false,
        adopt: false,
        delete: false,
    };
    wait(40).await;
    // Without their origin, the imports fill the leader's slots.
    origin.crash(CrashKind::Power);
    let added = follower.call(TIMEOUT, async move |node| {
        node.add_follow(actor(), new_request(node.env()), follow).await
    });
    added.await.unwrap().unwrap();
    let waiting_and_stolen = async || {
        let mut sums = (0, 0);
        for host in clusters[1].hosts() {
            let queue = host.call(TIMEOUT, async move |node| node.queue().await).await;
            let queue = queue.unwrap().unwrap();
            sums = (sums.0 + queue.ready, sums.1 + queue.taken);
        }
        sums
    };
    let mut seconds = 0;
    while waiting_and_stolen().await == (0, 0) {
        assert!(seconds < 10, "no import waits for a slot");
        wait(1).await;
        seconds += 1;
    }
    // An idle peer pauses for at most 2.25 s between searches.
    world.clock().sleep(Duration::from_millis(2_500)).await;
    assert!(waiting_and_stolen().await.1 > 0);
    origin.boot();
    wait(90).await;
    assert_eq!(status().await, (FollowState::UpToDate, OBJECTS));
    origin.machine.jump_clock(3_600_000);
    assert!(set_public(&origin, 0, false).await);
    wait(20).await;
    let follows = follower.call(TIMEOUT, async move |node| node.follows(None).await).await;
    let follow = follows.unwrap().unwrap().remove(0);
    assert!(follow.state == FollowState::Failed && follow.message.contains("clock"), "{follow:?}");
    origin.machine.jump_clock(-3_600_000);
    assert!(set_public(&origin, 0, true).await);
    wait(20).await;
    assert_eq!(status().await, (FollowState::UpToDate, OBJECTS));
    origin.crash(CrashKind::Power);
    wait(40).await;
    assert_eq!(status().await, (FollowState::OriginSilent, OBJECTS));
}

#[test]
fn idle_peers_steal_imports_and_a_wrong_clock_or_dead_origin_is_reported() {
    testnet_sim::run(1, false, follow_through_outages).unwrap();
}

/// Returns the rows that the origin and the follower read while one of `files` is replaced, one is
/// withdrawn and one copy is deleted.
async fn rows_read_for_changes(world: World, files: u64) -> [u64; 2] {
    let clusters = form_clusters(&world, &mut world.prng(), &[1, 1]).await;
    let [origin, follower] = [0, 1].map(|at: usize| clusters[at].hosts().pop().unwrap());
    let wait = async |seconds: u64| world.clock().sleep(Duration::from_secs(seconds)).await;
    let status = async || {
        let follows = follower.call(TIMEOUT, async move |node| node.follows(None).await).await;
        follows.unwrap().unwrap().pop().map(|it| (it.state, it.files, it.used_bytes)).unwrap()
    };
    let run = async |host: &Host, op: Op| {
        let done =
            host.call(TIMEOUT, async move |node| node.meta().propose(op, actor(), TIMEOUT).await);
        done.await.unwrap().unwrap();
    };
    let put = async |name: ObjectName, text: &'static str| {
        let done = origin
            .call(TIMEOUT, async move |node| Ok(put_object(&node, name, text.into(), false).await));
        done.await.unwrap().unwrap();
    };
    let delete = |ObjectName { bucket, key }| Op::Delete {
        bucket,
        key,
        precondition: Precondition::default(),
    };
    let file = |number: u64| object_name(&format!("out/{number}"));
    put(file(0), "a").await;
    for number in 1..files {
        run(&origin, ops::copy(file(0), file(number))).await;
    }
    let ObjectName { bucket, key: prefix } = object_name("out/");
    let follow = AddFollow {
        cluster: origin.node().unwrap().cluster().to_string(),
        from: format!("{bucket}/out/"),
        to: format!("{bucket}/in/"),
        max_bytes: 1 << 20,
        publish: false,
        adopt: false,
        delete: false,
    };
    let publish = |public| {
        Op::Setting(SettingOp::PublishFolder {
            bucket: bucket.clone(),
            prefix: prefix.clone(),
            public,
        })
    };
    run(&origin, publish(true)).await;
    wait(40).await;
    let added = follower.call(TIMEOUT, async move |node| {
        node.add_follow(actor(), new_request(node.env()), follow).await
    });
    added.await.unwrap().unwrap();
    wait(120).await;
    assert_eq!(status().await, (FollowState::UpToDate, files, files));

    let rows_read = || [&origin, &follower].map(|host| host.machine.device().rows_read());
    let before = rows_read();
    put(file(1), "bb").await;
    wait(5).await;
    assert_eq!(status().await, (FollowState::UpToDate, files, files + 2));
    run(&origin, delete(file(10))).await;
    wait(5).await;
    assert_eq!(status().await, (FollowState::UpToDate, files - 1, files + 2));
    run(&follower, delete(object_name("in/11"))).await;
    wait(5).await;
    assert_eq!(status().await, (FollowState::UpToDate, files - 1, files + 3));
    let after = rows_read();

    // The entries of a large folder are withdrawn before their rows change.
    run(&origin, publish(false)).await;
    wait(10).await;
    assert_eq!(status().await, (FollowState::Failed, 0, files + 3));
    [0, 1].map(|at| after[at] - before[at])
}

#[test]
fn one_change_reads_no_more_rows_in_a_folder_ten_times_as_large() {
    let [small, large] = [98, 980].map(|files| {
        testnet_sim::run(1, false, async |world| rows_read_for_changes(world, files).await).unwrap()
    });
    // One walk of the larger folder would add about 900 rows or more.
    assert!((0..2).all(|at| large[at] < small[at] + 600), "{small:?}, {large:?}");
}
