//! The classes and the changes of the cluster that are refused.

use protocol_base::erasure::Point;
use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::FeatureLevel;

use super::*;

fn set_member(raft_id: u64, zone: Option<&str>, capacity_bytes: Option<u64>) -> Op {
    Op::SetMember { raft_id, name: None, zone: zone.and_then(Zone::new), capacity_bytes }
}

#[test]
fn a_class_needs_the_owner_the_level_and_enough_peers() {
    let mut cluster = cluster(3);
    assert_eq!(set("docs", "2+1").required_level(), FeatureLevel(3));
    assert!(cluster.run("ann", set("docs", "2+1")).is_err());
    assert!(is_conflict(&cluster.run("bob", set("docs", "4+2")), "needs 6 peers"));
    assert_eq!(class_rows(&cluster).count(), 0);
}

#[test]
fn a_cluster_uses_at_most_four_codings() {
    let mut cluster = cluster(8);
    for (bucket, class) in [("one", "2+1"), ("two", "3+1"), ("three", "4+1"), ("four", "4+2")] {
        cluster.admin(Op::CreateBucket { name: name(bucket) });
        cluster.admin(set(bucket, class));
    }
    assert!(is_conflict(&cluster.run("bob", set("docs", "6+2")), "choose one of"));
    cluster.admin(set("docs", "4+2"));
    cluster.admin(Op::RemoveBucket { name: name("one") });
    cluster.admin(set("docs", "6+2"));
}

#[test]
fn changes_that_break_a_class_are_refused_until_its_data_is_converted() {
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    put(&mut cluster, "docs/a", MIB);
    settle(&mut cluster);
    cluster.admin(set("docs", "replicated"));
    let one_replica = Op::SetCluster { name: None, replicas: ReplicaCount::new(1), grace_ms: None };
    let changes = [Op::Drain { raft_id: 3 }, set_member(3, None, Some(0)), one_replica];
    for op in &changes {
        assert!(is_conflict(&cluster.run("admin", op.clone()), "class 2+1"), "{op:?}");
    }
    settle(&mut cluster);
    changes.into_iter().for_each(|op| _ = cluster.admin(op));
}

#[test]
fn peers_get_their_zones_one_at_a_time_and_cannot_lose_them() {
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    for (raft_id, zone) in [(1, "a"), (2, "b"), (3, "c")] {
        cluster.admin(set_member(raft_id, Some(zone), None));
    }
    assert!(is_conflict(&cluster.run("admin", set_member(3, Some("a"), None)), "(such as docs)"));
}

#[test]
fn a_lost_peer_can_be_removed_and_replaced() {
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    cluster.admin(Op::RemoveMember { raft_id: 3 });
    assert!(is_conflict(&cluster.run("admin", Op::Drain { raft_id: 2 }), "needs 3 peers"));
    for number in [4, 5] {
        join(&mut cluster, number.into(), PeerId::from_public_key([number; 32]), "z").unwrap();
    }
    cluster.admin(Op::Drain { raft_id: 2 });
}

#[test]
fn two_members_never_share_a_point_while_a_coding_is_in_use() {
    let first = Point::of(PeerId::from_public_key([1; 32]));
    let keys = (0_u32..).map(|number| PeerId::from_public_key(*root(&number.to_string()).digest()));
    let twin = keys.into_iter().find(|peer| Point::of(*peer) == first).unwrap();
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    assert!(is_conflict(&join(&mut cluster, 4, twin, "z"), "same fragments as peer a0"));
    cluster.admin(set("docs", "replicated"));
    join(&mut cluster, 4, twin, "z").unwrap();
    assert!(is_conflict(&cluster.run("admin", set("docs", "2+1")), "a0 and a4"));
}
